#if SQLite
import RaftCore
import RaftFiles

/// The part of the write-ahead log that the last checkpoint has copied to the database file, or has begun to copy.
///
/// SQLite takes a corrupt frame for the end of its log. If a checkpoint has copied later frames, the result is a mix of
/// two commits, in which every page is intact: the node would apply commands to rows that have their effects already.
/// So a checkpoint makes this record durable after the log and before its first page, and a start that would recover
/// fewer frames counts as corrupt (rule C18).
///
/// The file has big-endian numbers: the CRC-32C of the rest (4), the salt (8), `frames` (4) and `isComplete` (4).
struct CheckpointRecord: Equatable {
    private static let size = 20

    /// The salt of the log.
    var salt = 0
    /// The number of frames at the start of that log that were synced, and may be in the database file.
    var frames = 0
    /// Whether the database file was synced with all of them, and so is a whole commit without the log.
    ///
    /// This is durable before SQLite starts the log again, truncates it, or deletes it.
    var isComplete = true

    /// Returns the reason why the database file and this log do not make one commit; nil if they do.
    func mismatch(with log: RecoveredWAL?) -> String? {
        guard let log, log.salt == salt else {
            return isComplete ? nil : "it is missing, or its header is corrupt, and a checkpoint has copied only a part"
        }
        guard log.frames < frames else { return nil }
        let remedy = isComplete ? "; the database file is whole without it, so on a last node move it away" : ""
        return "it ends after \(log.frames) frames, but a checkpoint has copied \(frames)\(remedy)"
    }

    /// Returns the record in a file. One that is torn or corrupt says nothing about the log, like an empty file.
    static func read(from file: File) throws -> CheckpointRecord {
        let record = try Page(reading: file, at: 0, count: size)
        guard try record.number(at: 0) == checksum(of: record) else { return CheckpointRecord() }
        return CheckpointRecord(
            salt: try record.number(at: 4, bytes: 8), frames: try record.number(at: 12),
            isComplete: try record.number(at: 16) != 0)
    }

    /// Overwrites the record in a file, without a sync.
    func write(to file: File) throws {
        var record = Page(bytes: [UInt8](repeating: 0, count: Self.size))
        record.set(salt >> 32, at: 4)
        record.set(salt, at: 8)
        record.set(frames, at: 12)
        record.set(isComplete ? 1 : 0, at: 16)
        record.set(Self.checksum(of: record), at: 0)
        try record.bytes.withUnsafeBytes { try file.write($0, at: 0) }
    }

    private static func checksum(of record: Page) -> Int { Int(CRC32C.checksum(Array(record.bytes[4...]))) }
}
#endif
