import RaftCore
import RaftFiles
import RaftPlatform

/// The file `raft.journal`, in which one write makes a commit durable (rules D7, D8).
///
/// The file has blocks of 4,096 bytes, and its size never changes. The first block has `SRJL` (4 bytes), the version
/// (4, 1), the number of the environment (8), the number of blocks (8), and CRC-32C of these (4).
///
/// A record fills whole blocks: the number of the environment (8), the number of the record (8), the length of its
/// content (4), CRC-32C of all this and the content (4), the content, and zeros. The content is a commit,
/// `[StorageBatch].encoded()`. A record that does not fit before the end of the file is at the second block.
///
/// `@unchecked Sendable`: only the thread that commits uses it.
final class WriteAheadLog: @unchecked Sendable {
    private struct Record {
        var number: UInt64
        /// The number of its first block.
        var start: Int
    }

    static let blockSize = 4096
    private static let magic = Array("SRJL".utf8)
    private static let version: UInt32 = 1
    static let frameSize = 24

    /// The number of the environment that the write-ahead log belongs to.
    let environment: UInt64
    /// The number of blocks.
    let blocks: Int
    private let file: StorageFile
    /// The records whose blocks must not be used again, oldest first.
    private var records: [Record] = []
    /// The block after the last record.
    private var next = 1
    /// The memory of the last record, for the next one.
    private var buffer: [UInt8] = []

    private init(_ file: consuming StorageFile, environment: UInt64, blocks: Int) {
        self.file = file
        self.environment = environment
        self.blocks = blocks
    }

    /// Creates the file, or replaces it. It is full of zeros and synced before it gets its name, because a sync costs
    /// twice as much while a file grows.
    /// - Throws: `StorageError`; code `full` or `rejected` if there is no new file.
    static func create(at path: String, environment: UInt64, blocks: Int) throws -> WriteAheadLog {
        let file = try StorageFile.replacing(path) { file in
            file.disableCopyOnWrite()
            let zeros = [UInt8](repeating: 0, count: 256 * blockSize)
            for start in stride(from: 0, to: blocks, by: 256) {
                let count = min(256, blocks - start) * blockSize
                try zeros.withUnsafeBytes {
                    try file.write(UnsafeRawBufferPointer(rebasing: $0[..<count]), at: UInt64(start * blockSize))
                }
            }
            try header(environment, blocks: blocks).withUnsafeBytes { try file.write($0, at: 0) }
        }
        return WriteAheadLog(file, environment: environment, blocks: blocks)
    }

    /// Opens the write-ahead log of an environment. Returns nil if it is missing, was cut, or belongs to another one.
    static func open(at path: String, environment: UInt64) throws -> WriteAheadLog? {
        // Not from `access`, which would follow a link.
        try StorageFile.checkPlain(path)
        guard access(path, F_OK) == 0 else { return nil }
        let file = try StorageFile(opening: path, O_RDWR)
        let blocks = Int(try file.size()) / blockSize
        let expected = header(environment, blocks: blocks)
        var found = [UInt8](repeating: 0, count: expected.count)
        _ = try found.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        guard blocks >= 2, found == expected else { return nil }
        return WriteAheadLog(file, environment: environment, blocks: blocks)
    }

    /// Throws code `tooNew` if the file has the intact header of a later version. Opening it finds all other faults.
    static func checkFormat(at path: String) throws {
        var header = [UInt8](repeating: 0, count: 28)
        do {
            try StorageFile.checkPlain(path)
            let file = try StorageFile(opening: path, O_RDONLY)
            _ = try header.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        } catch { return }
        try header.withUnsafeBytes { bytes in
            let found = UInt32(littleEndian: bytes.number(4, UInt32.self))
            // The checksum is at the same place in all versions.
            var reader = ByteReader(bytes)
            _ = try reader.readRaw(24)
            guard bytes.starts(with: magic), found > version, try reader.readChecksum() else { return }
            throw StorageError.laterFormat(of: path, version: Int(found), known: Int(version))
        }
    }

