import Logging
import RaftCore
import RaftKeyValue
import RaftTesting
import ServiceLifecycle
import TestHelpers
import Testing

/// Every Swift example of the guide "Using the key-value store" stands in this file, and runs.
@Suite("The guide to the key-value store", .timeLimit(.minutes(1)))
struct KeyValueGuideTests {
    let cluster = TestCluster(KeyValueMachine())
    var store: KeyValueStore { KeyValueStore(cluster, clock: cluster.clock) }
    /// The calls of the functions that the examples leave to the reader.
    private let calls = Notes<String>()

    private func tell(_ text: String) { calls.add(text) }
    private func hears(_ text: String) async -> Bool { await eventually { calls.all.last == text } }

    private func serve() async throws { tell(try await store.get("servers/web-1")?.text ?? "missing") }
    private func show(_ kind: KeyValueEvent.Kind, _ key: String) { tell("\(kind) \(key)") }
    private func publish(_ servers: [[UInt8]: String]) { tell("servers \(servers.values.sorted().joined())") }
    private func upload(fencedBy token: Revision) async throws { tell("token \(token)") }
    private func connect(to address: String?) { tell(address ?? "no leader") }

    @Test("Keys, revisions and compaction")
    func keys() async throws {
        try await store.put("app/colour", "red")
        let colour = try await store.get("app/colour")?.text  // "red"
        try await store.delete("app/colour")
        try await store.delete(prefix: "app/")
        #expect(colour == "red")

        let before = try await store.put("mode", "day")
        try await store.put("mode", "night")
        let now = try await store.get("mode")  // version 2, createRevision == before
        let then = try await store.get("mode", at: before)  // "day"
        #expect(now?.version == 2 && now?.createRevision == before && then?.text == "day")

        let status = try await store.status()
        var limits = status.limits
        limits.historyAge = .seconds(600)
        try await store.setLimits(limits)
        try await store.compact(to: status.revision)
        #expect(cluster.machine.status.limits == limits && cluster.machine.compactedRevision == before + 1)
    }

    @Test("Ranges and pages")
    func ranges() async throws {
        for name in ["bob", "ada"] { try await store.put("users/" + name, name) }
        let users = try await store.get(prefix: "users/").items
        let count = try await store.count(prefix: "users/")
        let lastChanged = try await store.range(
            RangeRequest(.prefix("users/".keyValueBytes), limit: 1, sortTarget: .modRevision, isDescending: true))
        #expect(users.map(\.text) == ["ada", "bob"] && count == 2 && lastChanged.items.map(\.text) == ["ada"])

        var bytes = 0
        for try await page in store.pages(prefix: "users/") {
            for item in page.items { bytes += item.value.count }
        }
        #expect(bytes == 6)
    }

    @Test("JSON and transactions")
    func transactions() async throws {
        struct Account: Codable { var balance: Int }

        try await store.put("accounts/ada", json: Account(balance: 100))
        let account = try await store.get("accounts/ada", as: Account.self)
        #expect(account?.balance == 100)

        let result = try await store.transaction(
            if: [.missing("owner")],
            then: [.put("owner", "ada"), .delete(prefix: "offers/")],
            else: [.get("owner")])
        let owner = result.succeeded ? "ada" : result.items.first?.text
        #expect(owner == "ada")

        func move(_ amount: Int, from payer: KeyValueItem, to payee: KeyValueItem) async throws -> Bool {
            var source = try payer.decode(Account.self)
            var target = try payee.decode(Account.self)
            source.balance -= amount
            target.balance += amount
            return try await store.transaction(
                if: [.unchanged(payer), .unchanged(payee)],
                then: [.put(payer.key, json: source), .put(payee.key, json: target)]
            ).succeeded
        }
        try await store.put("accounts/bob", json: Account(balance: 0))
        let items = try await store.get(prefix: "accounts/").items
        #expect(try await move(30, from: items[0], to: items[1]))
        #expect(try await !move(30, from: items[0], to: items[1]))
        #expect(try await store.get("accounts/bob", as: Account.self)?.balance == 30)
    }

