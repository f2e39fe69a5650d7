import Foundation
import RaftClient
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("The trace of one write through four processes", .slow)
    struct SpanTests {
        @Test("A reload reopens the file of spans, and keeps the old one if it cannot")
        func rotation() async throws {
            let cluster = try ProcessCluster.make(size: 1)
            let file = cluster.path("spans")
            cluster.set(["tracing.spans": "file", "tracing.spansFile": file, "tracing.sampleOneIn": "1"])
            try cluster.startAll()
            try await cluster.leader()
            /// Signals until `isReloaded`, because a node ignores SIGHUP while it starts.
            func reload(until isReloaded: () -> Bool) async throws {
                try await waitUntil("the node has reloaded") {
                    try cluster.process(1).signal(SIGHUP)
                    return isReloaded()
                }
            }
            func expectNewSpans(in path: String) async throws {
                let before = contents(of: path).utf8.count
                try await waitUntil("\(path) grows") {
                    try await cluster.raftctl(["put", "key", "value"]).code == 0
                        && contents(of: path).utf8.count > before
                }
            }

            try #require(rename(file, file + ".1") == 0 && mkdir(file, 0o700) == 0)
            try await reload { cluster.log(of: 1).contains("the old file of spans stays in use") }
            try await expectNewSpans(in: file + ".1")
            try #require(rmdir(file) == 0)
            try await reload { access(file, F_OK) == 0 }
            try await expectNewSpans(in: file)
        }

        @Test("raftctl starts the trace, every node records its spans, and raftd spans shows one tree")
        func file() async throws {
            let cluster = try ProcessCluster.make()
            for id in cluster.ids {
                cluster.set(["tracing.spans": "file", "tracing.spansFile": cluster.path("\(id).spans")], of: [id])
            }
            try cluster.startAll()
            let leader = try await cluster.leader()
            let own = cluster.path("client.spans")
            let put = try await cluster.raftctl(["--spans", own, "put", "key", "value"])
            #expect(put.code == 0, "\(put)")
            let trace = try #require(put.error.firstMatch(of: /^trace ([0-9a-f]{32})\n/)).output.1
            let files = [own] + cluster.ids.map { cluster.path("\($0).spans") }
            let shown = try await poll("every state machine has applied it") {
                let shown = try await Ran.program("raftd", ["spans", "--trace", String(trace)] + files)
                let index = shown.output.firstMatch(of: /raft\.serve index=(\d+) message=propose outcome/)?.output.1
                let applied = shown.output.matches(of: /raft\.apply index=(\d+)/).map(\.output.1)
                let sent = shown.output.split(separator: "\n").count {
                    $0.contains("raft.replicate") && $0.contains("raftd \(leader) ")
                }
                return applied.count { $0 == index } == cluster.ids.count && sent >= 2 ? shown.output : nil
            }
            let lines = shown.split(separator: "\n")
            #expect(lines[0].hasPrefix("trace \(trace), "))
            #expect(lines[1].contains("raftctl") && lines[1].contains("raft.command outcome=done"))
            #expect(
                lines.contains {
                    $0.contains("raftctl") && $0.contains("raft.call message=propose outcome=done")
                }, "\(shown)")
            for id in cluster.ids {
                for name in ["raft.persist", "raft.apply"] {
                    #expect(
                        lines.contains { $0.contains("raftd \(id) ") && $0.contains(name) }, "\(id) \(name) \(shown)")
                }
            }
            // All spans form one tree, with the command as its only root.
            let indent = lines[1].firstRange(of: "raft.command").map {
                lines[1].distance(from: lines[1].startIndex, to: $0.lowerBound)
            }
            for line in lines.dropFirst(2) {
                let place = line.firstRange(of: "raft.").map { line.distance(from: line.startIndex, to: $0.lowerBound) }
                #expect((place ?? 0) > (indent ?? .max), "\(shown)")
            }

            // This also holds for commands that ask each node separately.
            for command in [["status"], ["metrics"], ["trace"], ["member", "list"]] {
                let asked = try await cluster.raftctl(["--spans", own] + command)
                let trace = asked.error.firstMatch(of: /^trace ([0-9a-f]{32})\n/)?.output.1
                #expect(asked.code == 0 && trace != nil, "\(asked)")
                let shown = try await Ran.program("raftd", ["spans", "--trace", String(trace ?? ""), own])
                #expect(shown.output.contains("raft.call ") && shown.output.contains("raft.command "), "\(shown)")
            }

            let env = try await cluster.raftctl(
                ["put", "key", "other"],
                environment: ["TRACEPARENT": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"])
            #expect(env.code == 0 && env.error.isEmpty)
            try await poll("the trace of the environment is continued") {
                let shown = try await Ran.program(
                    "raftd", ["spans", "--trace", "4bf92f3577b34da6a3ce929d0e0e4736"] + files)
                return shown.output.contains("raft.serve ") ? true : nil
            }
        }

        @Test("Spans can be written to the trace sink with their ids, and wrong input causes a one-line error")
        func records() async throws {
            let cluster = try await ProcessCluster.started(["tracing.spans": "sink"])
            let put = try await cluster.raftctl(
                ["put", "key", "value"],
                environment: ["TRACEPARENT": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"])
            #expect(put.code == 0, "\(put)")
            try await poll("every node has a record") {
                cluster.ids.allSatisfy {
                    cluster.log(of: $0).contains(#""trace.id":"4bf92f3577b34da6a3ce929d0e0e4736""#)
                } ? true : nil
            }
            let wrong = try await cluster.raftctl(["put", "key", "none"], environment: ["TRACEPARENT": "00-4bf9-01"])
            #expect(wrong.code == 64 && wrong.error.split(separator: "\n").count == 1, "\(wrong)")
            #expect(wrong.error.contains("TRACEPARENT is “00-4bf9-01”"))
            let missing = try await Ran.program("raftd", ["spans", "/nowhere"])
            #expect(missing.code == 1 && missing.complains(of: "cannot open /nowhere"), "\(missing)")
            let junk = cluster.path("junk")
            try "{\n".write(toFile: junk, atomically: true, encoding: .utf8)
            let broken = try await Ran.program("raftd", ["spans", junk])
            #expect(broken.code == 1 && broken.error.contains("has no spans in OTLP JSON format"), "\(broken)")
            let unwritable = try await cluster.raftctl(["--spans", "/nowhere/x", "put", "a", "b"])
            #expect(
                unwritable.code == 1 && unwritable.complains(of: "cannot write spans to /nowhere/x"), "\(unwritable)")
        }
    }
}
