import RaftMemory
import Synchronization
import TestHelpers
import Testing

@testable import RaftService
@testable import RaftSupervisor

@Suite("The consequences of a round of discovery")
struct DiscoveryFindingsTests {
    private static let ours = ClusterID(high: 1, low: 1)
    private static let theirs = ClusterID(high: 2, low: 2)

    /// Returns the answer of a node. The process of node 1 that probes has the run 1.
    private static func node(_ id: NodeID, of cluster: ClusterID? = nil, run: UInt64? = nil) -> DiscoveredNode {
        let run = run ?? id.rawValue
        return DiscoveredNode(
            member: Member(id: id, incarnation: 1), cluster: cluster, address: "tcp:h\(run):1", run: run)
    }

    private static func findings(
        _ nodes: [DiscoveredNode], members: [NodeID] = [], isRestored: Bool = false, failure: String? = nil,
        minimumVoters: Int? = 3
    ) throws -> DiscoveryFindings {
        var status = RaftStatus(member: node(1).member, clusterName: "demo", role: .follower, term: 1)
        if !members.isEmpty {
            status.cluster = ours
            status.membership = try Membership(
                members: members.map { .init(member: node($0).member, addresses: ["tcp:old:1"]) }, voters: members)
        }
        if isRestored { status.pendingRestore = .init(missing: nil, files: "") }
        let answers = Dictionary(uniqueKeysWithValues: nodes.map { ($0.address, DiscoveryRound.Answer.success($0)) })
        return DiscoveryFindings(
            DiscoveryRound(answers: answers, failure: failure), status: status, run: 1, minimumVoters: minimumVoters)
    }

    @Test(
        "An empty node bootstraps only beside empty nodes, joins only a single cluster, and says why (N7)",
        arguments: [
            ([node(1), node(2)], true, false, "no node has data: discovery finds 2 nodes, all empty"),
            ([node(1), node(2, of: ours)], false, true, "waits until the leader adds it"),
            ([node(2, of: ours)], false, true, "discovery does not list node 1"),
            ([node(1), node(2, of: ours), node(3, of: theirs)], false, false, "two clusters have this name"),
            ([node(1), node(2, of: ours), node(1, run: 9)], false, false, "two running nodes have the id 1"),
            ([node(1), node(2), node(2, run: 9)], false, false, "two running nodes have the id 2"),
            ([node(1), node(2, of: ours), node(3), node(3, run: 9)], false, true, "waits until the leader adds it"),
            ([node(1), node(2, of: ours), node(2, of: ours, run: 9)], false, false, "so that id cannot join"),
            ([], false, false, "discovery finds no node"),
        ])
    func empty(nodes: [DiscoveredNode], mayBootstrap: Bool, mayJoin: Bool, message: String) throws {
        let findings = try Self.findings(nodes)
        #expect((findings.bootstrapObstacle == nil) == mayBootstrap && findings.report.needsBootstrap == mayBootstrap)
        #expect(findings.result.joinableCluster == (mayJoin ? Self.ours : nil))
        #expect(findings.report.problem?.message.contains(message) == true)
    }

    /// Returns the answers of some members of a cluster.
    private static func members(_ ids: [NodeID], of cluster: ClusterID, voters: [NodeID], hasLeader: Bool)
        -> [DiscoveredNode]
    {
        ids.map { id in
            var member = node(id, of: cluster)
            member.summary = ClusterSummary(hasLeader: hasLeader, voters: voters)
            return member
        }
    }

    private static let working = members([2, 3], of: ours, voters: [1, 2, 3], hasLeader: true)
    private static let oldVolume = members([4], of: theirs, voters: [1, 2, 3, 4], hasLeader: false)

    @Test("A member that lost its data rejoins beside an old volume (N7)")
    func besideOldVolume() throws {
        #expect(try Self.findings([Self.node(1)] + Self.working + Self.oldVolume).result.joinableCluster == Self.ours)
    }

