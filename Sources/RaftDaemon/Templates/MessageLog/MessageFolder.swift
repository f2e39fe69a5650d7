import RaftCore
import RaftFiles

/// The last commit that is durable.
///
/// Its file has the CRC-32C of all other bytes (4), the format (4), the id of the message file (8), the size (8), and
/// for each record its key (8), the length of its value (4), and the value. Numbers are little-endian.
struct Checkpoint {
    private static let format: UInt32 = 1

    /// The id of the message file.
    var file: UInt64 = 0
    /// The number of bytes at the start of that file that are durable.
    var size = 0
    /// The framework's records, by key.
    var records: [Int64: [UInt8]] = [:]

    func encoded() -> [UInt8] {
        var body = ByteWriter()
        body.write(Self.format)
        body.write(file)
        body.write(Int64(size))
        for (key, value) in records.sorted(by: { $0.key < $1.key }) {
            body.write(key)
            body.writeBlock(value)
        }
        var writer = ByteWriter()
        writer.write(CRC32C.checksum(body.bytes))
        writer.write(body.bytes)
        return writer.bytes
    }

    static func read(at path: String) throws -> Checkpoint {
        let file = try File(opening: path)
        var bytes = [UInt8](repeating: 0, count: try file.size())
        return try bytes.withUnsafeMutableBytes { buffer in
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[..<(try file.read(into: buffer, at: 0))])
            var reader = ByteReader(bytes)
            guard let checksum = try? reader.read(UInt32.self), reader.remaining > 0,
                checksum == CRC32C.checksum(UnsafeRawBufferPointer(rebasing: bytes[4...]))
            else { throw StorageError(.corrupt, "\(path) has a wrong checksum") }
            let found = try reader.read(UInt32.self)
            guard found == format else {
                throw StorageError.laterFormat(of: path, version: Int(found), known: Int(format))
            }
            var checkpoint = Checkpoint(file: try reader.read(), size: Int(try reader.read(Int64.self)))
            while reader.remaining > 0 {
                let key = try reader.read(Int64.self)
                checkpoint.records[key] = try reader.readBlock(limit: reader.remaining)
            }
            return checkpoint
        }
    }
}

/// The locked folder of a message log, with the file `checkpoint` and the message file that it names.
struct MessageFolder {
    private let path: String
    /// The folder itself, which holds the lock and syncs the names.
    private let directory: File
    /// The first I/O error of a checkpoint. No checkpoint may follow it, because after a failed fsync the next one can
    /// succeed although the data is lost.
    private(set) var failure: StorageError?

    init(locking path: String) throws {
        self.path = path
        try File.createDirectory(path)
        directory = try File(opening: path)
        try directory.lock()
    }

    /// Returns the checkpoint. A new folder gets an empty one before any other file, so that a lost one is detected.
    func recoverCheckpoint() throws -> Checkpoint {
        let names = try File.names(in: path)
        if !names.contains("checkpoint") {
            guard !names.contains(where: { $0.hasPrefix(MessageFile.prefix) }) else {
                throw StorageError(.corrupt, "\(path)/checkpoint is missing")
            }
            try replaceCheckpoint(with: Checkpoint())
        }
        // The last process may have been killed between a rename and its fsync. The files of the previous checkpoint
        // may be removed only when that one cannot return.
        try directory.sync()
        return try Checkpoint.read(at: "\(path)/checkpoint")
    }

    /// Opens the message file of a checkpoint, or creates that of an empty one.
    func openFile(of checkpoint: Checkpoint) throws -> MessageFile {
        let name = MessageFile.name(of: checkpoint.file)
        if try File.names(in: path).contains(name) { return try MessageFile(opening: checkpoint.file, in: path) }
        guard checkpoint.size == 0 else { throw StorageError(.corrupt, "\(path)/\(name) is missing") }
        return try MessageFile(creating: checkpoint.file, in: path)
    }

    /// Makes a commit durable. After the code `full` the previous checkpoint is still in place, and a retry is safe.
    mutating func writeCheckpoint(of messages: Messages, records: [Int64: [UInt8]]) throws {
        if let failure { throw failure }
        do {
            // The messages and the name of their file must be durable before a checkpoint refers to them.
            try messages.file.sync()
            try directory.sync()
            try replaceCheckpoint(with: Checkpoint(file: messages.file.id, size: messages.size, records: records))
        } catch let error as StorageError where error.code != .full {
            failure = error
            throw error
        }
    }

    /// Removes the message files that an install has replaced, or has not completed.
    func removeFiles(except file: MessageFile) throws {
        let kept = MessageFile.name(of: file.id)
        for name in try File.names(in: path) where name.hasPrefix(MessageFile.prefix) && name != kept {
            try File.remove("\(path)/\(name)")
        }
    }

    /// Replaces the checkpoint atomically: a crash leaves the old one or the new one.
    private func replaceCheckpoint(with checkpoint: Checkpoint) throws {
        let next = "\(path)/checkpoint.new"
        try File.remove(next)
        let file = try File(creating: next)
        try checkpoint.encoded().withUnsafeBytes { try file.write($0, at: 0) }
        try file.sync()
        try File.rename(next, to: "\(path)/checkpoint")
        try directory.sync()
    }
}
