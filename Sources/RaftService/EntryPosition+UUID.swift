#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

// This is not in `RaftCore`, which does without Foundation.
extension EntryPosition {
    /// Returns a UUID of version 4 that is the same for this entry on every member.
    ///
    /// It depends only on the entry's index and `seed`, in every release. **It is predictable**, so never use it as a
    /// secret, such as a session token.
    /// - Parameter seed: Selects another UUID, for a command that needs several, or to keep clusters apart. It must be
    ///   equal on all members.
    public func uuid(seed: UInt64 = 0) -> UUID {
        // One generator has only 64 bits of state.
        var first = randomNumberGenerator(seed: seed)
        var second = randomNumberGenerator(seed: ~seed)
        let halves: (UInt64, UInt64) = (first.next().bigEndian, second.next().bigEndian)
        var bytes = unsafeBitCast(halves, to: uuid_t.self)
        // The version and the variant of RFC 9562.
        bytes.6 = bytes.6 & 0x0F | 0x40
        bytes.8 = bytes.8 & 0x3F | 0x80
        return UUID(uuid: bytes)
    }
}
