import Foundation

/// The time of all cores of this host since its start, in ticks of the kernel.
struct HostTime: Hashable, Sendable {
    var total: UInt64
    /// The time in which a core had work, but the hypervisor did not run it. All nodes and clients stand still then.
    var steal: UInt64

    /// Returns the share of steal time after `earlier`, from 0 to 1.
    func stealShare(since earlier: HostTime) -> Double {
        total > earlier.total ? (Double(steal) - Double(earlier.steal)) / Double(total - earlier.total) : 0
    }
}

extension HostTime {
    /// Reads the text of `/proc/stat`; nil if it has no steal time.
    init?(in text: String = (try? String(contentsOfFile: "/proc/stat", encoding: .utf8)) ?? "") {
        // Later numbers are the time of guests, which the first ones already include.
        let ticks = text.prefix { $0 != "\n" }.split(separator: " ").compactMap { UInt64($0) }.prefix(8)
        guard ticks.count == 8 else { return nil }
        self.init(total: ticks.reduce(0, &+), steal: ticks[7])
    }
}
