import RaftCore
import RaftFiles
import RaftPlatform

/// The commits that only the write-ahead log has, as far as they can be read (rule D11). `WriteAheadLog` describes the
/// file.
///
/// The write-ahead log ends before the first record that is not whole: the process or the host stopped while it was
/// written. If a later record is whole, an acknowledged one is lost.
struct WriteAheadLogContent {
    /// The commits up to the first missing record, oldest first.
    private(set) var batches: [StorageBatch] = []
    /// The number of the last record in `batches`, or in the environment if there is none.
    private(set) var last: UInt64
    /// The reason why acknowledged commits may be missing after `batches`, in one line; nil if there is none.
    private(set) var corruption: String?
    /// A notice about a last record that is not whole, in one line; nil if there is no such record.
    private(set) var discarded: String?

    private let environment: UInt64

    /// Reads the records after the last one that `note` names. Changes nothing.
    init(of path: String, after note: WriteAheadLogMarker) throws {
        last = note.record
        environment = note.environment
        // Not from `access`, which would follow a link.
        try StorageFile.checkPlain(path)
        guard access(path, F_OK) == 0 else {
            corruption = "\(path) is missing, and it may have had acknowledged writes: put it back if it still exists"
            return
        }
        let file = try StorageFile(opening: path, O_RDONLY)
        let blocks = try file.sizeToLoad() / WriteAheadLog.blockSize
        var bytes = [UInt8](repeating: 0, count: blocks * WriteAheadLog.blockSize)
        var failure: (any Error)?
        // Block by block, so that a bad sector costs only its own record.
        for start in stride(from: 0, to: bytes.count, by: WriteAheadLog.blockSize) {
            do {
                _ = try bytes.withUnsafeMutableBytes { all in
                    let block = UnsafeMutableRawBufferPointer(rebasing: all[start..<start + WriteAheadLog.blockSize])
                    return try file.read(into: block, at: UInt64(start))
                }
            } catch { failure = error }
        }
        let isOwn = blocks >= 2 && bytes.starts(with: WriteAheadLog.header(environment, blocks: blocks))
        if !isOwn {
            // Each record names its environment and has a checksum, so those that are left can still be used.
            corruption =
                "\(path) is corrupt: it is truncated, or its header does not belong to this node's write-ahead log, so "
                + "acknowledged writes may be lost"
        }
        if let failure { corruption = "\(failure), so acknowledged writes may be lost" }
        try bytes.withUnsafeBytes { try read($0, of: path) }
    }

    private mutating func read(_ bytes: UnsafeRawBufferPointer, of path: String) throws {
        var found: [UInt64: UnsafeRawBufferPointer] = [:]
        // The blocks at which no whole record begins.
        var others: [UnsafeRawBufferPointer] = []
        // The number of the whole record that is last in the file, and the offset of the block after it.
        var lastInFile = last
        var end = WriteAheadLog.blockSize
        for start in stride(from: WriteAheadLog.blockSize, to: bytes.count, by: WriteAheadLog.blockSize) {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[start...])
            guard let whole = WriteAheadLog.record(rest, of: environment) else {
                others.append(rest)
                continue
            }
            if whole.number > last { found[whole.number] = whole.content }
            lastInFile = whole.number
            let size = WriteAheadLog.frameSize + whole.content.count
            end = start + size + (-size & (WriteAheadLog.blockSize - 1))
        }
        while let content = found.removeValue(forKey: last + 1) {
            do throws(StorageError) {
                batches += try [StorageBatch](decoding: content)
            } catch {
                throw StorageError(error.code, "\(path), record \(last + 1): \(error)")
            }
            last += 1
        }
        guard found.isEmpty else {
            corruption =
                "\(path) is corrupt: record \(last + 1) is missing and \(found.count) later records exist, so "
                + "acknowledged writes are lost"
            return
        }
        // Until the file is used again from its start, only zeros follow the last record.
        let isFollowed = lastInFile == last && bytes.dropFirst(end).prefix(WriteAheadLog.blockSize).contains { $0 != 0 }
        guard corruption == nil, isFollowed || others.contains(where: resemblesNextRecord) else { return }
        discarded =
            "\(path): record \(last + 1) is incomplete and is discarded; this is normal after a crash during a write; "
            + "without a crash, the disk has corrupted an acknowledged write"
    }

    /// Returns whether `bytes` begin like the record after the last one, apart from one wrong byte. This tells it from
    /// the remains of old records.
    private func resemblesNextRecord(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count >= WriteAheadLog.frameSize else { return false }
        let owner = bytes.number(0, UInt64.self)
        let number = bytes.number(8, UInt64.self)
        if number == last + 1 { return (owner ^ environment).nonzeroBitCount <= 8 }
        guard owner == environment else { return false }
        var mended = Array(bytes.prefix(WriteAheadLog.frameSize + Int(bytes.number(16, UInt32.self))))
        withUnsafeBytes(of: (last + 1).littleEndian) { mended.replaceSubrange(8..<16, with: $0) }
        return mended.withUnsafeBytes { WriteAheadLog.record($0, of: environment) != nil }
    }
}
