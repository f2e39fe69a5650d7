import ArgumentParser
import Dispatch
import FoundationEssentials
import RaftClient
import Synchronization
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftCore
@testable import RaftService
@testable import RaftSupervisor
@testable import raftctl

/// A state machine with the usual mistake: it stores the time of its own host.
private struct ClockReader: StateMachine, Codable {
    private var times: [ContinuousClock.Instant] = []

    mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
        times.append(.now)
        return command
    }
}

/// A state machine in memory that adds numbers. One that starts with another total differs from the others.
private struct Total: StateMachine, Codable {
    var total = 0

    mutating func apply(_ amount: Int, at entry: EntryPosition) -> Int {
        total += amount
        return total
    }
}

/// A state machine that refuses negative numbers. A strict one also refuses zero, which would change nothing.
///
/// Its digest is not declared reproducible. If it has a gate, its digests wait until that is open.
private struct Guarded: StateMachine, SnapshotView {
    var isStrict = false
    var total = 0
    var gate: Gated.Gate?

    mutating func apply(_ amount: Int, at entry: EntryPosition) throws {
        guard amount >= (isStrict ? 1 : 0) else { throw CommandRefused("too small") }
        total += amount
    }

    func snapshot() -> (any SnapshotView)? { self }
    func write(to sink: SnapshotSink) throws { try sink.write(UInt64(total)) }
    mutating func restore(from source: SnapshotSource) throws { total = Int(try source.read(UInt64.self)) }

    func writeForDigest(to sink: SnapshotSink) throws {
        gate?.pass()
        try write(to: sink)
    }
}

/// A state machine without a state. If it has a gate, its digests wait until that is open.
private struct Gated: StateMachine, SnapshotView {
    final class Gate: Sendable {
        let isReached = Atomic(false)
        let turnstile = DispatchSemaphore(value: 0)
        let failsSnapshots = Atomic(false)

        func pass() {
            isReached.store(true, ordering: .relaxed)
            turnstile.wait()
            turnstile.signal()
        }
    }

    let gate: Gate?

    func apply(_ command: Int, at entry: EntryPosition) -> Int { command }
    func snapshot() -> (any SnapshotView)? { self }

    func write(to sink: SnapshotSink) throws {
        if let gate, gate.failsSnapshots.load(ordering: .relaxed) { throw StorageError(.misuse, "too deep") }
        try sink.write([1])
    }

    func writeForDigest(to sink: SnapshotSink) throws {
        gate?.pass()
        try write(to: sink)
    }
}

/// Three embedded nodes, of which node 1 leads at first. Clients use only the address of node 2.
private final class Trio<Machine: StateMachine> {
    private let directory: TemporaryDirectory
    private(set) var nodes: [NodeID: Raft<Machine>] = [:]
    private(set) var events: [NodeID: MemorySink] = [:]
    let client: RaftClient

    private let scrubInterval: Duration

    init(scrubInterval: Duration = .zero, _ machine: (NodeID) -> Machine) async throws {
        self.scrubInterval = scrubInterval
        directory = try TemporaryDirectory()
        client = RaftClient(endpoints: [try RaftAddress(directory.socket("admin"))], timeout: .seconds(30))
        for id: NodeID in [1, 2, 3] { try await start(id, machine(id)) }
        for node in nodes.values { try await node.wait(for: .voters([1, 2, 3])) }
        if try await self[1].waitForLeader() != 1 { _ = try await client.transferLeadership(to: 1) }
    }

    var endpoint: String { directory.socket("admin") }

    subscript(id: NodeID) -> Raft<Machine> {
        guard let node = nodes[id] else { preconditionFailure("node \(id) was never started") }
        return node
    }

    func storage(of id: NodeID) -> StorageProvider { .lmdb(at: "\(directory.path)/\(id)") }

