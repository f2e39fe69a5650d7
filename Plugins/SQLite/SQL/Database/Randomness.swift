#if SQLite
import RaftCore

/// The source of `random()` and `randomblob()` for a command, or for a statement of a transaction (rule C23).
struct Randomness: Hashable, Sendable {
    /// Selects one sequence of the key.
    var seed: UInt64
    /// Nil below feature level 2. The numbers are then those of release 0.1.0, which follow from `seed` alone.
    var key: RandomKey?

    func makeGenerator() -> any RandomNumberGenerator {
        if let key { return key.randomNumberGenerator(seed: seed) }
        return SplitMix64(seed: seed)
    }
}

extension RandomKey {
    /// Returns a new key from the operating system.
    static func random() -> RandomKey {
        var generator = SystemRandomNumberGenerator()
        return RandomKey(using: &generator)
    }
}

/// The numbers of entries without a key. Logs depend on them, so they must never change.
private struct SplitMix64: RandomNumberGenerator {
    private var state: UInt64

    init(seed: UInt64) { state = Self.mix(seed) }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return Self.mix(state)
    }

    private static func mix(_ number: UInt64) -> UInt64 {
        var bits = (number ^ number >> 30) &* 0xbf58_476d_1ce4_e5b9
        bits = (bits ^ bits >> 27) &* 0x94d0_49bb_1331_11eb
        return bits ^ bits >> 31
    }
}
#endif
