import Foundation
import RaftProcesses

/// The count of the syncs of each node, from the kernel's tracepoints. It needs the program `perf`, and root.
enum SyncCounter {
    /// Sends writes of one client, and returns for each node how often its process has synced for one of them.
    static func syncs(for writes: Int, of requests: Load.Requests, on cluster: LoadedCluster) async throws -> [Double] {
        let processes = cluster.processes
        let leader = try await processes.settledLeader()
        let events = events(under: processes.directory)
        var counters: [(perf: ChildProcess, file: String)] = []
        defer { for counter in counters { counter.perf.kill() } }
        for node in processes.ids {
            let file = processes.path("\(node).syncs-\(UInt32.random(in: 0 ... .max))")
            let command = [
                "perf", "stat", "-x", ",", "-I", "100", "-e", events, "-p", "\(try processes.process(node).id)",
            ]
            counters.append((try ChildProcess(command, environment: ["LC_ALL": "C"], errors: file), file))
        }
        /// Returns the counts, after each counter has reported another whole interval.
        func read() async throws -> [Int] {
            var counts: [Int] = []
            for (perf, file) in counters {
                func text() -> String { (try? String(contentsOfFile: file, encoding: .utf8)) ?? "" }
                let intervals = total(in: text()).intervals
                counts.append(
                    try await poll("perf counts") {
                        guard perf.isRunning else { throw BenchError("perf cannot count \(events): run as root") }
                        let now = total(in: text())
                        return now.intervals >= intervals + 2 ? now.count : nil
                    })
            }
            return counts
        }
        let before = try await read()
        let load = Load(clients: 1, requests: requests, count: writes)
        let outcome = try await cluster.run(load, on: leader, until: Schedule(seconds: 0, isOpen: true))
        if let error = outcome.firstError { throw BenchError("a write has failed while syncs were counted: \(error)") }
        return zip(before, try await read()).map { Double($1 - $0) / Double(writes) }
    }

    /// Returns the number of intervals in the output of `perf stat -x , -I`, and the sum of their counts.
    static func total(in text: String) -> (intervals: Int, count: Int) {
        var times = Set<Double>()
        var count = 0
        for line in text.split(separator: "\n") {
            let fields: [Substring] = line.drop { $0 == " " }.split(separator: ",", omittingEmptySubsequences: false)
            guard fields.count > 3, let time = Double(fields[0]) else { continue }
            times.insert(time)
            // An interval in which the process did not run has a text instead of a count.
            count += Int(fields[1]) ?? 0
        }
        return (times.count, count)
    }

    /// Returns the tracepoints for syncs. That of ext4 also sees writes with `O_DSYNC`, which system calls do not show.
    private static func events(under directory: String) -> String {
        let mounts = (try? String(contentsOfFile: "/proc/self/mounts", encoding: .utf8)) ?? ""
        let path = URL(filePath: directory).resolvingSymlinksInPath().path + "/"
        var fileSystem: Substring = ""
        for line in mounts.split(separator: "\n") {
            let fields: [Substring] = line.split(separator: " ")
            guard fields.count > 2, fields[1] == "/" || path.hasPrefix("\(fields[1])/") else { continue }
            fileSystem = fields[2]
        }
        if fileSystem == "ext4" { return "ext4:ext4_sync_file_enter" }
        return "syscalls:sys_enter_fsync,syscalls:sys_enter_fdatasync"
    }
}