    @Test("Leases")
    func leases() async throws {
        let lease = try await store.grantLease(timeToLive: .seconds(30))
        try await store.put("sessions/ada", "cart 7", lease: lease)
        try await store.keepAlive(lease)
        let left = try await store.timeLeft(of: lease)
        try await store.revoke(lease)
        #expect(left == .seconds(30))

        try await store.withLease(timeToLive: .seconds(10)) { lease in
            try await store.put("servers/web-1", "10.0.0.7:8080", lease: lease)
            try await serve()
        }
        #expect(await hears("10.0.0.7:8080"))
        #expect(cluster.machine.count == 0)
    }

    @Test("A watch")
    func watch() async throws {
        let watcher = Task {
            for try await event in store.watch(prefix: "servers/") {
                show(event.kind, event.item.keyText)
            }
        }
        defer { watcher.cancel() }
        let hasSeenPut = try await eventually {
            try await store.put("servers/1", "a")
            return calls.all.last == "put servers/1"
        }
        #expect(hasSeenPut)
    }

    @Test("A copy of some keys")
    func copy() async throws {
        try await store.put("servers/1", "a")
        let watcher = Task<Void, any Error> {
            while true {
                do {
                    let start = try await store.get(prefix: "servers/")
                    var servers = Dictionary(uniqueKeysWithValues: start.items.map { ($0.key, $0.text) })
                    for try await update in store.watch(prefix: "servers/", from: start.revision + 1).updates {
                        for event in update.events {
                            servers[event.item.key] = event.kind == .put ? event.item.text : nil
                        }
                        publish(servers)
                    }
                } catch KeyValueError.Code.compacted {
                    continue
                }
            }
        }
        defer { watcher.cancel() }
        #expect(await hears("servers a"))
        try await store.transaction(then: [.delete("servers/1"), .put("servers/2", "b")])
        #expect(await hears("servers b"))
        #expect(calls.all == ["servers a", "servers b"])
    }

    @Test("Locks")
    func locks() async throws {
        try await store.withLock("reports", timeToLive: .seconds(10)) { lock in
            try await upload(fencedBy: lock.token)
        }
        #expect(await hears("token 2"))

        try await store.put("reports/1", "")
        do {
            try await store.withLock("reports", timeout: .zero) { lock in try await upload(fencedBy: lock.token) }
        } catch KeyValueError.Code.lockBusy {
            tell("another instance makes the report")
        }
        #expect(await hears("another instance makes the report"))

        let result = try await store.withLock("plans") { lock in
            try await store.transaction(if: [lock.isCurrent], then: [.put("plan", "A")])
        }
        #expect(result.succeeded)
    }

    private struct Idle: Service {
        func run() async throws { try await gracefulShutdown() }
    }

    @Test("One instance of a service")
    func service() async throws {
        let reports = Idle()
        let application = Idle()
        let services: [any Service] = [store.whileLocked("reports", run: reports), application]
        let group = ServiceGroup(services: services, logger: Logger(label: "test"))
        async let running: Void = group.run()
        #expect(await eventually { cluster.machine.count == 1 })
        await group.triggerGracefulShutdown()
        try await running
    }

    @Test("Elections")
    func elections() async throws {
        let election = store.election("scheduler")
        try await election.campaign("10.0.0.7:8080") { leadership in
            try await leadership.proclaim("10.0.0.7:9090")
            try await store.transaction(if: [leadership.isCurrent], then: [.put("plan", "A")])
        }
        #expect(try await store.get("plan")?.text == "A")

        let observer = Task {
            let address = try await election.leader()?.text
            for try await leader in election.observe() {
                connect(to: leader?.text)  // nil while there is no leader
            }
            return address
        }
        defer { observer.cancel() }
        #expect(await hears("no leader"))
        try await election.campaign("here") { _ in #expect(await hears("here")) }
    }

    @Test("A test in simulated time")
    func simulatedTime() async throws {
        let cluster = TestCluster(KeyValueMachine())
        let store = KeyValueStore(cluster, clock: cluster.clock)
        try await store.put("code", "1234", lease: store.grantLease(timeToLive: .seconds(60)))
        cluster.advance(by: .seconds(61))
        #expect(try await store.get("code") == nil)
    }
}
