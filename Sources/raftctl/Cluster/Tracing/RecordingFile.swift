import Glibc
import RaftTracing

/// Reads and writes files with recordings.
enum RecordingFile {
    /// The maximum size of a file that is read. Larger than any recorder's buffer.
    private static let largest = 1 << 29

    static func read(_ path: String) throws(Failure) -> FlightRecording {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure("read", path) }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 16)
        while bytes.count < largest {
            let count = Glibc.read(descriptor, &chunk, chunk.count)
            if count < 0 {
                if errno == EINTR { continue }
                throw failure("read", path)
            }
            if count == 0 { break }
            bytes += chunk[..<count]
        }
        return try decode(bytes, path)
    }

    static func decode(_ bytes: [UInt8], _ source: String) throws(Failure) -> FlightRecording {
        do throws(FlightRecordingError) {
            return try FlightRecording(bytes)
        } catch {
            throw Failure(.failed, "\(source): \(error)")
        }
    }

    /// Writes a file, or replaces one. Never replaces links, pipes and devices, which other users may have placed
    /// there.
    static func write(_ bytes: [UInt8], to path: String) throws(Failure) {
        var status = stat()
        if lstat(path, &status) == 0 {
            guard status.st_mode & S_IFMT == S_IFREG else {
                throw Failure(.failed, "\(path) is not a regular file and was not changed: remove it")
            }
            unlink(path)
        }
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw failure("write", path) }
        defer { close(descriptor) }
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                throw failure("write", path)
            }
            rest = rest.dropFirst(count)
        }
        try StandardOutput.write("\(path)\n")
    }

    private static func failure(_ what: String, _ path: String) -> Failure {
        Failure(.failed, "cannot \(what) \(path): \(String(cString: strerror(errno)))")
    }
}
