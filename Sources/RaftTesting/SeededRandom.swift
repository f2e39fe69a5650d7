import RaftCore

/// A reproducible random number generator (SplitMix64). The same seed always gives the same numbers, on every
/// platform.
///
/// It works with the standard library: `Int.random(in: 1...6, using: &random)`.
public struct SeededRandom: RandomNumberGenerator, Sendable {
    private var numbers: RandomNumbers

    public init(seed: UInt64) { numbers = RandomNumbers(seed: seed) }

    public mutating func next() -> UInt64 { numbers.next() }

    public mutating func next(in range: ClosedRange<UInt64>) -> UInt64 { numbers.next(in: range) }

    /// Returns a number from 0 up to, but not including, `count`, which must be positive.
    public mutating func index(below count: Int) -> Int { Int(next() % UInt64(count)) }

    /// Returns true with this probability, in thousandths.
    public mutating func chance(_ thousandths: UInt64) -> Bool { thousandths > 0 && next() % 1000 < thousandths }

    /// Returns a random element of `choices`, which must not be empty.
    package mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[index(below: choices.count)] }

    /// Returns a new generator. Drawing from it does not affect this one.
    package mutating func fork() -> SeededRandom { SeededRandom(seed: next()) }
}