    @Test(
        "An empty node joins neither of two identities while the choice is in doubt (N7)",
        arguments: [
            ("its id is new", members([2, 3], of: ours, voters: [2, 3], hasLeader: true), oldVolume),
            ("neither has a leader", members([2, 3], of: ours, voters: [1, 2, 3], hasLeader: false), oldVolume),
            ("an address may be reused", members([2], of: ours, voters: [1, 2, 3], hasLeader: true), oldVolume),
            ("both have a leader", working, members([4], of: theirs, voters: [4, 5, 6], hasLeader: true)),
            ("the other may elect one", working, members([4, 5], of: theirs, voters: [1, 4, 5], hasLeader: false)),
            ("the other does not say", working, [node(4, of: theirs)]),
        ])
    func inDoubt(reason: String, first: [DiscoveredNode], second: [DiscoveredNode]) throws {
        let findings = try Self.findings([Self.node(1)] + first + second)
        #expect(findings.result.joinableCluster == nil)
        #expect(findings.report.problem?.message.hasPrefix("node 1 joins no cluster, because") == true)
    }

    @Test(
        "A member says which joins are blocked, and why (N7)", arguments: [(false, "new ids"), (true, "empty nodes")])
    func blockedJoins(otherHasLeader: Bool, blocked: String) throws {
        let other = Self.members([4], of: Self.theirs, voters: [4, 5], hasLeader: otherHasLeader)
        let problem = try Self.findings(Self.working + other, members: [1, 2, 3]).report.problem
        #expect(problem?.message.hasPrefix("\(blocked) cannot join, because two clusters have this name") == true)
    }

    @Test("An incomplete list prevents a bootstrap (N7)")
    func failure() throws {
        let findings = try Self.findings([Self.node(1)], failure: "too many")
        #expect(findings.bootstrapObstacle == "too many" && !findings.report.needsBootstrap)
    }

    @Test("A restore waits for enough nodes that are ready to join it, and for no namesake (M12, N7)")
    func restore() throws {
        func completes(beside others: [DiscoveredNode]) throws -> Bool {
            try Self.findings([Self.node(1, of: Self.ours)] + others, members: [1], isRestored: true).mayCompleteRestore
        }
        var ready = [Self.node(2), Self.node(3)]
        #expect(try !completes(beside: ready))
        for position in ready.indices { ready[position].joinableCluster = Self.ours }
        #expect(try completes(beside: ready) && !completes(beside: [ready[0]]))
        #expect(try !completes(beside: ready + [Self.node(4, of: Self.theirs)]))
    }

    @Test("Without the autopilot, a restored node that finds only itself waits for an operator (M12, N7)")
    func restoreWithoutAutopilot() throws {
        let alone = [Self.node(1, of: Self.ours)]
        let findings = try Self.findings(alone, members: [1], isRestored: true, minimumVoters: nil)
        #expect(!findings.mayCompleteRestore && findings.bootstrapObstacle == nil)
        #expect(findings.report.problem?.message.hasSuffix("waits for a bootstrap") == true)
    }

    @Test("An unlisted member keeps its address, and a duplicate id or another cluster supplies none (N6, N7)")
    func addresses() throws {
        let nodes = [
            Self.node(1, of: Self.ours), Self.node(3, of: Self.ours), Self.node(3, of: Self.ours, run: 9),
            Self.node(4, of: Self.theirs), Self.node(5),
        ]
        let previous: [NodeID: [String]] = [2: ["tcp:h2:1"], 3: ["tcp:h3:1"], 6: ["tcp:h6:1"]]
        #expect(
            try Self.findings(nodes, members: [1, 2, 3, 4]).addresses(after: previous) == [
                1: ["tcp:h1:1"], 2: ["tcp:h2:1"], 5: ["tcp:h5:1"],
            ])
    }
}

@Suite("The autopilot of an embedded node", .timeLimit(.minutes(1)))
struct AutopilotServiceTests {
    /// A discovery that fails while its list is empty.
    private final class List: Discovery {
        struct Unavailable: Error {}

        let current: Mutex<[String]>

        init(_ addresses: [String]) { current = Mutex(addresses) }

