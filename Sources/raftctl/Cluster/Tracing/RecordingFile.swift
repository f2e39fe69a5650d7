import RaftFiles
import RaftPlatform
import RaftTracing

/// Reads and writes files with recordings.
enum RecordingFile {
    /// The maximum size of a file that is read. Larger than any recorder's buffer.
    private static let largest = 1 << 29

    static func read(_ path: String) throws(Failure) -> FlightRecording {
        var bytes: [UInt8] = []
        do throws(SystemError) {
            let file = try Descriptor<SystemError>(path: path, flags: O_RDONLY)
            while bytes.count < largest {
                let chunk = try file.read(at: nil, count: 1 << 16)
                if chunk.isEmpty { break }
                bytes += chunk
            }
        } catch {
            throw Failure(.failed, "cannot read \(path): \(error)")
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
        guard (try? StorageFile.checkPlain(path)) != nil else {
            throw Failure(.failed, "\(path) is not a regular file and was not changed: remove it")
        }
        unlink(path)
        var rest = bytes[...]
        do throws(SystemError) {
            try Descriptor<SystemError>(path: path, flags: O_WRONLY | O_CREAT | O_EXCL).append(&rest)
        } catch {
            throw Failure(.failed, "cannot write \(path): \(error)")
        }
        try StandardOutput.write("\(path)\n")
    }
}
