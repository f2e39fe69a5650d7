import RaftProcesses
import Testing

extension RealProcesses {
    @Suite("raftctl does not mistake one cluster for another")
    struct OtherClusterTests {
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
