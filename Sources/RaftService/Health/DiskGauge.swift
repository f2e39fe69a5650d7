import RaftCore
import RaftFiles
import RaftPlatform
import Synchronization

/// Measures a data directory on a thread of its own, because the disk may hang.
final class DiskGauge: Sendable {
    private struct State {
        var used: UInt64?
        var space: DiskSpace?
        var isMeasuring = false
    }

    /// The number of files that are counted at most. A data directory has about ten.
    private static let maximumFiles = 1000

    /// The thread, which also takes other work that waits for this disk.
    let worker = WorkerThread(name: "raft-disk-usage")
    private let path: String
    private let state = Mutex(State())

    init(directory: String) { path = directory }

    /// The last measured size of the directory's files, and the free space of its file system, in bytes.
    var bytes: (used: UInt64?, free: UInt64?) { state.withLock { ($0.used, $0.space.map { UInt64($0.available) }) } }
    /// The last measurement of the file system.
    var space: DiskSpace? { state.withLock { $0.space } }

    /// Starts a measurement, unless the last one has not completed.
    func measure() {
        guard !state.withLock({ exchange(&$0.isMeasuring, with: true) }) else { return }
        worker.schedule { [self] in
            let space = File.diskSpace(at: path)
            var files = Self.maximumFiles
            let used = Self.size(of: path, depth: 3, files: &files)
            state.withLock { $0 = State(used: used, space: space) }
        }
    }

    private static func size(of path: String, depth: Int, files: inout Int) -> UInt64? {
        guard depth > 0, let directory = opendir(path) else { return nil }
        defer { closedir(directory) }
        var total: UInt64 = 0
        while files > 0, let entry = readdir(directory) {
            let offset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
            let name = String(cString: (UnsafeRawPointer(entry) + offset).assumingMemoryBound(to: CChar.self))
            guard name != ".", name != ".." else { continue }
            guard let status = FileStatus(of: "\(path)/\(name)") else { continue }
            files -= 1
            total &+= status.allocatedBytes
            if status.isDirectory {
                total &+= size(of: "\(path)/\(name)", depth: depth - 1, files: &files) ?? 0
            }
        }
        return total
    }
}
