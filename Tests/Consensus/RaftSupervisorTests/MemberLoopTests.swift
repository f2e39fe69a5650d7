import RaftMembership
import RaftTracing
import Testing

@testable import RaftCore
@testable import RaftSupervisor

@Suite("The timeouts of the autopilot and of discovery")
struct MemberLoopTests {
    private static let cluster = ClusterID(high: 1, low: 1)
    private static let own = Member(id: 1, incarnation: 1)

    private func membership() throws -> Membership {
        try Membership(members: [.init(member: Self.own, addresses: ["tcp:h1:1"])], voters: [1])
    }

    private func givesUp(_ effects: [Supervisor.Effect]) -> Bool {
        effects.contains { if case .node(.cancel) = $0 { true } else { false } }
    }

    @Test("A change without a result is given up after a minute, and the autopilot goes on (M13)")
    func hangingChange() throws {
        var loop = AutopilotLoop(AutopilotOptions(voters: 1...3, deadAfter: .seconds(300)), tracer: .silent)
        var effects: [Supervisor.Effect] = []
        var view = LeaderView(time: .zero, term: 1, membership: try membership(), membershipID: .zero, peers: [])
        view.standings = [Standing(of: 1, stores: true, serves: true, reaches: [1])]
        let newcomer = DiscoveredNode(
            member: Member(id: 2, incarnation: 1), cluster: nil, address: "tcp:h2:1", run: 2, usesAutopilot: true)
        loop.setRunning(true, &effects, at: .zero)
        loop.advance(&effects, at: .zero)
        loop.decide(on: view, candidates: [newcomer], &effects, at: .zero)
        loop.advance(&effects, at: .seconds(59))
        #expect(!givesUp(effects))
        loop.advance(&effects, at: .seconds(60))
        #expect(givesUp(effects))
        loop.complete(with: .failure(RaftError(.changeRejected, "the caller cancelled it")), at: .seconds(60))
        #expect(loop.report.waiting?.hasSuffix("this failed: there was no result within 60s") == true)
        #expect(loop.deadline == .seconds(61))
    }

    @Test("A restore that waits for survivors does not hold up the next round (M12, N7)")
    func pendingRestore() throws {
        var options = DiscoveryOptions(run: 1)
        options.advertised = "tcp:h1:1"
        options.autopilot = AutopilotOptions(voters: 1...3, deadAfter: .seconds(300))
        var loop = DiscoveryLoop(options, tracer: .silent)
        var effects: [Supervisor.Effect] = []
        var status = RaftStatus(member: Self.own, clusterName: "test", role: .follower, term: 1)
        status.cluster = Self.cluster
        status.membership = try membership()
        status.pendingRestore = .init(missing: nil, files: "")
        let answer = DiscoveredNode(member: Self.own, cluster: Self.cluster, address: "tcp:h1:1", run: 1)
        let round = DiscoveryRound(answers: [answer.address: .success(answer)])
        loop.setRunning(true, &effects, at: .zero)
        loop.advance(&effects, at: .zero)
        loop.adopt(loop.findings(of: round, status: status), &effects, at: .zero)
        #expect(effects.contains { if case .node(.submit(.bootstrap, _)) = $0 { true } else { false } })
        loop.advance(&effects, at: .seconds(5))
        #expect(givesUp(effects))
        loop.completeBootstrap(at: .seconds(5))
        #expect(loop.deadline == .milliseconds(5500))
    }
}
