import RaftCore
import RaftMembership

/// The bounds of the log, and whether there are a hard state and a snapshot.
///
/// Encoded in 48 bytes: version (4 bytes), CRC-32C (4), `groupNumber` (4), flags (4: bit 0 for a hard state, bit 1 for
/// a snapshot), base index (8), base term (8), last index (8), last term (8). The base is the position before the first
/// entry. If both positions are equal, the log is empty (rule L12).
///
/// The record notes the hard state because keys have no checksum. A corrupt key could otherwise hide a hard state, and
/// the node would forget its vote.
struct BoundsRecord: Hashable, Sendable {
    var base: LogID = .zero
    var last: LogID = .zero
    var hasHardState = false
    var hasSnapshot = false

    static let encodedSize = 48

    init() {}

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedSize)
        writer.write(Schema.version)
        writer.write(UInt32(0))
        writer.write(groupNumber)
        writer.write(UInt32((hasHardState ? 1 : 0) | (hasSnapshot ? 2 : 0)))
        for id in [base, last] {
            writer.write(id.index.rawValue)
            writer.write(id.term.rawValue)
        }
        writer.writeChecksum(at: 4)
        return writer.bytes
    }

    /// - Throws: `StorageError` code `corrupt`.
    init(decoding bytes: UnsafeRawBufferPointer, path: String) throws(StorageError) {
        do {
            var reader = ByteReader(bytes)
            let version: UInt32 = try reader.read()
            guard version == Schema.version, try reader.readChecksum(), try reader.read() == groupNumber else {
                throw WireError.outOfBounds(0)
            }
            let flags: UInt32 = try reader.read()
            hasHardState = flags & 1 != 0
            hasSnapshot = flags & 2 != 0
            base.index = LogIndex(try reader.readBounded())
            base.term = Term(try reader.readBounded())
            last.index = LogIndex(try reader.readBounded())
            last.term = Term(try reader.readBounded())
            try reader.finish()
            guard flags <= 3, base.index <= last.index, base.term <= last.term else { throw WireError.outOfBounds(12) }
        } catch {
            throw StorageError(.corrupt, "\(path): the record of the log's bounds does not match its checksum")
        }
    }
}
