import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests that a program works, or exits with one line that names the cause, whatever the system answers.
extension RealProcesses {
    @Suite("Real processes on unusual hosts")
    struct UnusualHostTests {
        private static let threadLimit = "raise the limit of threads (TasksMax="
        private static let descriptorLimit = "file descriptors (LimitNOFILE="

        // MARK: Threads

        @Test("At a limit on threads, a node starts, or exits and names the limit", .slow)
        func startAtThreadLimit() async throws {
            let cluster = try await ProcessCluster.onUnusualHost()
            cluster.set(["metrics.listen": cluster.address("metrics")])
            for limit in [1, 2, 3, 8, 16, 18, 19, 20, 21] {
                try cluster.setHost("threads", to: limit)
                try await cluster.expectStartOrExit(naming: Self.threadLimit)
            }
        }

        @Test("At a limit on threads, raftctl works, or exits and names the limit", .slow)
        func raftctlAtThreadLimit() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let environment = try await cluster.compileHost()
            for limit in 1...6 {
                try cluster.setHost("threads", to: limit)
                let ran = try await cluster.raftctl(["put", "key", "value"], environment: environment)
                #expect(ran.code == 0 || ran.code == 71 && ran.complains(of: Self.threadLimit), "\(limit): \(ran)")
            }
        }

        @Test("A brief shortage of threads only delays a snapshot", .slow)
        func briefThreadShortage() async throws {
            let cluster = try await ProcessCluster.onUnusualHost()
            try cluster.start(1)
            _ = try await cluster.client().put("key", "value")
            try cluster.setHost("refusals", to: 3)
            let ran = try await cluster.raftctl(["snapshot"])
            #expect(ran.code == 0, "\(ran.error)")
            try cluster.requireRunning(1)
        }

        @Test("A node that stays at its limit of threads exits, because Dispatch would hang silently", .slow)
        func lastingThreadShortage() async throws {
            let cluster = try await ProcessCluster.onUnusualHost()
            try cluster.start(1)
            try await cluster.leader()
            try cluster.setHost("threads", to: 1)
            #expect(try await cluster.process(1).waitForExit() == 71)
            #expect(cluster.log(of: 1).contains(Self.threadLimit))
        }

        @Test("The lookup of a host name fails if it gets no thread", .slow)
        func lookupWithoutThread() async throws {
            let cluster = try await ProcessCluster.onUnusualHost()
            cluster.set([
                "members": "1=\(cluster.peerAddress(1)),2=tcp:localhost:1", "transport.unix.allowInsecureTCP": "true",
                "tracing.level": "debug",
            ])
            try cluster.start(1)
            try await cluster.wait(for: 1)
            try cluster.setHost("threads", to: 1)
            try await waitUntil("a lookup has failed") {
                cluster.log(of: 1).contains("the name localhost was not looked up: cannot start a thread")
            }
        }

        // MARK: File descriptors

