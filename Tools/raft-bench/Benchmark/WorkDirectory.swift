import Foundation
import RaftPlatform
import RaftProcesses

/// The directory for the files of a benchmark.
struct WorkDirectory: Sendable {
    let path: String
    /// Whether the nodes write to disk.
    let isUsed: Bool

    /// Creates a new directory in `$TMPDIR`.
    static func make(isUsed: Bool) throws(BenchError) -> WorkDirectory {
        let parent = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
        var template = Array("\(parent)/raft-bench-XXXXXX".utf8CString)
        guard let name = template.withUnsafeMutableBufferPointer({ $0.baseAddress.flatMap { mkdtemp($0) } }) else {
            throw BenchError("cannot create a directory in \(parent): \(String(cString: strerror(errno)))")
        }
        let path = String(cString: name)
        Cleanup.shared.add(directory: path)
        return WorkDirectory(path: path, isUsed: isUsed)
    }

    /// Deletes the directory.
    func remove() {
        try? FileManager.default.removeItem(atPath: path)
        Cleanup.shared.remove(directory: path)
    }
}