    /// - Parameter executable: The checksum of a release, if that is another than in the node's last process.
    func start(_ id: NodeID, _ machine: Machine, executable: UInt32? = nil) async throws {
        var options = RaftOptions()
        // Long enough for a busy host, and short enough to form a cluster quickly.
        options.electionTimeout = .milliseconds(400) ... .milliseconds(600)
        options.logPinned = 0
        options.scrubInterval = scrubInterval
        options.bootstrapDelay = .zero
        let sink = MemorySink()
        events[id] = sink
        nodes[id] = try await Raft.start(
            machine, as: id, storage: storage(of: id),
            transport: .unix(listeningOn: directory.socket("\(id)")), options: options,
            tracer: RaftTracer(sink: sink, level: .info))
        self[id].identify(executable: executable ?? 1, hasChanged: executable != nil)
        let members = Dictionary(uniqueKeysWithValues: [1, 2, 3].map { (NodeID($0), directory.socket("\($0)")) })
        _ = Running(RaftService(self[id], bootstrap: members, admin: id == 2 ? endpoint : nil))
    }

    /// Runs a command of raftctl.
    func run(_ arguments: [String]) async throws {
        let parsed = try Raftctl.parseAsRoot(arguments + ["--endpoint", endpoint, "--timeout", "30s"])
        var command = try #require(parsed as? any AsyncParsableCommand)
        try await command.run()
    }

    /// Waits until each node knows that the verdicts on these nodes have reached a phase.
    func wait(for phase: StateAudit.Verdict.Phase, of ids: NodeID...) async throws {
        let condition = RaftCondition("the phase \(phase)") { status in
            status.isMembershipCommitted && ids.allSatisfy { status.membership.audit[$0]?.phase == phase }
        }
        for node in nodes.values { try await node.wait(for: condition) }
    }

    /// Returns the number of wrong states that a node has set aside.
    func statesSetAside(by id: NodeID, suffix: String = "") throws -> Int {
        try FileManager.default.contentsOfDirectory(atPath: "\(directory.path)/\(id)").count {
            $0.hasPrefix("diverged-") && $0.hasSuffix(suffix)
        }
    }

    /// Returns the nodes whose metric shows a difference.
    func alarms() async -> [NodeID] {
        var found: [NodeID] = []
        for id: NodeID in [1, 2, 3] where await self[id].metrics().stateDiverged { found.append(id) }
        return found
    }

    /// Returns the problems that `raftctl status` shows for states that diverge.
    func problems() async throws -> [Diagnosis.Problem] {
        Diagnosis(try await client.clusterView()).problems.filter {
            [.refusalsDiverged, .stateDiverged, .stateRepaired].contains($0.kind)
        }
    }

    func stop() async {
        await client.close()
        for node in nodes.values { await node.shutdown() }
    }
}

@Suite("Comparing the states of members", .timeLimit(.minutes(1)))
struct VerifyTests {
    @Test("Embedded nodes scrub by themselves, and a state that has diverged is repaired (C19, H4)", .slow)
    func scrub() async throws {
        let trio = try await Trio(scrubInterval: .seconds(1)) { Total(total: $0 == 3 ? 1 : 0) }
        try await trio.wait(for: .released, of: 3)
        #expect(try await trio[3].read { $0.total } == 0)
        await trio.stop()
    }

    @Test("Different digests that are not reproducible are a warning with a name, and no verdict (C16)", .slow)
    func irreproducible() async throws {
        let trio = try await Trio { Guarded(total: $0 == 3 ? 1 : 0) }
        let client = trio.client
        let comparison = try await client.verify()
        #expect(comparison.missing == [1, 2, 3])
        let warns = try await eventually {
            Diagnosis(try await client.clusterView()).problems.contains {
                $0.severity == .warning && $0.message.contains("the state machine Guarded differ")
            }
        }
        #expect(warns)
        #expect(try await trio.problems().isEmpty)
        await trio.stop()
    }

    @Test("An operator's comparison uses the retest that the leader has begun (C16)", .slow)
    func sharedRetest() async throws {
        let trio = try await Trio { Total(total: $0 == 3 ? 1 : 0) }
        let comparison = try await trio.client.verify()
        #expect(comparison.diverged == [3])
        let retests = trio[1].digests.filter { $0.isRetest == true && $0.index <= comparison.index }
        #expect(retests.count == 1)
        await trio.stop()
    }

