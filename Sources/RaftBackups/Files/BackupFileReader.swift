package import RaftCore
import RaftPlatform
import Synchronization

/// Reads a backup file, and verifies each chunk that it reads.
package final class BackupFileReader: SnapshotReader {
    package let header: BackupHeader
    package let path: String
    /// The size of the file in bytes.
    package let fileBytes: UInt64
    private let headerBytes: Int
    private let file: BackupFile
    /// The last chunk that was read.
    private let cached = Mutex<(number: UInt64, bytes: [UInt8])?>(nil)

    /// Reads the header, and checks that the file has the right length.
    /// - Throws: `StorageError`: `corrupt`, with the position of the corruption; `tooNew`; `io`.
    package convenience init(_ path: String) throws(StorageError) {
        try self.init(try BackupFile(opening: path, O_RDONLY), at: path)
    }

    /// Reads the header of a file that is open already.
    init(_ file: BackupFile, at path: String) throws(StorageError) {
        self.path = path
        self.file = file
        fileBytes = try file.size()
        headerBytes = try BackupHeader.length(
            beginning: try file.read(at: 0, count: BackupHeader.fixedBytes), path)
        guard fileBytes >= UInt64(headerBytes) else {
            throw Self.isCut(path, at: fileBytes, instead: UInt64(headerBytes))
        }
        header = try BackupHeader(decoding: try file.read(at: 0, count: headerBytes), path)
        let expected = header.fileBytes(headerBytes: headerBytes)
        guard fileBytes >= expected else { throw Self.isCut(path, at: fileBytes, instead: expected) }
        guard fileBytes == expected else {
            throw StorageError(.corrupt, "\(path) is corrupt: \(fileBytes - expected) bytes follow its end")
        }
    }

    /// Returns whether a file begins like a backup.
    /// - Throws: `StorageError`, even if the file is compressed.
    package static func beginsLikeBackup(_ path: String) throws(StorageError) -> Bool {
        let file = try BackupFile(opening: path, O_RDONLY)
        guard try file.size() > 0 else { return false }
        let bytes = try file.read(at: 0, count: BackupHeader.magic.count)
        try BackupHeader.rejectCompressed(bytes, path)
        return bytes == BackupHeader.magic
    }

    private static func isCut(_ path: String, at found: UInt64, instead expected: UInt64) -> StorageError {
        StorageError(.corrupt, "\(path) is truncated: it ends at byte \(found) instead of byte \(expected)")
    }

    package func read(at offset: UInt64, count: Int) throws -> [UInt8] {
        let end = offset + UInt64(max(0, count))
        var position = offset
        var bytes: [UInt8] = []
        while position < min(end, header.snapshot.size) {
            let size = UInt64(header.chunkBytes)
            let chunk = try self.chunk(position / size)
            let first = Int(position % size)
            let part = chunk[first..<min(chunk.count, first + Int(end - position))]
            bytes += part
            position += UInt64(part.count)
        }
        return bytes
    }

    /// Returns the verified chunk with this number, counted from 0.
    private func chunk(_ number: UInt64) throws -> [UInt8] {
        try cached.withLock { cached in
            if let cached, cached.number == number { return cached.bytes }
            let bytes = try file.read(at: place(of: number), count: BackupHeader.chunkHeadBytes + length(of: number))
            let chunk = Array(bytes.dropFirst(BackupHeader.chunkHeadBytes))
            try check(bytes, of: number, content: chunk)
            cached = (number, chunk)
            return chunk
        }
    }

    private func place(of number: UInt64) -> UInt64 {
        UInt64(headerBytes) + number * UInt64(header.chunkBytes + BackupHeader.chunkHeadBytes)
    }

    private func length(of number: UInt64) -> Int {
        Int(min(UInt64(header.chunkBytes), header.snapshot.size - number * UInt64(header.chunkBytes)))
    }

    private func check(_ bytes: [UInt8], of number: UInt64, content chunk: [UInt8]) throws(StorageError) {
        var expected = ByteWriter(capacity: BackupHeader.chunkHeadBytes)
        expected.write(UInt32(length(of: number)))
        expected.write(BackupFile.checksum(chunk))
        guard chunk.count == length(of: number), bytes.starts(with: expected.bytes) else {
            let first = place(of: number)
            throw StorageError(
                .corrupt,
                "\(path) is corrupt in chunk \(number + 1) of \(header.chunkCount), between bytes \(first) and "
                    + "\(first + UInt64(BackupHeader.chunkHeadBytes + length(of: number)) - 1)")
        }
    }

    /// Reads the whole file and verifies every checksum.
    /// - Parameter progress: Gets the bytes that are verified, and the size of the file.
    /// - Throws: `StorageError` code `corrupt`, with the position of the corruption.
    package func verify(progress: (UInt64, UInt64) -> Void = { _, _ in }) throws(StorageError) {
        var whole = BackupFile.checksum(try file.read(at: 0, count: headerBytes))
        var body: UInt32 = 0
        for number in 0..<header.chunkCount {
            progress(place(of: number), fileBytes)
            let bytes = try file.read(at: place(of: number), count: BackupHeader.chunkHeadBytes + length(of: number))
            let chunk = Array(bytes.dropFirst(BackupHeader.chunkHeadBytes))
            try check(bytes, of: number, content: chunk)
            whole = BackupFile.checksum(whole, bytes)
            body = BackupFile.checksum(body, chunk)
        }
        let place = header.fileBytes(headerBytes: headerBytes) - UInt64(BackupHeader.endBytes)
        let end = try file.read(at: place, count: BackupHeader.endBytes)
        var expected = ByteWriter(capacity: BackupHeader.endBytes)
        expected.write(BackupHeader.endMagic)
        expected.write(BackupFile.checksum(whole, BackupHeader.endMagic))
        guard end == expected.bytes else {
            throw StorageError(.corrupt, "\(path) is corrupt at its end, from byte \(place) on")
        }
        guard body == header.snapshot.checksum else {
            throw StorageError(.corrupt, "\(path) is corrupt: the checksum of its body does not match its chunks")
        }
    }
}
