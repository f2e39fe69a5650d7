import Foundation
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Swift's observability APIs in a daemon")
    struct ProcessBackendTests {
        @Test(
            "Without backends, a plugin's span, log and counter reach the node, and only traced commands have spans",
            .slow)
        func withoutBackends() async throws {
            let cluster = try await ProcessCluster.started(
                size: 1, program: "FragileDaemon", ["machine.module": "counter", "tracing.spans": "sink"])
            let trace = "4bf92f3577b34da6a3ce929d0e0e4736"
            #expect(try await cluster.raftctl(["propose", "1"]).code == 0)
            let traced = try await cluster.raftctl(
                ["propose", "2"], environment: ["TRACEPARENT": "00-\(trace)-00f067aa0ba902b7-01"])
            #expect(traced.code == 0, "\(traced)")
            func lines(_ text: String) -> [Substring] {
                cluster.log(of: 1).split(separator: "\n").filter { $0.contains(text) }
            }
            try await poll("the span is logged") {
                lines("counter.add took").contains { $0.contains(trace) } ? true : nil
            }
            #expect(lines("counter.add took").count == 1)
            #expect(lines("added 2").map { $0.contains("swift.log") && $0.contains(trace) } == [true])
            try await poll("the counter is reported") {
                try await cluster.raftctl(["metrics"]).output.contains("counter_additions_total 2") ? true : nil
            }
        }

        @Test("A daemon keeps the backends of its program, and sends its spans there")
        func withBackends() async throws {
            let cluster = try ProcessCluster.make(size: 1, program: "FragileDaemon")
            let spans = cluster.path("spans")
            cluster.set(["machine.module": "counter"], environment: ["OWN_BACKENDS": spans])
            try cluster.startAll()
            try await cluster.leader()
            #expect(try await cluster.raftctl(["propose", "1"]).code == 0)
            try await poll("the backend has the spans of the node and of the plugin") {
                let text = (try? String(contentsOfFile: spans, encoding: .utf8)) ?? ""
                return text.contains("raft.commit") && text.contains("counter.add") ? true : nil
            }
            #expect(cluster.log(of: 1).contains("added 1") && !cluster.log(of: 1).contains("swift.log"))
        }
    }
}