    @Test("A failed snapshot degrades the status until another one succeeds (S9)", .slow)
    func failedSnapshot() async throws {
        let gate = Gated.Gate()
        let trio = try await Trio { Gated(gate: $0 == 3 ? gate : nil) }
        let (client, node) = (trio.client, trio[3])
        _ = try await node.propose(1)
        for fails in [true, false] {
            gate.failsSnapshots.store(fails, ordering: .relaxed)
            let snapshot = try? await node.snapshot()
            #expect((snapshot == nil) == fails)
            let isShown = try await eventually {
                let warnings = Diagnosis(try await client.clusterView()).problems.filter { $0.severity == .warning }
                return warnings.contains { $0.message.hasPrefix("node 3: the last snapshot has failed") } == fails
            }
            #expect(isShown)
        }
        await trio.stop()
    }

    @Test("A comparison that a later one has replaced at a member is retried (C16)")
    func replacedComparison() async throws {
        let gate = Gated.Gate()
        let trio = try await Trio { Gated(gate: $0 == 3 ? gate : nil) }
        let (client, slow) = (trio.client, trio[3])
        let first = try await trio[1].requestDigests()
        #expect(await eventually { gate.isReached.load(ordering: .relaxed) })
        async let comparison = client.verify()
        #expect(await eventually { slow.digests.contains { $0.index > first } })
        _ = try await trio[1].requestDigests()
        #expect(await eventually { slow.digests.contains { $0.digest == .replaced } })
        gate.turnstile.signal()
        let isVerified = try await comparison.isVerified
        #expect(isVerified)
        await trio.stop()
    }

    @Test("A bad release never serves, its rollback is repaired, and a correct one is rolled out (H7)", .slow)
    func rollout() async throws {
        let trio = try await Trio { _ in Total() }
        let serves = RaftCondition("the node serves") { $0.executable != nil && $0.standing.serves }
        func upgrade(_ id: NodeID, to executable: UInt32, _ machine: Total = Total()) async throws {
            await trio[id].shutdown()
            try await trio.start(id, machine, executable: executable)
        }
        _ = try await trio[1].propose(600)
        try await upgrade(3, to: 2, Total(total: -6))
        try await trio.wait(for: .held, of: 3)
        #expect(await trio[3].status().probationFrom != nil)
        #expect(try await trio.problems().first?.advice.contains("roll this node back") == true)

        // The wrong state outlives the rollback.
        _ = try await trio[3].compact()
        try await upgrade(3, to: 1)
        try await trio[3].wait(for: serves)
        #expect(try await trio[3].read { $0.total } == 600)
        #expect(try await trio.problems().isEmpty)

        for id: NodeID in [3, 2, 1] {
            try await upgrade(id, to: 3)
            try await trio[id].wait(for: serves)
        }
        try await trio[1].wait(for: RaftCondition("the release") { $0.membership.audit.establishedRelease == 3 })
        #expect(await trio.alarms().isEmpty)
        await trio.stop()
    }

