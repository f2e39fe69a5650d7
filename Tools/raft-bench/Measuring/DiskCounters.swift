import Foundation
import RaftPlatform

/// The work that a block device has completed, for all processes together.
///
/// The counter of a process is no substitute: it counts whole pages of the cache, which can be far larger than a write.
struct DiskCounters: Hashable, Sendable {
    /// The number of flushes. Each sync ends with one, but syncs at the same time can share it.
    var flushes: UInt64 = 0
    var writtenBytes: UInt64 = 0

    /// Returns the work that was done after `earlier`.
    func since(_ earlier: DiskCounters) -> DiskCounters {
        DiskCounters(flushes: flushes &- earlier.flushes, writtenBytes: writtenBytes &- earlier.writtenBytes)
    }
}

extension DiskCounters {
    /// Reads the counters of the device of `directory`; nil if the system has none for it.
    init?(under directory: String) {
        var status = stat()
        guard stat(directory, &status) == 0, let text = try? String(contentsOfFile: "/proc/diskstats", encoding: .utf8)
        else { return nil }
        self.init(of: UInt64(status.st_dev), in: text)
    }

    /// Finds the counters of a device in the text of `/proc/diskstats`.
    init?(of device: UInt64, in text: String) {
        let major = (device >> 8) & 0xfff
        let minor = (device & 0xff) | ((device >> 12) & 0xfff00)
        let lines = text.split(separator: "\n").map { $0.split(separator: " ").map { UInt64($0) } }
        guard let fields = lines.first(where: { $0.count >= 19 && $0[0] == major && $0[1] == minor }),
            let sectors = fields[9], let flushes = fields[18]
        else { return nil }
        self.init(flushes: flushes, writtenBytes: sectors &* 512)
    }
}
