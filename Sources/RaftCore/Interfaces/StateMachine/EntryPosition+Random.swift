import RaftMembership

// The random values of an entry (rule C23). An entry without a key keeps those of release 0.1.0, which follow from its
// index alone.
extension EntryPosition {
    /// Returns a random number generator that gives the same numbers for this entry on every member.
    ///
    /// Nobody can predict them without the cluster's ``randomKey``, which is in its log and its backups. Each call
    /// starts the same sequence again. The module `RaftService` adds `uuid(seed:)`.
    /// - Parameter seed: Selects another sequence. It must be equal on all members.
    public func randomNumberGenerator(seed: UInt64 = 0) -> some RandomNumberGenerator & Sendable {
        EntryNumbers(keyed: randomKey?.numbers(for: .numbers, index.rawValue, seed), unkeyed: unkeyedNumbers(seed))
    }

    /// Returns the 128 bits from which a UUID is made.
    package func uuidBits(seed: UInt64) -> (high: UInt64, low: UInt64) {
        if var numbers = randomKey?.numbers(for: .uuid, index.rawValue, seed) {
            return (numbers.next(), numbers.next())
        }
        // One such generator has only 64 bits of state.
        var first = unkeyedNumbers(seed)
        var second = unkeyedNumbers(~seed)
        return (first.next(), second.next())
    }

    private func unkeyedNumbers(_ seed: UInt64) -> RandomNumbers {
        // Mixing both keeps the sequences of neighbouring seeds and indexes apart.
        var ofSeed = RandomNumbers(seed: seed)
        var ofEntry = RandomNumbers(seed: ofSeed.next() ^ index.rawValue)
        return RandomNumbers(seed: ofEntry.next())
    }
}

private struct EntryNumbers: RandomNumberGenerator, Sendable {
    var keyed: ChaCha20?
    var unkeyed: RandomNumbers

    mutating func next() -> UInt64 { keyed?.next() ?? unkeyed.next() }
}
