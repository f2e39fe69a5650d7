import FoundationEssentials
import RaftCore
import RaftKeyValue
import RaftTesting
import Testing

/// A cluster whose stale reads reach a member that is behind, except the first page of a range.
private struct LaggingCluster: Replicated {
    typealias Machine = KeyValueMachine
    let present: TestCluster<KeyValueMachine>
    let behind = TestCluster(KeyValueMachine())

    func query(_ query: KeyValueQuery, _ guarantee: ReadGuarantee) async throws(RaftError) -> KeyValueAnswer {
        guard guarantee == .stale, case .range(let request) = query, request.revision > 0 else {
            return try await present.query(query)
        }
        return try await behind.query(query)
    }

    func propose(_ command: KeyValueCommand) async throws(RaftError) -> KeyValueOutput {
        try await present.propose(command)
    }

    func propose(_ command: KeyValueCommand, idempotencyKey: String?) async throws(RaftError) -> KeyValueOutput {
        try await present.propose(command, idempotencyKey: idempotencyKey)
    }

    func propose(batch commands: [KeyValueCommand]) async throws(RaftError) -> [Result<KeyValueOutput, RaftError>] {
        try await present.propose(batch: commands)
    }

    func stream(_ query: KeyValueQuery, _ guarantee: ReadGuarantee) -> RaftStream<KeyValueAnswer> {
        present.stream(query, guarantee)
    }

    func logTime() -> Duration { present.logTime() }
}

@Suite("The Swift interface of the store", .timeLimit(.minutes(1)))
struct KeyValueStoreTests {
    let cluster = TestCluster(KeyValueMachine())
    var store: KeyValueStore { KeyValueStore(cluster) }

    private func refusal(of call: () async throws -> Void) async -> KeyValueError? {
        await #expect(throws: KeyValueError.self) { try await call() }
    }

    /// Puts five keys, of which two fit into a page.
    private func putLargeValues() async throws {
        let value = [UInt8](repeating: 7, count: KeyValueLimits.pageBytes * 2 / 5)
        for key in ["a", "b", "c", "d", "e"] { try await store.put("big/" + key, value) }
    }

    @Test("The holder of a lease from a former cluster cannot renew one of the next")
    func leaseOfFormerCluster() async throws {
        let former = try await KeyValueStore(TestCluster(KeyValueMachine())).grantLease(timeToLive: .seconds(30))
        _ = try await store.grantLease(timeToLive: .seconds(30))
        #expect(await refusal { try await store.keepAlive(former) }?.code == .leaseNotFound)
    }

    @Test("Text, bytes and Data are the same keys and values")
    func bytes() async throws {
        #expect(try await store.put("é", Data([1, 2])) == 2)
        #expect(try await store.get([0xC3, 0xA9])?.value == [1, 2])
        #expect(try await store.get("xé".dropFirst())?.keyText == "é")
        #expect(try await store.get("e") == nil)
    }

    @Test("Gets, counts and deletes take keys and prefixes, and reads can go back in time")
    func keysAndPrefixes() async throws {
        for key in ["a", "a/1", "a/2", "a0"] { try await store.put(key, key) }
        #expect(try await store.delete("a"))
        #expect(try await !store.delete("a"))
        #expect(try await store.delete(prefix: "a/") == 2)
        #expect(try await store.get(prefix: "").items.map(\.text) == ["a0"])
        #expect(try await store.get(prefix: "a/", at: 5).items.map(\.text) == ["a/1", "a/2"])
        #expect(try await store.get("a", at: 5)?.text == "a")
        #expect(try await [store.count(prefix: "a"), store.count(prefix: "a", at: 4)] == [1, 3])
    }

    @Test("Pages show one revision while keys change")
    func pages() async throws {
        try await putLargeValues()
        var pages: [[String]] = []
        for try await page in store.pages(prefix: "big/") {
            #expect(page.revision == 6 && page.count == 5)
            pages.append(page.items.map(\.keyText))
            try await store.transaction(then: [.delete("big/e"), .put("big/f", "new")])
        }
        #expect(pages == [["big/a", "big/b"], ["big/c", "big/d"], ["big/e"]])
    }

    @Test(
        "A range gathers its pages in any order, up to its limit",
        arguments: [RangeRequest.SortTarget.key, .modRevision])
    func range(target: RangeRequest.SortTarget) async throws {
        try await putLargeValues()
        let result = try await store.range(RangeRequest(.all, limit: 4, sortTarget: target, isDescending: true))
        #expect(result.items.map(\.keyText) == ["big/e", "big/d", "big/c", "big/b"])
        #expect(result.more && result.count == 5)
        #expect(try await !store.get(prefix: "big/").more)
    }

    @Test("Pages end with an error when their revision is compacted")
    func compactedPages() async throws {
        try await putLargeValues()
        let error = await refusal {
            for try await _ in store.pages(prefix: "big/") { try await store.compact(to: store.put("other", "")) }
        }
        #expect(error?.code == .compacted && error?.revision == 7)
    }

    @Test("Stale pages go on if a later page reaches a member that is behind")
    func stalePages() async throws {
        try await putLargeValues()
        let stale = KeyValueStore(LaggingCluster(present: cluster)).reading(.stale)
        #expect(try await stale.get(prefix: "big/").items.count == 5)
        #expect(await refusal { _ = try await stale.get("big/a", at: 6) }?.code == .futureRevision)
    }

