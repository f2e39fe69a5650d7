import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Flight recordings of real processes", .slow)
    struct FlightRecorderTests {
        @Test("After a SIGKILL the recordings of three nodes show each leader, and why it changed")
        func killed() async throws {
            let cluster = try ProcessCluster.make()
            cluster.set(environment: ["RUNTIME_DIRECTORY": cluster.directory])
            try cluster.startAll()
            let old = try await cluster.leader()
            let client = try cluster.client()
            for number in 1...20 { _ = try await client.put("key \(number)", "value") }
            cluster.kill(old)
            let next = try await cluster.leader(among: cluster.ids.filter { $0 != old })
            _ = try await client.put("after", "value")

            let files = cluster.ids.map { cluster.path("\($0).trace") }
            let merged = try await Ran.program("raftctl", ["trace", "--merge"] + files)
            #expect(merged.code == 0 && merged.error.isEmpty, "\(merged.error)")
            let lines = merged.output.split(separator: "\n")
            // The recorder contains every step of the protocol, although the sink's level was info.
            for kind in ["raft.message.sent", "raft.entries.flushed", "raft.commit.advanced", "raft.entries.applied"] {
                #expect(lines.contains { $0.contains(" TRACE \(kind) node=\(old) module=core ") }, "\(kind)")
            }
            #expect(
                lines.contains { $0.contains("raft.request.completed") && $0.contains("message=proposeInSession") }
                    || lines.contains { $0.contains("raft.request.completed") && $0.contains("message=propose") })
            let times = lines.filter { $0.contains(" node=") }.map { $0.prefix(27) }
            #expect(times == times.sorted() && times.count > 200)
            let stories = lines.filter { $0.hasPrefix("term ") }
            #expect(
                stories.contains {
                    $0.contains("node \(old) led for ")
                        && $0.contains("its recording ends here; node \(next) led term")
                }, "\(stories)")
            #expect(stories.last?.contains("node \(next) leads since") == true, "\(stories)")

            // The next process keeps the records of the previous one.
            try cluster.start(old)
            try await cluster.wait(for: old)
            let before = try await Ran.program("raftctl", ["trace", "--merge", files[old - 1] + ".previous"])
            #expect(before.output.contains("raft.leader.elected"))
        }

        @Test("A request or a signal changes the trace level of a running node, and its recording can be read")
        func running() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let shown = try await cluster.raftctl(["trace", "--output", "json"])
            #expect(shown.output.contains(#""node":1"#) && shown.output.contains(#""core":"info""#), "\(shown)")
            #expect(!cluster.log(of: 1).contains("raft.commit.advanced"))
            let set = try await cluster.raftctl(["trace", "--level", "trace", "--module", "core"])
            #expect(set.code == 0 && set.output.contains("core"), "\(set)")
            let client = try cluster.client()
            _ = try await client.put("key", "value")
            try await waitUntil("the log has the commit") {
                cluster.log(of: 1).contains(#""event":"raft.commit.advanced""#)
            }
            #expect(!cluster.log(of: 1).contains(#""event":"raft.request.completed""#))
            for level in ["debug", "trace", "info"] {
                try cluster.process(1).signal(SIGUSR1)
                try await poll("level \(level)") {
                    let shown = try await cluster.raftctl(["trace", "--output", "json"])
                    return shown.output.contains("\"clients\":\"\(level)\"") ? true : nil
                }
            }
            let saved = try await cluster.raftctl(["trace", "--save", cluster.directory])
            #expect(saved.code == 0, "\(saved)")
            let dumped = try await cluster.raftctl(["trace", "--dump"])
            #expect(dumped.output.contains("raft.leader.elected") && dumped.output.contains("node 1 leads since"))
            let merged = try await Ran.program("raftctl", ["trace", "--merge", cluster.path("1.trace")])
            #expect(merged.output.contains("raft.commit.advanced"))
            for (arguments, word) in [
                (["--merge", "/nowhere/1.trace"], "cannot open /nowhere/1.trace"),
                (["--merge", cluster.path("1.yaml")], "is not a flight recording"),
                (["--level", "info", "--module", "nothing"], "unknown module “nothing”"),
            ] {
                let wrong = try await cluster.raftctl(["trace"] + arguments)
                #expect(wrong.code != 0 && wrong.complains(of: word), "\(wrong)")
            }
        }
    }
}