        @Test("At a low limit on file descriptors, a node starts, or exits and names the limit", .slow)
        func startAtDescriptorLimit() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            for limit in [6, 12, 16, 24, 36, 40, 48] {
                try await cluster.expectStartOrExit(
                    naming: Self.descriptorLimit, through: ["prlimit", "--nofile=\(limit)"])
            }
        }

        @Test("If a node cannot accept connections, it names its limit, and so do its peers and clients", .slow)
        func acceptWithoutDescriptors() async throws {
            let cluster = try await ProcessCluster.started(size: 2)
            let limit = try ChildProcess(["prlimit", "--pid=\(try cluster.process(1).id)", "--nofile=3:"])
            try #require(try await limit.waitForExit() == 0)
            cluster.kill(2)
            try cluster.start(2)
            let ran = try await cluster.raftctl(["get", "key", "--timeout", "3s"], at: [1])
            #expect(ran.complains(of: "limit of file descriptors"), "\(ran.error)")
            try await waitUntil("the node has named its limit") {
                cluster.log(of: 1).contains("cannot accept it: Too many open files; raise the limit of 3 file")
            }
            try await waitUntil("its peer has named the limit") {
                cluster.log(of: 2).contains("limit of file descriptors")
            }
        }

        @Test("No file of a node gets the number of a closed standard descriptor", .slow)
        func closedStandardDescriptors() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            try cluster.start(1, through: ["sh", "-c", #"exec "$@" <&- >&- 2>&-"#, "sh"])
            try await cluster.leader()
            for number in 0...2 {
                let link = "/proc/\(try cluster.process(1).id)/fd/\(number)"
                #expect(try FileManager.default.destinationOfSymbolicLink(atPath: link) == "/dev/null")
            }
        }

        @Test("A child process would inherit no socket and no file of a node", .slow)
        func closeOnExec() async throws {
            let cluster = try await ProcessCluster.started(size: 3)
            let client = try cluster.client()
            _ = try await client.put("key", "value")
            let process = "/proc/\(try cluster.process(1).id)"
            let closeOnExec = 0o2_000_000
            try await waitUntil("the node has marked its log and each socket") {
                try FileManager.default.contentsOfDirectory(atPath: "\(process)/fd").allSatisfy { number in
                    let target = try? FileManager.default.destinationOfSymbolicLink(atPath: "\(process)/fd/\(number)")
                    guard let target, target.hasPrefix("socket:") || target.hasSuffix("/raft.mdb") else { return true }
                    let words = contents(of: "\(process)/fdinfo/\(number)").split(whereSeparator: \.isWhitespace)
                    let flags = words.drop { $0 != "flags:" }.dropFirst().first.flatMap { Int($0, radix: 8) }
                    return (flags ?? 0) & closeOnExec != 0
                }
            }
            await client.close()
        }

        // MARK: Output

        @Test(
            "A command fails if its output cannot be written", .slow,
            arguments: ["raftd events", "raftd plugins", "raftd --version", "raftd run --help", "raftctl --help"])
        func fullOutput(command: String) async throws {
            let words = command.split(separator: " ").map(String.init)
            let ran = try await Ran.program(
                words[0], Array(words.dropFirst()), through: ["sh", "-c", #"exec "$@" >/dev/full"#, "sh"])
            #expect(ran.code == 1)
            #expect(ran.complains(of: "standard output cannot be written: No space left on device"), "\(ran.error)")
        }

        #if SQLite
        @Test("An export syncs its directory after it has its name, and fails if that does", .slow)
        func exportSyncsDirectory() async throws {
            let cluster = try await ProcessCluster.started(size: 1, ["machine.module": "sql"])
            #expect(try await cluster.raftctl(["sql", "CREATE TABLE t (a)"]).code == 0)
            var environment = try await cluster.compileHost()
            environment["RAFT_ANSWER"] = "failing-sync-after-export"
            let ran = try await cluster.raftctl(
                ["sql", "--export", cluster.path("export.db")], environment: environment)
            #expect(ran.code == 1)
            #expect(ran.complains(of: "cannot sync", "Input/output error"), "\(ran.error)")
        }
        #endif

        // MARK: File size

        @Test("At a limit on file size, a node exits at its start, and names the limit", .slow)
        func startAtFileSizeLimit() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            try cluster.start(1, through: ["prlimit", "--fsize=8192"])
            #expect(try await cluster.process(1).waitForExit() != 0)
            #expect(cluster.log(of: 1).contains("raise the file size limit of 8192 bytes (LimitFSIZE="))
        }

        @Test("At a limit on file size, raftctl backup names the limit", .slow)
        func backupAtFileSizeLimit() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            _ = try await cluster.client().put("key", String(repeating: "x", count: 8192))
            let backup = ["backup", cluster.path("backup"), "--endpoint", cluster.clientAddress(1)]
            let ran = try await Ran.program("raftctl", backup, through: ["prlimit", "--fsize=4096"])
            #expect(ran.code == 1)
            #expect(ran.complains(of: "cannot write \(cluster.path("backup")): "), "\(ran.error)")
            #expect(ran.complains(of: "raise the file size limit of 4096 bytes (LimitFSIZE="), "\(ran.error)")
        }

        // MARK: Sizes and times

        @Test(
            "A node writes, takes a snapshot, serves a backup and restarts, whatever the system answers", .slow,
            arguments: [
                "endless-disk", "disk-without-size", "endless-blocks", "year-1969", "year-3000", "jumping-clock",
                "no-getentropy",
            ])
        func extremeAnswer(_ answer: String) async throws {
            for storages in StorageMix.all {
                let (machine, write) =
                    storages.contains("sqlite")
                    ? ("sql", ["sql", "CREATE TABLE t AS SELECT datetime() AS time"])
                    : ("keyvalue", ["put", "key", "value"])
                let cluster = try ProcessCluster.make(size: 1, storages: storages)
                var environment = try await cluster.compileHost()
                environment["RAFT_ANSWER"] = answer
                cluster.set(["machine.module": machine], environment: environment)
                try cluster.start(1)
                try await cluster.wait(for: 1, "leads") { $0.role == .leader }
                for command in [write, ["snapshot"], ["backup", cluster.path("backup")], ["status"]] {
                    let ran = try await cluster.raftctl(command, environment: environment)
                    #expect(ran.code == 0, "\(machine), \(command): \(ran.error)")
                }
                try await cluster.stop(1)
                try cluster.start(1)
                try await cluster.wait(for: 1, "leads again") { $0.role == .leader }
                cluster.killAll()
            }
        }

        @Test("A node works with a low limit on the stack", .slow)
        func smallStack() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            try cluster.start(1, through: ["prlimit", "--stack=131072"])
            _ = try await cluster.client().put("key", "value")
            #expect(try await cluster.raftctl(["snapshot"]).code == 0)
        }

        @Test("A usage error is reported in a terminal of any width", arguments: ["raftd", "raftctl"], ["0", "26"])
        func narrowTerminal(program: String, columns: String) async throws {
            #expect(try await Ran.program(program, ["nonsense"], environment: ["COLUMNS": columns]).code == 64)
        }

        @Test("A write-ahead log that is larger than the memory is reported", .slow)
        func hugeFile() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            cluster.kill(1)
            try #require(truncate(cluster.path("1/raft.journal"), 1 << 43) == 0)
            try cluster.start(1)
            #expect(try await cluster.process(1).waitForExit() == 1)
            #expect(cluster.log(of: 1).contains("raft.journal: it has \(1 << 43) bytes"))
        }
    }
}

