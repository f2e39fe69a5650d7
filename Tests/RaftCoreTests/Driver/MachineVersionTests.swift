import RaftMembership
import Testing

@testable import RaftCore

@Suite("A state machine and the version that the cluster uses")
struct MachineVersionTests {
    /// A state machine that remembers the version of each entry, and knows two.
    struct Chronicle: StateMachine, Codable {
        static var version: Int { 2 }
        private(set) var versions: [Int] = []
        var isInline: Bool { true }
        mutating func advance(to entry: EntryPosition) { versions.append(entry.version) }
        mutating func apply(_ command: Int) -> Int { versions.count }
    }

    private static func membership(_ version: Int) -> Membership {
        var membership = TestEngine.membership([1])
        membership.versions = Versions(machine: version)
        return membership
    }

    private static func append<Machine: StateMachine>(_ version: Int, to bench: SessionBench<Machine>) {
        let payload = ConfigurationPayload(cluster: TestEngine.cluster, membership: membership(version))
        bench.append(.configuration, EntryExtensions(), payload: MembershipCodec.encode(payload))
    }

    @Test("It gets the version of each entry, from the configuration that changes it on (C10)")
    func entries() throws {
        let bench = SessionBench(Chronicle())
        Self.append(1, to: bench)
        _ = try bench.propose(5, nil)
        Self.append(2, to: bench)
        _ = try bench.propose(5, nil)
        #expect(try bench.look().versions == [1, 1, 2, 2])
        // A node that is restored from a snapshot continues with the same version.
        let other = SessionBench(Chronicle())
        try other.install(try bench.view(), log: bench.log, Self.membership(2))
        _ = try other.propose(5, nil)
        #expect(try other.look().versions == [1, 1, 2, 2, 2] && other.failures.isEmpty)
    }

    @Test("It halts before a configuration whose version it does not know (C10, C11)")
    func tooOld() throws {
        let reason =
            "the cluster uses version 3 of the state machine, and this program knows only version 2: upgrade this node"
        let bench = SessionBench(Chronicle())
        Self.append(1, to: bench)
        Self.append(3, to: bench)
        let refused = try bench.propose(5, nil)
        #expect(bench.failures == ["2: \(reason)"])
        if case .success? = refused { Issue.record("a command of a later version was applied") }

        let restored = SessionBench(Chronicle())
        let other = SessionBench(Chronicle())
        Self.append(1, to: other)
        other.apply()
        try restored.install(try other.view(), log: other.log, Self.membership(3))
        #expect(restored.failures == ["1: \(reason)"])
    }

    @Test("A durable state machine with a state of a later version halts at the start (C5, C10, C11)")
    func durable() throws {
        func failures(_ version: Int) throws -> [String] {
            var state = ApplierState(applied: 5)
            state.version = version
            let disk = LedgerDisk()
            try disk.write(7, DurableState(applied: 5, record: state.encodeRecord()))
            let bench = SessionBench(Ledger(disk))
            bench.applier.submit(.beat)
            bench.applier.run()
            return bench.failures
        }
        #expect(try failures(1).isEmpty)
        let halts = try failures(2)
        #expect(halts.count == 1 && halts[0].hasPrefix("6: ") && halts[0].hasSuffix("version 1: upgrade this node"))
    }

    /// A durable state machine that knows two versions, and returns the one in use.
    private struct Archive: DurableStateMachine {
        static var version: Int { 2 }
        let disk: LedgerDisk
        private var used = 0
        var isInline: Bool { true }

        init(_ disk: LedgerDisk) { self.disk = disk }

        mutating func advance(to entry: EntryPosition) { used = entry.version }
        mutating func apply(_ command: Int) -> Int { used }
        func recoverDurableState() throws -> DurableState? { disk.state }
        mutating func makeDurable(_ state: DurableState) throws { try disk.write(0, state) }
    }

    @Test(
        "A durable state machine continues with its version, even if the log has lost the configuration (C5, C10, D3)")
    func lostConfiguration() throws {
        let disk = LedgerDisk()
        let first = SessionBench(Archive(disk))
        Self.append(2, to: first)
        #expect(try first.propose(5, nil)?.get().output == 2)
        // The next process finds other entries up to the applied index: those with the configuration are damaged.
        let second = SessionBench(Archive(disk))
        for _ in 1...2 { second.append(.noOp, EntryExtensions(), payload: []) }
        #expect(try second.propose(5, nil)?.get().output == 2)
    }

    @Test("It halts before the entries of another state machine (C10, C11)")
    func otherName() throws {
        var membership = Self.membership(1)
        membership.versions.name = "Counter"
        let bench = SessionBench(Chronicle())
        let payload = ConfigurationPayload(cluster: TestEngine.cluster, membership: membership)
        bench.append(.configuration, EntryExtensions(), payload: MembershipCodec.encode(payload))
        bench.apply()
        #expect(bench.failures.first?.contains("'Counter', and this node has 'Chronicle'") == true)
    }
}
