import RaftPlatform
import RaftService

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

extension MetricReport {
    /// Adds the memory, CPU time and descriptors of this process. A value that the system does not tell is left out.
    ///
    /// Only a daemon has them: a program that embeds a node may publish the same names itself.
    mutating func addProcess() {
        add(.cpuTime, seconds: Double(SystemClock.nanoseconds(of: CLOCK_PROCESS_CPUTIME_ID)) / 1e9)
        if let pages = try? Self.residentPages() { add(.residentMemory, pages &* UInt64(getpagesize())) }
        if let names = try? FileManager.default.contentsOfDirectory(atPath: Platform.descriptorDirectory) {
            // One of them was open only to read the list.
            add(.openDescriptors, UInt64(clamping: names.count - 1))
        }
        if let limit = Platform.descriptorLimit { add(.maximumDescriptors, limit) }
    }

    private static func residentPages() throws -> UInt64? {
        let file = try Descriptor<SystemError>(path: "/proc/self/statm", flags: O_RDONLY)
        let text = String(decoding: try file.read(at: nil, count: 256), as: UTF8.self)
        return text.split(separator: " ").dropFirst().first.flatMap { UInt64($0) }
    }
}
