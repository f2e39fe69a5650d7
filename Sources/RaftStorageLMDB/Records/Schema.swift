import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform

/// The records in the environment. Format version 2.
///
/// Numbers in keys are big-endian, so that LMDB's byte order is their order. Numbers in values are little-endian.
///
/// The main table holds single records:
///
/// | key | bytes | value |
/// |---|---|---|
/// | `meta` | 4 | the format version (4 bytes), and CRC-32C of it (4) |
/// | `jrnl` | 4 | `WriteAheadLogMarker`, 24 bytes |
/// | `hard` + `groupNumber` (4) | 8 | `HardState.encoded()`, 96 bytes |
/// | `raft` + `groupNumber` (4) | 8 | `BoundsRecord`, 48 bytes |
/// | `snap` + `groupNumber` (4) | 8 | `Snapshot.encoded()`; its body is in a file, see `SnapshotFile` |
///
/// It also holds the root of the table of entries, once there have been any. Its name is `entries-` and `groupNumber`
/// in eight hexadecimal digits. That table holds:
///
/// | key | bytes | value |
/// |---|---|---|
/// | index | 8 | the entry, encoded as `EntryHeader` describes |
///
/// Entries have a table of their own, so that each is appended at its end: pages are full, and LMDB neither
/// searches nor splits them.
///
/// A purge moves the base in `BoundsRecord`. Unless its commit rebuilds the table, later commits remove the entries up
/// to the base, a bounded number each; until then these are ignored. The entries after the base have no gap and end
/// with the last index in `BoundsRecord`. LMDB has no checksums, so every value has its own (rule D3).
enum Schema {
    static let version: UInt32 = 2

    static let format = Array("meta".utf8)
    static let writeAheadLogMarker = Array("jrnl".utf8)

    static var encodedVersion: [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.write(version)
        writer.write(UInt32(0))
        writer.writeChecksum(at: 4)
        return writer.bytes
    }

    static let hardState = key("hard")
    static let snapshot = key("snap")
    static let record = key("raft")
    /// The name of the table of entries.
    static let entries = "entries-" + hexadecimal(groupNumber)

    /// The keys in the main table that commits write.
    static var keysOfLog: [[UInt8]] { [hardState, snapshot, record, Array(entries.utf8)] }

    private static func key(_ tag: String) -> [UInt8] {
        Array(tag.utf8) + withUnsafeBytes(of: groupNumber.bigEndian) { Array($0) }
    }
}
