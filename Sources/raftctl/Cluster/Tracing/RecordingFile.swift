import RaftCore
import RaftFiles
import RaftPlatform
import RaftTracing

/// Reads and writes files with recordings.
enum RecordingFile {
    /// The maximum size of a file that is read. Larger than any recorder's buffer.
    private static let largest = 1 << 29

    static func read(_ path: String) throws(Failure) -> FlightRecording {
        var bytes: [UInt8] = []
        try onFile { () throws(StorageError) in
            let file = try StorageFile(named: path, O_RDONLY)
            while bytes.count < largest {
                let chunk = try file.read(at: nil, count: 1 << 16)
                if chunk.isEmpty { break }
                bytes += chunk
            }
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
        StorageFile.remove(named: path)
        var rest = bytes[...]
        try onFile { () throws(StorageError) in
            try StorageFile(named: path, O_WRONLY | O_CREAT | O_EXCL).append(&rest)
        }
        try StandardOutput.write("\(path)\n")
    }
}
