import Foundation
import RaftPlatform
import RaftProcesses

/// Functions that read the resource usage of processes from `/proc`.
enum ProcessUsage {
    /// Returns the user and system time of this process and of `children`, in seconds.
    static func processorSeconds(withChildren children: [pid_t] = []) -> Double {
        var own = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &own)
        func seconds(_ time: timeval) -> Double { Double(time.tv_sec) + Double(time.tv_usec) / 1e6 }
        return children.reduce(seconds(own.ru_utime) + seconds(own.ru_stime)) { $0 + processorSeconds(of: $1) }
    }

    /// Returns the user and system time of another process, in seconds.
    static func processorSeconds(of process: pid_t) -> Double {
        // The second field is the name in parentheses, which can contain spaces. All fields after it are numbers.
        guard let text = contents("/proc/\(process)/stat"), let end = text.lastIndex(of: ")") else { return 0 }
        let fields = text[text.index(after: end)...].split(separator: " ")
        guard fields.count > 12, let user = Double(fields[11]), let system = Double(fields[12]) else { return 0 }
        return (user + system) / Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
    }

    /// Returns the resident memory of a process, or nil if it has exited.
    static func residentBytes(of process: pid_t = getpid()) -> UInt64? {
        ChildProcess.memory("VmRSS", of: process).map { UInt64($0) }
    }

    private static func contents(_ path: String) -> String? {
        try? String(contentsOfFile: path, encoding: .utf8)
    }
}
