import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("A state machine and the version that the cluster uses")
struct MachineVersionTests {
    /// A state machine that remembers the version of each entry, and knows two.
    struct Chronicle: StateMachine, Codable {
        static var version: Int { 2 }
        private(set) var versions: [Int] = []
        var isInline: Bool { true }
        mutating func advance(to entry: EntryPosition) { versions.append(entry.version) }
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            versions.append(entry.version)
            return versions.count
        }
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