    @Test("A quarantined member closes its streams, publishes no outputs, and is recovered only as corrupt (H4)")
    func quarantine() async throws {
        let trio = try await Trio { _ in Tape() }
        let (leader, node) = (trio[1], trio[3])
        _ = try await node.propose("before")
        var stream = node.stream(0).makeAsyncIterator()
        #expect(try await stream.next() == "before")
        let outputs = node.outputs
        while await !node.status().isQuarantined {
            let previous = await leader.status().membership.audit
            var audit = previous
            audit.record(.init(on: 3, foundAt: 1))
            leader.proposeAudit(audit, replacing: previous)
        }
        _ = try await leader.propose("after")
        try await node.wait(for: .applied(leader.status().commitIndex))
        #expect(await #expect(throws: RaftError.self) { try await stream.next() }?.code == .halted)
        #expect(await #expect(throws: RaftError.self) { for try await _ in node.stream(0) { return } }?.code == .halted)
        let cluster = await node.status().cluster.map { "\($0)" }
        await trio.stop()
        for await event in outputs { #expect(event == .gap) }

        var recovery = RaftRecovery(Tape(), as: 3, storage: trio.storage(of: 3))
        let error = #expect(throws: StorageError.self) { try recovery.recover(confirming: cluster) }
        #expect(error?.message.contains("is quarantined") == true)
        recovery.acceptedRisks = [.corruption]
        try recovery.recover(confirming: cluster)
        withExtendedLifetime(trio) {}
    }

    @Test("A state cannot be kept if it has halted, or a snapshot has replaced it (H4)")
    func rejectedChoice() async throws {
        let trio = try await Trio { _ in Total() }
        var own = MemberReport(await trio[1].status(), state: .ready)
        own.status.role = .leader
        own.status.membership.audit.isUndecided = true
        own.status.membership.audit.decidedAt = 5
        let cases: [(String, (inout RaftStatus) -> Void)] = [
            ("has halted for its repair", { $0.halt = RaftStatus.Halt(index: 6, reason: "", cause: .divergence) }),
            ("is offline, halted", { $0.halt = RaftStatus.Halt(index: 6, reason: "") }),
            ("a snapshot has replaced", { $0.copiedAt = 6 }),
        ]
        for (reason, change) in cases {
            var chosen = MemberReport(await trio[3].status(), state: .ready)
            change(&chosen.status)
            let view = ClusterView(own: own, others: [chosen])
            let error = #expect(throws: RaftError.self) {
                var keeping = StateKeeping(node: 3)
                return try keeping.plan(on: view, at: .init(monotonic: .zero, timeOfDay: 0))
            }
            #expect(error?.message.contains(reason) == true)
        }
        await trio.stop()
    }

