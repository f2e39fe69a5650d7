import Foundation
import RaftClient
import RaftKeyValue
import RaftProcesses
import TestHelpers
import Testing

extension ProcessCluster {
    /// Runs `raftctl` with the words of `line`, which must end with `code`, and returns its output.
    @discardableResult
    func output(
        of line: String, code: Int32 = 0, input: String = "", sourceLocation: SourceLocation = #_sourceLocation
    ) async throws -> String {
        let ran = try await raftctl(line.split(separator: " ").map(String.init), input: input)
        #expect(ran.code == code, "\(line): \(ran.error)", sourceLocation: sourceLocation)
        #expect(code == 0 ? ran.error.isEmpty : ran.complains(), "\(ran.error)", sourceLocation: sourceLocation)
        return ran.output
    }

    /// Runs `raftctl` with the words of `line`, and returns its JSON.
    func json(of line: String) async throws -> [String: Any] {
        let text = try await output(of: "--output json " + line)
        return try #require(JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
    }
}

extension RealProcesses {
    @Suite("Keys, transactions and leases from the command line")
    struct KeyValueCommandLineTests {
        @Test("copy puts deleted keys back in batches, but no newer write and no lock", .slow)
        func copy() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let store = try KeyValueStore(cluster.client().makeSession().machine(KeyValueMachine.self))
            let prefix = Array("a/".utf8) + [0, 0xff]
            let keys = (0..<300).map { (number: Int) in prefix + [UInt8(number / 256), UInt8(number % 256)] }
            for start in stride(from: 0, to: keys.count, by: 100) {
                _ = try await store.transaction(then: keys[start..<start + 100].map { .put(key: $0, value: $0) })
            }
            let lease = try await cluster.output(of: "lease grant 10m").dropLast()
            try await cluster.output(of: "put a/lock held --lease \(lease)")
            let revision = try await cluster.output(of: "put a/x old").dropLast()
            try await cluster.output(of: "delete a/ --prefix")
            try await cluster.output(of: "put a/x new")

            let copy = "copy a/ --revision \(revision)"
            let skipped = "skipped 1 that exist (see --overwrite); skipped 1 with a lease (see --include-leased)\n"
            #expect(try await cluster.json(of: copy + " --dry-run")["copied"] as? Int == 300)
            #expect(try await store.count(prefix: "a/") == 1)
            #expect(try await cluster.output(of: copy) == "copied 300 of 302 keys; " + skipped)
            let items = try await store.range(RangeRequest(.prefix(Array("a/".utf8)))).items
            #expect(items.map(\.value) == keys + [Array("new".utf8)])
            #expect(
                try await cluster.output(of: copy + " --include-leased --dry-run").hasPrefix("a/lock\nwould copy 1 "))

            #expect(try await cluster.output(of: copy + " --overwrite").hasPrefix("copied 301 of 302 keys"))
            try await cluster.output(of: "put a/x new")

