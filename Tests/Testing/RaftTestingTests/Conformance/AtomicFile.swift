import Glibc
import RaftCoding
import RaftCore

/// A file that holds one value and its checksum, and is replaced as a whole: the database of the state machines here.
struct AtomicFile: Sendable {
    let path: String

    init(_ path: String) { self.path = path }

    /// Returns the value; nil if the file does not exist.
    /// - Parameter verifies: False for a mistake: corruption is then found only if the value cannot be decoded.
    func read<Value: Decodable>(_ type: Value.Type, verifies: Bool = true) throws -> Value? {
        guard access(path, F_OK) == 0 else { return nil }
        return try withDescriptor(of: path, O_RDONLY) { descriptor in
            var bytes = [UInt8](repeating: 0, count: Int(lseek(descriptor, 0, SEEK_END)))
            try check(pread(descriptor, &bytes, bytes.count, 0))
            let content = Array(bytes.dropLast(4))
            guard !verifies || bytes == Self.appendingChecksum(to: content),
                let value = try? BinaryCoder.decode(type, from: content)
            else { throw StorageError(.corrupt, "\(path) is corrupt") }
            return value
        }
    }

    /// Replaces the value. After a power cut the file has the old value or the new one.
    /// - Parameter syncsContent: False for a mistake: the new name may then reach the disk before the content.
    func replace(with value: some Encodable, syncsContent: Bool = true) throws {
        try AtomicFile(path + ".new").overwrite(with: value, syncs: syncsContent)
        try check(Int(rename(path + ".new", path)))
    }

    /// Writes the value in place, which is not atomic.
    func overwrite(with value: some Encodable, syncs: Bool = true) throws {
        var rest = Self.appendingChecksum(to: try BinaryCoder.encode(value))[...]
        try withDescriptor(of: path, O_WRONLY | O_CREAT | O_TRUNC) { descriptor in
            while !rest.isEmpty {
                rest.removeFirst(try check(rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }))
            }
            if syncs { try check(Int(fsync(descriptor))) }
        }
    }

    /// Makes the last value survive a power cut.
    func sync() throws {
        let directory = String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)])
        try withDescriptor(of: directory, O_RDONLY) { _ = try check(Int(fsync($0))) }
    }

    func remove() { unlink(path) }

    private static func appendingChecksum(to content: [UInt8]) -> [UInt8] {
        content + withUnsafeBytes(of: CRC32C.checksum(content).littleEndian) { Array($0) }
    }

    private func withDescriptor<Value>(of path: String, _ flags: CInt, _ body: (CInt) throws -> Value) throws -> Value {
        let descriptor = open(path, flags | O_CLOEXEC, 0o600)
        try check(Int(descriptor))
        defer { close(descriptor) }
        return try body(descriptor)
    }

    @discardableResult
    private func check(_ result: Int) throws -> Int {
        guard result < 0 else { return result }
        let code = errno
        throw StorageError(code == ENOSPC ? .full : .io, "\(path): \(String(cString: strerror(code)))")
    }
}
