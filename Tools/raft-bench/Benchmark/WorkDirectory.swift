import Foundation
import Glibc
import RaftProcesses

/// The directory for the files of a benchmark.
struct WorkDirectory: Sendable {
    let path: String
    /// Whether the nodes write to disk.
    let isUsed: Bool
    private let isTemporary: Bool

    /// Creates a new directory in `base`, or a temporary one if `base` is nil.
    static func make(
        within base: String?, isUsed: Bool, isTemporary: Bool? = nil
    ) throws(BenchError) -> WorkDirectory {
        let parent = base ?? ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
        do {
            try FileManager.default.createDirectory(atPath: parent, withIntermediateDirectories: true)
        } catch {
            throw BenchError("cannot create \(parent): \(error.localizedDescription)")
        }
        var template = Array("\(parent)/raft-bench-XXXXXX".utf8CString)
        guard let name = template.withUnsafeMutableBufferPointer({ $0.baseAddress.flatMap { mkdtemp($0) } }) else {
            throw BenchError("cannot create a directory in \(parent): \(String(cString: strerror(errno)))")
        }
        let path = String(cString: name)
        let isTemporary = isTemporary ?? (base == nil)
        if isTemporary { Cleanup.shared.add(directory: path) }
        return WorkDirectory(path: path, isUsed: isUsed, isTemporary: isTemporary)
    }

    /// Deletes the directory if it is temporary.
    func remove() {
        guard isTemporary else { return }
        try? FileManager.default.removeItem(atPath: path)
        Cleanup.shared.remove(directory: path)
    }
}
