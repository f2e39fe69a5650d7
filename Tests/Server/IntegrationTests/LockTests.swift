import Foundation
import RaftClient
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("raftctl lock with real processes", .slow)
    struct LockTests {
        /// A command that only SIGKILL ends, with a descendant in a session of its own. Both keep a lock of the kernel,
        /// so the next command finds out if one of them is left. It ends when the file `release-NAME` exists.
        private static let stubborn = """
            cd "$0"; trap '' TERM; exec 9>kernel-lock
            flock -n 9 || echo "$1" >>overlaps
            (setsid sleep 60 &)
            echo "$1 $RAFTCTL_LOCK_TOKEN $PPID" >>holders
            for _ in $(seq 3000); do [ -e "release-$1" ] && exit 7; sleep 0.02; done
            """

        private struct Holder {
            var name: Int
            var token: Int
            var guardProcess: pid_t
        }

        private func contend(
            _ name: Int, in cluster: ProcessCluster, at id: Int = 1, timeToLive: String, script: String = stubborn
        ) throws -> ChildProcess {
            try ChildProcess(
                [programPath("raftctl"), "lock", "job", "--ttl", timeToLive] + cluster.endpoints([id])
                    + ["--", "sh", "-c", script, cluster.directory, "\(name)"], errors: cluster.path("errors-\(name)"))
        }

        /// Waits for the holder with this number, from 1.
        private func holder(_ number: Int, in cluster: ProcessCluster) async throws -> Holder {
            try await poll("holder \(number) begins") {
                let lines = contents(of: cluster.path("holders")).split(separator: "\n")
                let words = lines.dropFirst(number - 1).first?.split(separator: " ").compactMap { Int($0) } ?? []
                return words.count == 3 ? Holder(name: words[0], token: words[1], guardProcess: pid_t(words[2])) : nil
            }
        }

        private func release(_ name: Int, in cluster: ProcessCluster) throws {
            try Data().write(to: URL(filePath: cluster.path("release-\(name)")))
        }

        /// Returns whether a process of a command is left.
        private func isKernelLockHeld(in cluster: ProcessCluster) -> Bool {
            let file = open(cluster.path("kernel-lock"), O_RDONLY | O_CLOEXEC)
            defer { close(file) }
            return flock(file, LOCK_EX | LOCK_NB) != 0
        }

        private func waitForContenders(_ count: Int, in cluster: ProcessCluster) async throws {
            let client = try cluster.client()
            try await waitUntil("the queue has \(count)") { try await client.list("job/").count == count }
        }

        @Test("Commands never overlap and tokens grow, with a frozen holder, a killed holder and killed leaders (K3)")
        func exclusion() async throws {
            let cluster = try await ProcessCluster.started()
            let contenders = try cluster.ids.map { try contend($0, in: cluster, at: $0, timeToLive: "3s") }
            defer { for contender in contenders { contender.kill() } }
            func killLeader() async throws {
                let leader = try await cluster.leader()
                cluster.kill(leader)
                try cluster.start(leader)
            }
            let first = try await holder(1, in: cluster)
            try await waitForContenders(3, in: cluster)
            // Only raftctl is frozen. Its command runs on.
            contenders[first.name - 1].signal(SIGSTOP)
            try await killLeader()
            let second = try await holder(2, in: cluster)
            contenders[first.name - 1].signal(SIGCONT)
            #expect(try await contenders[first.name - 1].waitForExit() == 5)
            #expect(contents(of: cluster.path("errors-\(first.name)")).contains("was lost"))

            let last = 6 - first.name - second.name
            try release(last, in: cluster)
            contenders[second.name - 1].kill()
            try await killLeader()
            let third = try await holder(3, in: cluster)
            #expect(try await contenders[last - 1].waitForExit() == 7)
            #expect(first.token < second.token && second.token < third.token)
            #expect(contents(of: cluster.path("overlaps")) == "" && !isKernelLockHeld(in: cluster))
        }

        @Test("No process of a command is left if its lease is revoked, or if its guard is killed")
        func ended() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let revoked = try contend(1, in: cluster, timeToLive: "1h")
            defer { revoked.kill() }
            _ = try await holder(1, in: cluster)
            #expect(isKernelLockHeld(in: cluster))
            let lease = try await cluster.raftctl(["lease", "list"]).output.trimmingCharacters(in: .newlines)
            #expect(try await cluster.raftctl(["lease", "revoke", lease]).code == 0)
            #expect(try await revoked.waitForExit() == 5)
            #expect(!isKernelLockHeld(in: cluster))

            let unguarded = try contend(2, in: cluster, timeToLive: "1h")
            defer { unguarded.kill() }
            kill(try await holder(2, in: cluster).guardProcess, SIGKILL)
            #expect(try await unguarded.waitForExit() == 128 + SIGKILL)
            #expect(!isKernelLockHeld(in: cluster))
            #expect(try await cluster.raftctl(["lease", "list"]).output == "")
        }

        @Test("A signal ends a wait, and is passed on to a command that runs")
        func signals() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let script = """
                trap 'exit 42' TERM; echo "$1 $RAFTCTL_LOCK_TOKEN $PPID" >>"$0/holders"; sleep 60 & wait
                """
            let holding = try contend(1, in: cluster, timeToLive: "1h", script: script)
            defer { holding.kill() }
            _ = try await holder(1, in: cluster)
            for option in [["--no-wait"], ["--wait", "10ms"]] {
                let busy = try await cluster.raftctl(["lock", "job"] + option + ["--", "echo", "ran"])
                #expect(busy.code == 4 && busy.output == "" && busy.complains(of: "is held"), "\(busy.error)")
            }
            let waiting = try contend(2, in: cluster, timeToLive: "1h", script: script)
            defer { waiting.kill() }
            try await waitForContenders(2, in: cluster)
            waiting.signal(SIGTERM)
            #expect(try await waiting.waitForExit() == 128 + SIGTERM)
            #expect(try await cluster.client().list("job/").count == 1)
            holding.signal(SIGTERM)
            #expect(try await holding.waitForExit() == 42)
            #expect(try await cluster.client().list("job/").isEmpty)
        }

        @Test("A command gets the input, and ends with the exit codes of a shell")
        func plain() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let echoed = try await cluster.raftctl(["lock", "job", "--", "cat", "-"], input: "text")
            #expect(echoed.code == 0 && echoed.output == "text" && echoed.error == "")
            let inherited = try await cluster.raftctl(["lock", "job", "--", "sh", "-c", "kill -PIPE $$"])
            #expect(inherited.code == 128 + SIGPIPE)
            let missing = try await cluster.raftctl(["lock", "job", "--", "/nonexistent"])
            #expect(missing.code == 127 && missing.complains(of: "/nonexistent cannot be started"), "\(missing.error)")
            #expect(try await cluster.raftctl(["lease", "list"]).output == "")
        }

        @Test("A command inherits the descriptors that the shell has passed on, and none of raftctl")
        func descriptors() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            // With a second command, the shell does not replace itself by ls, which opens a descriptor of its own.
            let ran = try await Ran.program(
                "raftctl", ["lock", "job"] + cluster.endpoints([1]) + ["--", "sh", "-c", "ls /proc/$$/fd; true"],
                through: ["sh", "-c", #"exec "$@" 7</dev/null"#, "sh"])
            #expect(ran.output == "0\n1\n2\n7\n", "\(ran.error)")
        }
    }
}