            let other = try await ProcessCluster.started(size: 1)
            try await other.output(of: "store limits --operations 1")
            try await other.output(of: "put a/x other")
            let from = "copy a/x --from \(cluster.clientAddress(1))"
            #expect(try await other.output(of: from).hasPrefix("copied 0 of 1 keys"))
            #expect(try await other.output(of: from + " --overwrite") == "copied 1 of 1 keys\n")
            #expect(try await other.output(of: "get a/x") == "new")
            try await other.output(of: "copy a/", code: 64)
            try await other.output(of: "copy a/ --revision 999", code: 4)
        }

        @Test("Prefixes, past revisions, pages and compaction", .slow)
        func ranges() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            #expect(try await cluster.output(of: "put a/1 x") == "2\n")
            try await cluster.output(of: "txn put a/1 y put a/2 z put b w")
            #expect(try await cluster.output(of: "get a/1 --revision 2") == "x")
            #expect(try await cluster.output(of: "get a/ --prefix") == "a/1\ty\na/2\tz\n")
            #expect(try await cluster.output(of: "get a/ --prefix --count --revision 2") == "1\n")
            #expect(
                try await cluster.output(of: "get a/ --prefix --keys-only --limit 1 --output json")
                    == #"{"entries":[{"createRevision":2,"key":"a/1","lease":null,"modRevision":3,"value":null,"#
                    + #""version":2}],"count":2,"more":true,"revision":3}"# + "\n")
            #expect(try await cluster.output(of: "list c --output json") == #"{"entries":[]}"# + "\n")
            try await cluster.output(of: "get a/2 --revision 2", code: 2)
            try await cluster.output(of: "get a/2 --revision 4", code: 4)
            #expect(try await cluster.json(of: "delete a/ --prefix")["deleted"] as? Int == 2)
            try await cluster.output(of: "delete a/ --prefix", code: 2)
            for _ in 1...2 { #expect(try await cluster.output(of: "store compact") == "4\n") }
            try await cluster.output(of: "get b --revision 3", code: 4)
            try await cluster.output(of: "watch b --revision 3", code: 4)

            // Two of these fill a page.
            let client = try cluster.client()
            for number in 1...5 { _ = try await client.put("large/\(number)", String(repeating: "x", count: 400_000)) }
            let found = try await cluster.json(of: "get large/ --prefix --limit 4")
            let keys = (found["entries"] as? [[String: Any]])?.map { $0["key"] as? String }
            #expect(keys == (1...4).map { "large/\($0)" } && found["count"] as? Int == 5)
            #expect(try await cluster.output(of: "list large/").utf8.count == 5 * 400_009)
        }

        @Test("A transaction tells which branch has run", .slow)
        func transactions() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let line = "txn if missing a then put a 1 get a else delete b get a"
            #expect(try await cluster.output(of: line) == "succeeded at revision 2\na\t1\n")
            #expect(try await cluster.output(of: line, code: 4) == "failed at revision 2\na\t1\n")
            let text = #"if modified a = 2 then put a "two\twords" get a"#
            #expect(try await cluster.output(of: "txn", input: text) == "succeeded at revision 3\na\ttwo\\twords\n")
            let read = try await cluster.json(of: "txn get a")
            #expect(read["succeeded"] as? Bool == true && read["index"] is NSNull)
            #expect(try await cluster.output(of: "txn put a 1 put a 2", code: 4) == "")
            try await cluster.output(of: "txn put a", code: 64)
        }

        @Test("With --each-line, each line is a transaction, and the first that fails stops the command")
        func eachLine() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let lines = "put a 1\n\n# comment\nput a 2\nif missing a then put a 3\nput a 4\n"
            let stopped = try await cluster.raftctl(["txn", "--each-line"], input: lines)
            #expect(stopped.output == "succeeded at revision 2\nsucceeded at revision 3\nfailed at revision 3\n")
            #expect(stopped.error.contains("line 5: a condition does not hold"))
            #expect(stopped.code == 4)
            let read = try await cluster.output(of: "txn --each-line", input: "get a")
            #expect(read == "succeeded at revision 3\na\t2\n")
        }

        @Test("The keys of a lease go with it, and a full store refuses puts", .slow)
        func leases() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            try await cluster.output(of: "put brief 1 --ttl 2s")
            let lease = try #require(try await cluster.json(of: "put a 1 --ttl 1h")["lease"] as? String)
            try await cluster.output(of: "put b 1 --lease \(lease)")
            #expect(try await cluster.output(of: "lease keep-alive \(lease) --once") == "1h\n")
            #expect(try await cluster.output(of: "lease show \(lease)").hasSuffix("\nkeys   2\na\nb\n"))
            let left = try #require(try await cluster.json(of: "lease show \(lease)")["leftMs"] as? Int)
            #expect((1...3_600_000).contains(left))
            try await cluster.output(of: "lease revoke \(lease)")
            for line in ["lease revoke", "lease show", "lease keep-alive", "put a 1 --lease"] {
                try await cluster.output(of: "\(line) \(lease)", code: 2)
            }
            try await waitUntil("the brief key has gone") { try await cluster.output(of: "list") == "" }
            #expect(try await cluster.output(of: "lease list") == "")

            #expect(
                try await cluster.output(of: "store limits --size 1KiB --history-age none")
                    == "size          1KiB\nhistory-age   none\nhistory-size  256MiB\n"
                    + "request-size  1536KiB\noperations    128\n")
            try await cluster.output(of: "store compact")
            try await cluster.output(of: "put large -", input: String(repeating: "x", count: 2000))
            try await cluster.output(of: "put small 1", code: 4)
            let status = try await cluster.json(of: "store status")
            #expect(status["full"] as? Bool == true && status["keys"] as? Int == 1)
            let metrics = try await cluster.output(of: "metrics")
            #expect(metrics.contains("\nkeyvalue_keys 1\n") && metrics.contains("\nkeyvalue_size_limit_bytes 1024\n"))
        }

        @Test("The examples of the guides work", .slow)
        func guide() async throws {
            let cluster = try await ProcessCluster.started(size: 1)
            let pages = [
                "Plugins/KeyValue/Documentation.docc/UsingTheStore.md",
                "Plugins/KeyValue/Documentation.docc/LocksAndElections.md", "Documentation.docc/ManagingTheStore.md",
            ]
            let guide = pages.map { contents(of: packageDirectory + "/" + $0) }.joined()
            let blocks = guide.components(separatedBy: "```sh\n").dropFirst().map {
                $0.components(separatedBy: "```")[0]
            }
            let script = try ChildProcess(
                ["sh", "-ec", #"raftctl() { "$0" "$@"; }"# + "\n" + blocks.joined(), programPath("raftctl")],
                environment: ["RAFTCTL_ENDPOINTS": cluster.clientAddress(1)], output: cluster.path("output"),
                errors: cluster.path("errors"))
            #expect(try await script.waitForExit() == 0, "\(contents(of: cluster.path("errors")))")
            let output = contents(of: cluster.path("output"))
            #expect(output.contains("bluered{") && output.contains("\nI am holder "), "\(output)")
            let documented = guide.matches(of: /\| `(keyvalue_\w+)` \| (.*)\. \|/).map { "# HELP \($0.1) \($0.2)" }
            let published = try await cluster.output(of: "metrics").split(separator: "\n")
            #expect(published.filter { $0.hasPrefix("# HELP keyvalue_") }.map(String.init) == documented)
        }
    }
}