    @Test("Without a majority, a voter that has fallen behind keeps its state until the quorum needs it (H4)", .slow)
    func onlyRightState() async throws {
        let trio = try await Trio { Total(total: Int($0.rawValue)) }
        _ = try await trio.client.verify()
        while try trio.statesSetAside(by: 3, suffix: "-undecided.backup") == 0 {
            _ = try await trio.client.clusterView()
        }
        await trio[3].shutdown()
        _ = try await trio[1].propose(10)
        let missed = await trio[1].status().commitIndex
        for node in [trio[1], trio[2]] { try #require(try await eventually { try await node.compact() >= missed }) }
        try await trio.start(3, Total(total: 3))
        try await trio[3].wait(for: RaftCondition("a leader's report") { !$0.assessment.standings.isEmpty })
        for _ in 0..<20 { _ = try await trio[1].propose(10) }
        #expect(await trio[3].status().copiedAt == nil)
        await trio[2].shutdown()
        try await trio[3].wait(for: .applied(missed))
        await trio.stop()
    }

    @Test("No state is deleted that was set aside while none had a majority (H4)")
    func pruning() {
        let names = ["9", "10-undecided", "11", "100"].map { "diverged-\($0).backup" }
        #expect(DivergedStates.obsoleteFiles(among: names) == ["diverged-11.backup"])
    }

    @Test("A member knows the times of a comparison, and of another member's snapshot and complete backup", .slow)
    func maintenance() async throws {
        let trio = try await Trio { _ in Total() }
        let client = trio.client
        @Sendable func times() async -> MaintenanceTimes? { try? await client.clusterView().own.maintenance }
        #expect(await times() == MaintenanceTimes())
        _ = try await client.verify()
        #expect(await eventually { await times()?.verify != nil })
        let backup = try await trio[3].backup(.stale)
        #expect(await eventually { await times()?.snapshot != nil })
        #expect(await times()?.backup == nil)
        try await backup.write { _ in }
        #expect(await eventually { await times()?.backup != nil })
        try await client.backup(.stale).write { _ in }
        #expect(trio[2].completedBackups == 1)
        await trio.stop()
    }

    @Test("One changed value in one database is repaired once, and then stays in quarantine (C16, H4)", .slow)
    func changedValue() async throws {
        let disk = ListDisk()
        let trio = try await Trio { StoredList($0 == 3 ? disk : ListDisk()) }
        for number in 1...3 { _ = try await trio[1].propose(number) }
        try await trio.run(["verify"])

        await #expect(throws: Failure.self) { try await trio.run(["verify", "--keep", "1"]) }
        disk.change { $0.committed.numbers[1] = 9 }
        let failure = await #expect(throws: Failure.self) { try await trio.run(["verify", "--output", "json"]) }
        #expect(failure?.status == .statesDiverged && failure?.message.hasSuffix("on node 3") == true)
        try await trio.wait(for: .released, of: 3)
        #expect(trio.events.filter { !$1.events(of: .stateDiverged).isEmpty }.map(\.key) == [3])
        #expect(disk.numbers == [1, 2, 3])
        #expect(try trio.statesSetAside(by: 3) == 1)
        #expect(try await trio.problems().map(\.severity) == [.warning])
        #expect(try await trio.client.clusterView().reports.allSatisfy { $0.architecture != nil })

        disk.change { $0.committed.numbers[1] = 9 }
        let begun = try await trio[3].backup(.stale)
        #expect(try await trio.client.verify().diverged == [3])
        try await trio.wait(for: .held, of: 3)
        await #expect(throws: RaftError.self) { try await begun.write { _ in } }
        await trio[3].shutdown()
        try await trio.start(3, StoredList(disk))
        let node = trio[3]
        #expect(await #expect(throws: RaftError.self) { try await node.read(.stale) { _ in } }?.code == .halted)
        #expect(await #expect(throws: RaftError.self) { try await node.propose(4) }?.code == .halted)
        #expect(await #expect(throws: RaftError.self) { try await node.backup(.stale) }?.code == .halted)
        await #expect(throws: RaftError.self) { try await trio.client.transferLeadership(to: 3) }
        #expect(await trio.alarms() == [3])
        #expect(try await trio.problems().map(\.command) == ["raftctl verify --clear"])

        // The comparison fails unless the repair overtakes it.
        try? await trio.run(["verify", "--clear"])
        try await trio.wait(for: .released, of: 3)
        try await trio.run(["verify", "--clear"])
        #expect(try await trio.problems().isEmpty)
        await trio.stop()
    }

    @Test("A leader with a wrong state in memory hands over, and is repaired for good (H4)", .slow)
    func divergedLeader() async throws {
        let trio = try await Trio { Total(total: $0 == 1 ? 100 : 0) }
        _ = try await trio[1].propose(5)
        let comparison = try await trio.client.verify()
        #expect(comparison.diverged == [1] && comparison.majority == [2, 3])
        try await trio.wait(for: .released, of: 1)
        #expect(try trio.statesSetAside(by: 1) == 1)
        // The state comes from the majority, and not from the log.
        await trio[1].shutdown()
        try await trio.start(1, Total(total: 100))
        #expect(try await trio.client.verify().isVerified)
        await trio.stop()
    }

    @Test(
        "Without a majority an operator chooses a state, and no restart replays the entries before it (C16, H4)", .slow)
    func clock() async throws {
        let trio = try await Trio { _ in ClockReader() }
        #expect(try await trio.client.verify().isVerified)
        _ = try await trio[1].propose(1)
        let comparison = try await trio.client.verify()
        #expect(comparison.groups == [[1], [2], [3]] && comparison.majority == nil && comparison.diverged.isEmpty)
        #expect(comparison.failure?.status == .statesDiverged)
        #expect(comparison.text.contains("group 3") && comparison.text.contains("raftctl verify --keep"))
        while await trio.alarms() != [1, 2, 3] { _ = try await trio.client.clusterView() }
        #expect(try await trio.client.metricsText().contains("\nraft_state_diverged 1"))
        #expect(try await trio.problems().map(\.severity) == [.critical])

        try await trio.run(["verify", "--keep", "3"])
        try await trio.wait(for: .released, of: 1, 2)
        for node in trio.nodes.values { await node.shutdown() }
        for id: NodeID in [1, 2, 3] { try await trio.start(id, ClockReader()) }
        let digests = try await trio.client.verify().members.map(\.digest)
        #expect(digests == Array(repeating: comparison.members[2].digest, count: 3))
        await trio.stop()
    }

    @Test("A command that only one member refuses is a critical problem, until the states are found equal (C7)", .slow)
    func differentRefusals() async throws {
        let gate = Gated.Gate()
        let trio = try await Trio { Guarded(isStrict: $0 == 3, gate: gate) }
        _ = try await trio[1].propose(batch: [1, -1])
        try await trio[1].propose(0)
        let index = await trio[1].status().commitIndex
        while await trio.alarms() != [1, 2, 3] { _ = try await trio.client.clusterView() }
        let leader = trio[1]
        #expect(await eventually { leader.digests.contains { $0.isScrub && $0.index > index } })
        // No member remembers that entry after these.
        _ = try await trio[1].propose(batch: Array(repeating: -1, count: 2 * RefusalHistory.capacity))
        let problems = try await trio.problems()
        #expect(problems.map(\.severity) == [.critical])
        #expect(problems.first?.message.hasPrefix("node 3 has refused the command of entry \(index), and") == true)
        #expect(trio.events.values.allSatisfy { $0.events(of: .stateDiverged).count == 1 })

        gate.turnstile.signal()
        #expect(try await trio.client.verify().isVerified)
        while await !trio.alarms().isEmpty { _ = try await trio.client.clusterView() }
        #expect(try await trio.problems().isEmpty)
        await trio.stop()
    }

    @Test("Refusals that a member has skipped with a snapshot, or has forgotten, are no difference (C7)", .slow)
    func equalRefusals() async throws {
        let trio = try await Trio { _ in Guarded() }
        // Each round stops another node, because one that stops right after its transfer still pins the log (S13).
        for (stopped, other, count) in [(3, 1, 3), (1, 3, RefusalHistory.capacity + 3)] as [(NodeID, NodeID, Int)] {
            await trio[stopped].shutdown()
            _ = try await trio[2].propose(batch: Array(repeating: -1, count: count))
            let skipped = await trio[2].status().commitIndex
            for node in [trio[other], trio[2]] {
                try #require(try await eventually { try await node.compact() >= skipped })
            }
            try await trio.start(stopped, Guarded())
            _ = try await trio[2].propose(batch: [-1, 1, -1])
            let last = await trio[2].status().commitIndex
            while try await trio.client.clusterView().reports.count(where: { $0.status.appliedIndex >= last }) < 3 {}
            #expect(try await trio.problems().isEmpty)
        }
        await trio.stop()
    }

    @Test("No state is to be replaced while members run different releases (C16)", arguments: [1, 2])
    func releases(version: Int) throws {
        let ids: [NodeID] = [1, 2, 3]
        let members = ids.map { Member(id: $0, incarnation: 1) }
        let reports = members.map { member in
            var report = MemberReport(
                RaftStatus(member: member, clusterName: "a", role: .follower, term: 1), state: .ready)
            report.programVersion = member.id == 3 ? 1 : version
            return report
        }
        let comparison = StateComparison(
            index: 7,
            membership: try Membership(members: members.map { .init(member: $0, addresses: []) }, voters: ids),
            digests: [1: .value(hash: 1), 2: .value(hash: 1), 3: .value(hash: 2)], reports: reports)
        #expect(comparison.text.contains("version 1: node 3\nversion 2: nodes 1, 2\n") == (version == 2))
        #expect(comparison.text.contains("shows the repair") == (version == 1))
    }

    @Test("A comparison during a repair does not ask for another choice (H4)")
    func duringRepair() throws {
        let ids: [NodeID] = [1, 2]
        var membership = try Membership(
            members: ids.map { .init(member: Member(id: $0, incarnation: 1), addresses: []) }, voters: ids)
        membership.audit.isUndecided = true
        membership.audit.keep(1, of: membership, at: 5, time: 1)
        let comparison = StateComparison(
            index: 7, membership: membership, digests: [1: .value(hash: 1), 2: .value(hash: 2)])
        #expect(comparison.text.contains("A repair is in progress"))
    }

    @Test("Equal states are found equal while commands arrive (C16)", .slow)
    func load() async throws {
        let trio = try await Trio { _ in StoredList() }
        try await withThrowingDiscardingTaskGroup { group in
            for node in trio.nodes.values {
                group.addTask {
                    do throws(RaftError) {
                        while true { _ = try await node.propose(batch: [1, 2, 3]) }
                    } catch {
                        guard error.code == .cancelled else { throw error }
                    }
                }
            }
            defer { group.cancelAll() }
            var digests: Set<UInt64?> = []
            while digests.count < (isProving ? 100 : 5) {
                let comparison = try await trio.client.verify()
                try #require(comparison.isVerified, "\(comparison.text)")
                digests.insert(comparison.members[0].digest)
            }
        }
        await trio.stop()
    }

    @Test("A member that has halted, is down, or has skipped the entry is not compared (C16)")
    func notCompared() async throws {
        let disk = ListDisk()
        let trio = try await Trio { StoredList($0 == 3 ? disk : ListDisk()) }
        disk.fail(.apply, with: Tally.Broken())
        _ = try await trio[1].propose(1)
        let halted = try await trio.client.verify()
        #expect(halted.groups == [[1, 2]] && halted.missing == [3] && halted.failure?.status == .notCompared)
        #expect(halted.text.contains("not compared: its state machine has halted before entry"))

        await trio[3].shutdown()
        var options = RaftClientOptions()
        options.timeout = .seconds(30)
        options.retries = false
        let impatient = RaftClient(endpoints: [try RaftAddress(trio.endpoint)], options: options)
        let down = try await impatient.verify()
        await impatient.close()
        #expect(down.missing == [3] && down.text.contains("node 2 cannot reach node 3"), "\(down.text)")

        for node in [trio[1], trio[2]] {
            let isCompacted = try await eventually { try await node.compact() >= down.index }
            try #require(isCompacted)
        }
        try await trio.start(3, StoredList())
        try await trio[3].wait(for: .applied(down.index))
        var report = MemberReport(await trio[3].status(), state: .ready)
        report.digests = trio[3].digests
        #expect("\(report.digest(at: down.index))".contains("it has skipped the entry with a snapshot"))
        #expect(await trio.alarms().isEmpty)
        await trio.stop()
    }

    @Test("One function operates a cluster through a node or through a client", .slow, arguments: [false, true])
    func operations(isClient: Bool) async throws {
        let trio = try await Trio { _ in Total() }
        _ = try await trio[1].propose(1)
        let cluster: any ClusterOperations = isClient ? trio.client : trio[1]
        let changed = try await cluster.change([.demote(3)], ifMembershipIs: nil)
        #expect(changed.membership.voters == [1, 2])
        #expect(try await cluster.backup(.linearizable).index >= changed.id.index)
        #expect(try await cluster.snapshot().last.index > .zero)
        #expect(try await cluster.metricsText().contains("\nraft_term "))
        await trio.stop()
    }

    /// In `roles`, `v` is a voter and `l` a learner. A digest of 0 stands for a member without one.
    @Test(
        "A majority is one of all voters (C16)",
        arguments: [
            ("vv", [1, 1], [1, 2], true), ("vv", [1, 2], nil, false), ("vvv", [1, 0, 0], nil, false),
            ("vv", [0, 0], nil, false), ("vvvvv", [1, 1, 2, 0, 0], nil, false),
            ("vvvll", [1, 2, 2, 1, 1], [2, 3], false),
        ] as [(String, [UInt64], [NodeID]?, Bool)])
    func majority(roles: String, digests: [UInt64], majority: [NodeID]?, isVerified: Bool) throws {
        let nodes = zip((1...).lazy.map { NodeID($0) }, roles)
        let membership = try Membership(
            members: nodes.map { .init(member: Member(id: $0.0, incarnation: 1), addresses: []) },
            voters: nodes.filter { $1 != "l" }.map(\.0))
        let answers = zip(nodes, digests).map {
            ($0.0, $1 == 0 ? StateDigest.pending(reason: "slow") : .value(hash: $1))
        }
        let comparison = StateComparison(
            index: 7, membership: membership, digests: Dictionary(uniqueKeysWithValues: answers))
        #expect(comparison.majority == majority && comparison.isVerified == isVerified)
    }
}
