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
/// | `jrnl` | 4 | `WriteAheadLogNote`, 24 bytes |
/// | `hard` + group (4) | 8 | `HardState.encoded()`, 96 bytes |
/// | `raft` + group (4) | 8 | `GroupRecord`, 48 bytes |
/// | `snap` + group (4) | 8 | `Snapshot.encoded()`; its body is in a file, see `SnapshotFile` |
///
/// It also holds the roots of the entry tables, one for each group that has or had entries. Their names are `entries-`
/// and the group in eight hexadecimal digits. An entry table holds:
///
/// | key | bytes | value |
/// |---|---|---|
/// | index | 8 | the entry, encoded as `EntryHeader` describes |
///
/// Each group has its own table, so that every entry is appended at the end of one: pages are full, and LMDB neither
/// searches nor splits them.
///
/// A purge only moves the base in `GroupRecord`. Later commits remove the entries up to the base, a bounded number
/// each; until then these are ignored. The entries after the base have no gap and end with the last index in
/// `GroupRecord`. LMDB has no checksums, so every value has its own (rule D3).
enum Schema {
    static let version: UInt32 = 2

    static let format = Array("meta".utf8)
    static let writeAheadLogNote = Array("jrnl".utf8)

    static var encodedVersion: [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.write(version)
        writer.write(UInt32(0))
        writer.writeChecksum(at: 4)
        return writer.bytes
    }

    static func hardState(_ group: GroupID) -> [UInt8] { key("hard", group) }
    static func snapshot(_ group: GroupID) -> [UInt8] { key("snap", group) }
    static func record(_ group: GroupID) -> [UInt8] { key("raft", group) }

    static func entries(_ group: GroupID) -> String {
        "entries-" + hexadecimal(group.rawValue)
    }

    /// Returns the group to which a key of the main table belongs, or nil for other keys.
    static func group(of key: UnsafeRawBufferPointer) -> GroupID? {
        if key.count == 8, ["hard", "raft", "snap"].contains(where: { key.starts(with: $0.utf8) }) {
            return GroupID(rawValue: UInt32(bigEndian: key.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
        }
        let name = String(decoding: key, as: UTF8.self)
        guard name.hasPrefix("entries-"), let number = UInt32(name.dropFirst(8), radix: 16) else { return nil }
        let group = GroupID(rawValue: number)
        return name == entries(group) ? group : nil
    }

    private static func key(_ tag: String, _ group: GroupID) -> [UInt8] {
        var key = Array(tag.utf8)
        withUnsafeBytes(of: group.rawValue.bigEndian) { key.append(contentsOf: $0) }
        return key
    }
}
