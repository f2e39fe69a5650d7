import RaftClient
import RaftKeyValue
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Watching keys of real processes")
    struct WatchTests {
        private func lines(_ file: String) -> [String] {
            contents(of: file).split(separator: "\n").map(String.init)
        }

        @Test("raftctl watch prints all keys and then each change, even if the node that it asks ends")
        func changes() async throws {
            let cluster = try await ProcessCluster.started()
            let leader = try await cluster.leader()
            let client = try cluster.client()
            _ = try await client.put("app/a", "1")
            _ = try await client.put("other", "1")
            let output = cluster.path("watched")
            let arguments = cluster.endpoints() + ["--timeout", "1s", "watch", "app/", "--prefix"]
            let watch = try ChildProcess([programPath("raftctl")] + arguments, output: output)
            defer { watch.kill() }
            func seen(_ expected: [String]) async throws {
                try await waitUntil("\(expected.last ?? "") is seen") { lines(output).count >= expected.count }
                #expect(lines(output) == expected)
            }
            try await seen(["app/a\t1"])
            _ = try await client.put("app/b", "line\nline")
            try await seen(["app/a\t1", "app/b\tline\\nline"])
            cluster.kill(leader)
            _ = try await client.put("app/a", "2")
            try await seen(["app/a\t1", "app/b\tline\\nline", "app/a\t2"])
            let delete = try KeyValueCommand.delete(key: Array("app/a".utf8)).encoded()
            _ = try await client.propose(delete)
            try await seen(["app/a\t1", "app/b\tline\\nline", "app/a\t2", "app/a"])
            #expect(watch.isRunning)
        }

        @Test("A watch from a revision prints each change once, also if all nodes were down meanwhile", .slow)
        func history() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            for line in ["put a 1", "put a 2", "put ab 1"] { try await cluster.output(of: line) }
            let output = cluster.path("watched")
            let errors = cluster.path("errors")
            let watch = try ChildProcess(
                [programPath("raftctl"), "watch", "a", "--revision", "3", "--output", "json", "--timeout", "1s"]
                    + cluster.endpoints(), output: output, errors: errors)
            defer { watch.kill() }
            try await waitUntil("the past is seen") { !lines(output).isEmpty }
            cluster.kill(1)
            try await waitUntil("the outage is reported") { contents(of: errors).contains("; retrying") }
            try cluster.start(1)
            try await cluster.leader()
            try await cluster.output(of: "delete a")
            try await waitUntil("the delete is seen") { lines(output).count > 1 }
            #expect(
                lines(output) == [
                    #"{"createRevision":2,"key":"a","lease":null,"modRevision":3,"value":"2","version":2}"#,
                    #"{"createRevision":0,"key":"a","lease":null,"modRevision":5,"value":null,"version":0}"#,
                ])
        }

        @Test("A watch that cannot begin ends with an error, like any other command")
        func unreachable() async throws {
            let ran = try await Ran.program(
                "raftctl", ["--endpoint", "unix:/nonexistent.sock", "--timeout", "200ms", "watch"])
            #expect(ran.code == 3)
            #expect(ran.complains(of: "/nonexistent.sock"))
        }
    }
}
