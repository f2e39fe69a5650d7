#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

// This is not in `RaftCore`, which does without Foundation.
extension EntryPosition {
    /// Returns a UUID of version 4 that is the same for this entry on every member.
    ///
    /// Nobody can predict it without the cluster's `randomKey`, which is in its log and its backups. Equal calls for
    /// one entry give equal values.
    /// - Parameter seed: Selects another UUID, for a command that needs several. It must be equal on all members.
    public func uuid(seed: UInt64 = 0) -> UUID { UUID(version4: uuidBits(seed: seed)) }
}

extension UUID {
    fileprivate init(version4 bits: (high: UInt64, low: UInt64)) {
        let halves: (UInt64, UInt64) = (bits.high.bigEndian, bits.low.bigEndian)
        var bytes = unsafeBitCast(halves, to: uuid_t.self)
        // The version and the variant of RFC 9562.
        bytes.6 = bytes.6 & 0x0F | 0x40
        bytes.8 = bytes.8 & 0x3F | 0x80
        self.init(uuid: bytes)
    }
}