extension ProcessCluster {
    /// Returns a cluster of one node that will run with `Faults/host.c`.
    fileprivate static func onUnusualHost() async throws -> ProcessCluster {
        let cluster = try make(size: 1)
        cluster.set(environment: try await cluster.compileHost())
        return cluster
    }

    /// Compiles `Faults/host.c`, and returns the variables that load it.
    fileprivate func compileHost() async throws -> [String: String] {
        let source = packageDirectory + "/Tests/Server/IntegrationTests/Faults/host.c"
        let compiler = try ChildProcess(["cc", "-shared", "-fPIC", "-o", path("host.so"), source, "-ldl"])
        try #require(try await compiler.waitForExit() == 0, "the fault library compiles")
        return ["LD_PRELOAD": path("host.so"), "RAFT_HOST": directory]
    }

    fileprivate func setHost(_ name: String, to number: Int) throws {
        try "\(number)".write(toFile: path(name), atomically: true, encoding: .utf8)
    }

    /// Starts node 1, and expects it to lead, or else to exit with code 71 and this text. Then kills it.
    fileprivate func expectStartOrExit(naming text: String, through wrapper: [String] = []) async throws {
        let earlier = log(of: 1).count
        try start(1, through: wrapper)
        try await waitUntil("the node leads or has exited") {
            guard isRunning(1) else { return true }
            return try await status(of: 1)?.role == .leader
        }
        if let code = try process(1).exitCode {
            let output = log(of: 1).dropFirst(earlier)
            #expect(code == 71, "\(output)")
            #expect(output.contains(text))
        }
        kill(1)
    }
}
