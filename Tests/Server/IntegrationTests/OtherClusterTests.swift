import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("raftctl does not mistake one cluster for another", .slow)
    struct OtherClusterTests {
        @Test("A watch ends when its cluster is formed again, also after a long outage", arguments: [0, 1])
        func formedAgain(outages: Int) async throws {
            let cluster = try ProcessCluster.make(size: 1)
            try cluster.start(1)
            try await cluster.leader()
            try await cluster.output(of: "put a 1")
            let watch = try ChildProcess(
                [programPath("raftctl"), "watch", "a", "--timeout", outages == 0 ? "60s" : "2s"] + cluster.endpoints(),
                output: cluster.path("watched"), errors: cluster.path("errors"))
            defer { watch.kill() }
            try await waitUntil("the watch has listed the key") { contents(of: cluster.path("watched")) == "a\t1\n" }
            try await cluster.output(of: "put a 2")
            try await waitUntil("the watch has begun") { contents(of: cluster.path("watched")).hasSuffix("a\t2\n") }
            cluster.kill(1)
            try await waitUntil("the client gives up") { outages == 0 || !contents(of: cluster.path("errors")).isEmpty }
            cluster.set(["node.data": cluster.path("new")])
            try cluster.start(1)
            #expect(try await watch.waitForExit() == 4)
            #expect(contents(of: cluster.path("errors")).contains("formed again"))
        }

        @Test("Commands ask only the cluster that is named, or the first one")
        func twoClusters() async throws {
            let first = try await ProcessCluster.started(size: 1)
            let second = try ProcessCluster.make(size: 1)
            second.set(["cluster": "staging"])
            try second.start(1)
            try await second.leader()
            let both = first.endpoints() + second.endpoints()
            let name = ["RAFTCTL_CLUSTER": "staging"]
            #expect(try await Ran.program("raftctl", ["put", "a", "1"] + both, environment: name).code == 0)
            #expect(try await second.output(of: "list") == "a\t1\n")
            let status = try await Ran.program("raftctl", ["status"] + both)
            #expect(status.output.contains("belongs to cluster 'staging', not 'test'"))
            let trace = try await Ran.program("raftctl", ["trace", "--level", "debug"] + both)
            #expect(trace.complains(of: "'staging', not 'test'"))
            for command in [["get", "a"], ["status"], ["member", "list"]] {
                let ran = try await first.raftctl(command + ["--cluster", "staging"])
                #expect(ran.code == 4 && ran.complains(of: "'test', not 'staging'"))
            }
        }
    }
}