    static func header(_ environment: UInt64, blocks: Int) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(magic)
        writer.write(version)
        writer.write(environment)
        writer.write(UInt64(blocks))
        writer.write(UInt32(0))
        writer.writeChecksum(at: 24)
        return writer.bytes
    }

    // MARK: Writing

    /// Writes a record and syncs it.
    /// - Parameter spare: The number of blocks that must stay free.
    /// - Returns: The number of blocks that it fills, or nil if too few are free; nothing was written then.
    /// - Throws: `StorageError`; code `full` if the file system had no space, although the file has its size.
    func append(_ batches: [StorageBatch], as number: UInt64, leaving spare: Int) throws(StorageError) -> Int? {
        let bytes = encode(batches, as: number)
        if bytes.capacity <= 1 << 20 { buffer = bytes }
        let count = bytes.count / Self.blockSize
        guard let start = place(for: count) else { return nil }
        let gap = (records.first?.start ?? start) - (start + count)
        guard (gap < 0 ? gap + blocks - 1 : gap) >= spare else { return nil }
        let error: StorageError? = bytes.withUnsafeBytes { bytes in
            do throws(StorageError) {
                try file.write(bytes, at: UInt64(start * Self.blockSize))
                return nil
            } catch { return error }
        }
        if let error { throw error }
        do {
            try file.synchronizeData()
        } catch {
            // Final even if there was no space, because the record may be on disk.
            throw StorageError(.io, error.message)
        }
        records.append(Record(number: number, start: start))
        next = start + count
        return count
    }

    /// Continues after records of the last process that LMDB has no space for. Their blocks are not used again before
    /// the last of them is released.
    func keep(_ numbers: ClosedRange<UInt64>) throws {
        var bytes = [UInt8](repeating: 0, count: blocks * Self.blockSize)
        _ = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        try bytes.withUnsafeBytes { bytes in
            for start in 1..<blocks {
                let rest = UnsafeRawBufferPointer(rebasing: bytes[(start * Self.blockSize)...])
                guard let (number, content) = Self.record(rest, of: environment) else { continue }
                if number == numbers.lowerBound { records = [Record(number: numbers.upperBound, start: start)] }
                guard number == numbers.upperBound else { continue }
                let count = (Self.frameSize + content.count + Self.blockSize - 1) / Self.blockSize
                next = start + count
                // Its sync may not have returned, or have failed. Only bytes that are written again are sure to reach
                // the disk (rule D2).
                try file.write(
                    UnsafeRawBufferPointer(rebasing: rest[..<(count * Self.blockSize)]),
                    at: UInt64(start * Self.blockSize))
            }
        }
        try file.synchronizeData()
    }

    /// Drops the file from the page cache. Call it after the file was created or read.
    ///
    /// Large reads and writes leave pages of up to 2 MiB there. For each small write, the kernel would then visit all
    /// blocks of such a page, which takes a fifth of the CPU time of a commit.
    func dropCachedPages() { Platform.dropCachedPages(of: file.number, from: 0, count: 0) }

    /// Allows the blocks of all records up to `number` to be used again.
    func release(through number: UInt64) {
        records.removeFirst(records.firstIndex { $0.number > number } ?? records.count)
    }

    /// Returns whether the write-ahead log is meant for a commit of this size. Larger ones would push out everything
    /// else.
    func suits(_ batches: [StorageBatch]) -> Bool { batches.encodedSize <= blocks / 4 * Self.blockSize }

    /// Returns the first of `count` consecutive blocks that are free.
    private func place(for count: Int) -> Int? {
        guard let oldest = records.first?.start else { return next + count <= blocks ? next : 1 }
        guard next > oldest else { return next + count <= oldest ? next : nil }
        if next + count <= blocks { return next }
        return 1 + count <= oldest ? 1 : nil
    }

    private func encode(_ batches: [StorageBatch], as number: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        swap(&bytes, &buffer)
        bytes.removeAll(keepingCapacity: true)
        bytes.reserveCapacity(Self.frameSize + batches.encodedSize + Self.blockSize)
        var writer = ByteWriter(appendingTo: consume bytes)
        writer.write(environment)
        writer.write(number)
        writer.write(UInt64(0))
        batches.write(to: &writer)
        writer.replace(at: 16, with: UInt32(writer.count - Self.frameSize))
        writer.writeChecksum(at: 20)
        writer.writeZeros(-writer.count & (Self.blockSize - 1))
        return writer.bytes
    }

    // MARK: Reading

    /// Returns the record at the start of `bytes`, or nil if there is no whole one.
    static func record(
        _ bytes: UnsafeRawBufferPointer, of environment: UInt64
    ) -> (number: UInt64, content: UnsafeRawBufferPointer)? {
        var reader = ByteReader(bytes)
        // A command may hold the bytes of a record, but not the number of the environment, which is a secret.
        let owner = try? reader.read(UInt64.self)
        guard owner == environment, let number = try? reader.read(UInt64.self),
            let length = try? reader.read(UInt32.self), bytes.count >= frameSize + Int(length)
        else { return nil }
        var record = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[..<(frameSize + Int(length))]))
        guard (try? record.readRaw(20)) != nil, (try? record.readChecksum()) == true else { return nil }
        return (number, UnsafeRawBufferPointer(rebasing: record.buffer[frameSize...]))
    }

    /// Throws if the file is no longer the one at its path.
    func check(in directory: DataDirectory) throws(StorageError) {
        try directory.checkNotReplaced(file.path, openAs: file.number)
    }
}