    @Test("A transaction takes the branch that its conditions choose")
    func transactions() async throws {
        try await store.put("a", "1")
        let item = try #require(try await store.get("a"))
        let holding: [KeyValueComparison] = [.exists("a"), .missing("b"), .value(of: "a", is: "1"), .unchanged(item)]
        let result = try await store.transaction(
            if: holding, then: [.delete(prefix: "a"), .put("b", "2"), .transaction(.init(then: [.get(prefix: "")]))])
        #expect(result.succeeded && result.revision == 3 && result.items.map(\.text) == ["2"])
        for condition in holding {
            let result = try await store.transaction(if: [condition], then: [.put("c", "")], else: [.get("b")])
            #expect(!result.succeeded && result.items.map(\.text) == ["2"])
        }
    }

    @Test("A transaction that only reads writes nothing to the log")
    func readOnlyTransaction() async throws {
        let outputs = cluster.outputs
        #expect(try await store.transaction(if: [.missing("a")], then: [.get("a")]).succeeded)
        try await store.put("a", "1")
        guard case .output(.put, _) = await outputs.first(where: { _ in true }) else {
            Issue.record("the first command is not the put")
            return
        }
    }

    private struct Order: Codable, Equatable {
        var path = "a/b"
        var due = Date(timeIntervalSince1970: 86400.25)
        var count = 2
    }

    @Test("Codable values are JSON that other languages read, and the reverse")
    func json() async throws {
        try await store.put("order", json: Order())
        #expect(try await store.get("order")?.text == #"{"count":2,"due":"1970-01-02T00:00:00.250Z","path":"a/b"}"#)
        #expect(try await store.get("order", as: Order.self) == Order())
        #expect(try await store.get("none", as: Order.self) == nil)
        try await store.put("order", #"{"path": "", "count": 1, "due": "1970-01-01T02:00:00+01:00"}"#)
        #expect(try await store.get("order", as: Order.self)?.due == Date(timeIntervalSince1970: 3600))
    }

    @Test("A value that cannot be decoded gives an error with the key and the field")
    func notDecodable() async throws {
        try await store.put("order", #"{"path": ""}"#)
        let error = await refusal { _ = try await store.get("order", as: Order.self) }
        #expect(error?.code == .notDecodable)
        #expect(error?.description == #"the value of "order" is not the JSON of Order: 'due' is missing"#)
    }

    @Test("A lease tells its time left, is renewed, and takes its keys with it")
    func leases() async throws {
        let lease = try await store.grantLease(timeToLive: .seconds(10))
        let other = try await store.grantLease(timeToLive: .seconds(60))
        try await store.put("a", "", lease: lease)
        try await store.put("b", json: 1, lease: other)
        cluster.advance(by: .seconds(4))
        #expect(try await store.timeLeft(of: lease) == .seconds(6))
        #expect(try await store.keepAlive(lease) == .seconds(10))
        cluster.advance(by: .seconds(9))
        #expect(try await store.lease(lease, withKeys: true)?.keys == [Array("a".utf8)])
        #expect(try await store.leases() == [lease, other].sorted())
        cluster.advance(by: .seconds(2))
        #expect(try await store.timeLeft(of: lease) == nil)
        #expect(await refusal { try await store.keepAlive(lease) }?.code == .leaseNotFound)
        try await store.revoke(other)
        #expect(try await store.count(prefix: "") == 0)
    }

    @Test("A watch gives events one by one or in whole revisions, and each loop begins anew")
    func watch() async throws {
        try await store.transaction(then: [.put("a/1", "x"), .put("b", "x"), .put("a/2", "x")])
        let watch = store.watch(prefix: "a/", from: 2)
        var events = watch.makeAsyncIterator()
        #expect(try await [events.next(), events.next()].map(\.?.item.keyText) == ["a/1", "a/2"])
        #expect(try await watch.updates.first { !$0.events.isEmpty }?.events.count == 2)
        try await store.delete("a/2")
        #expect(try await events.next()?.kind == .delete)
        #expect(try await store.watch("a/2", from: 3).first { _ in true }?.revision == 3)
    }

    @Test(
        "A revision that the node sends in parts is one update, also if its last part has no event",
        arguments: [5, 6] as [UInt8])
    func largeRevision(watched: UInt8) async throws {
        // A part ends after five of these values.
        for key in 1...6 as ClosedRange<UInt8> { try await store.put([key], [UInt8](repeating: 1, count: 1_000_000)) }
        let revision = try await store.delete(DeleteRequest(.all)).revision
        let request = WatchRequest(.range(from: [1], to: [watched + 1]), from: revision, withPrevious: true)
        let update = try await store.watch(request).updates.first { !$0.events.isEmpty }
        guard case .events(let events, let through)? = update else {
            Issue.record("the watch has ended")
            return
        }
        #expect(events.map(\.item.key) == (1...watched).map { [$0] })
        #expect(through == revision)
    }

    @Test("A watch from a compacted revision throws the compacted revision")
    func compactedWatch() async throws {
        try await store.put("a", "1")
        try await store.compact(to: store.put("a", "2"))
        let error = await refusal { for try await _ in store.watch("a", from: 2) { return } }
        #expect(error?.code == .compacted && error?.revision == 3)
    }

    @Test("A refusal is a KeyValueError, and a failure of the cluster is a RaftError with its outcome")
    func errors() async throws {
        #expect(await refusal { try await store.put("", "") }?.code == .emptyKey)
        cluster.failure = RaftError(.unknown, "the leader was lost")
        #expect(await #expect(throws: RaftError.self) { try await store.put("a", "") }?.outcome == .unknown)
    }
}
