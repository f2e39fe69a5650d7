import RaftPlatform
import Synchronization

/// Gives the space of a large, removed file back in small steps, on a thread of its own (rule S12).
///
/// A file system that frees hundreds of megabytes at once can delay the log's syncs for a tenth of a second, above all
/// if it is mounted with `discard`. The file has no name any more, so the system frees the rest if the process exits.
final class GradualRemoval: Sendable {
    /// The bytes of one step.
    static let step: UInt64 = 2 << 20
    /// The size up to which a file is freed at once.
    static let smallSize = 8 * step

    private let isRunningJob = Atomic(false)
    private let pause: @Sendable () -> Void

    /// - Parameter pause: Waits between two steps.
    init(pause: @escaping @Sendable () -> Void = { usleep(15_000) }) { self.pause = pause }

    /// Frees a file whose name was removed. If that cannot be done in steps, it only closes the file.
    /// - Returns: Whether it is freed in steps.
    @discardableResult
    func free(_ file: OpenFile) -> Bool {
        // One file at a time, so that the space of others never waits.
        guard let size = Self.sizeToFree(of: file.descriptor.number), !isRunningJob.exchange(true, ordering: .relaxed)
        else { return false }
        do {
            try Threads.startNow(name: "raft-remove") { [self] in
                var size = size
                while size > Self.step, (try? file.descriptor.resize(to: size - Self.step)) != nil {
                    size -= Self.step
                    pause()
                }
                isRunningJob.store(false, ordering: .relaxed)
            }
            return true
        } catch {
            isRunningJob.store(false, ordering: .relaxed)
            return false
        }
    }

    /// Returns the size of a file; nil if it is small, if the disk may need its space soon (rule D14), or if it can
    /// still be read: by another name, or by another descriptor of any process.
    private static func sizeToFree(of file: Int32) -> UInt64? {
        var status = stat()
        var disk = statvfs()
        guard fstat(file, &status) == 0, status.st_nlink == 0, status.st_size > smallSize, fstatvfs(file, &disk) == 0,
            Double(disk.f_bavail) * Double(disk.f_frsize) >= 8 * Double(status.st_size)
        else { return nil }
        return Platform.isSoleUser(of: file) ? UInt64(status.st_size) : nil
    }
}