        func addresses() throws -> [String] {
            let addresses = current.withLock { $0 }
            if addresses.isEmpty { throw Unavailable() }
            return addresses
        }
    }

    private struct Node {
        let raft: Raft<Tally>
        let service: RaftService<Tally>
        let running: Running
        let events = MemorySink()

        init(_ id: NodeID, in directory: TemporaryDirectory, _ discovery: any Discovery, voters: ClosedRange<Int>)
            async throws
        {
            var options = RaftOptions()
            options.bootstrapDelay = .zero
            options.electionTimeout = .seconds(1) ... .seconds(2)
            raft = try await Raft.start(
                Tally(), as: id, storage: .memory, transport: .unix(listeningOn: directory.socket("\(id)")),
                options: options, tracer: RaftTracer(sink: events, level: .info))
            var autopilot = AutopilotOptions(voters: voters, deadAfter: .seconds(300))
            autopilot.stabilization = .zero
            service = RaftService(
                raft, founders: Founders(Discoverer(discovery, advertising: nil, autopilot: autopilot)),
                serving: .init(
                    json: JSONTranslator(Tally.self, named: Tally.name), limits: ClientLimits(options),
                    certificates: nil),
                options: RaftServiceOptions())
            running = Running(service)
        }

        func says(_ text: String) async throws -> Bool {
            try await eventually { [service] in
                try await Diagnosis(service.supervisor.survey()).problems.contains { $0.message.contains(text) }
            }
        }
    }

    @Test("One bootstrap forms the cluster, and a node joins only what its own discovery finds (M14, N7)", .slow)
    func forming() async throws {
        let directory = try TemporaryDirectory()
        let all = [directory.socket("1"), directory.socket("2")]
        let list = List([])
        let one = try await Node(1, in: directory, .addresses(all), voters: 2...3)
        let two = try await Node(2, in: directory, list, voters: 2...3)
        #expect(try await one.says("no node has data: discovery finds 2 nodes"))
        #expect(try await two.says("discovery failed"))
        let early = await #expect(throws: RaftError.self) { try await two.service.bootstrap() }
        #expect(early?.code == .notFormed)

        let notes = Notes()
        let leading = Running(one.raft.whileLeading { _ in notes.add("started") })
        let cluster = try await one.service.bootstrap()
        #expect(try await one.service.bootstrap() == cluster)
        #expect(try await one.says("has 1 of at least 2 voters"))
        #expect(!one.service.readiness.isPassing && one.service.readiness.reason.contains("waits for 2 voters"))
        // The leader has found node 2, but that has not found the cluster.
        #expect(one.events.events(of: .autopilotDecided).isEmpty)
        #expect(await two.raft.status().cluster == nil)
        #expect(notes.all.isEmpty, "leader-only tasks wait until the cluster accepts commands")

        list.current.withLock { $0 = all }
        await notes.expect(["started"])
        try await leading.stop()
        #expect(await eventually { two.service.voterReadiness.isPassing })
        #expect(try await two.raft.propose(7) == 7)
        #expect(one.events.events(of: .autopilotDecided).count >= 2)
        for node in [two, one] { try await node.running.stop() }
    }

    @Test("Readers of the leadership and the status do not block a graceful shutdown")
    func readers() async throws {
        struct Reader<Element: Sendable>: Service {
            let stream: AsyncStream<Element>
            func run() async { for await _ in stream {} }
        }
        let directory = try TemporaryDirectory()
        let node = try await Node(1, in: directory, .addresses([]), voters: 1...1)
        try await Running(Reader(stream: node.raft.leadership)).stop()
        try await Running(Reader(stream: node.raft.statusUpdates)).stop()
        try await node.running.stop()
    }

    @Test("Invalid options end the service with an error")
    func invalid() async throws {
        let node = try await Node(1, in: TemporaryDirectory(), .addresses([]), voters: 0...3)
        let error = await #expect(throws: RaftError.self) { try await node.running.task.value }
        #expect(error?.code == .configuration)
    }
}
