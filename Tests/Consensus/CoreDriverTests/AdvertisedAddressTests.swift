import RaftMembership
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rules M8 and N6: a member that has moved gets its new address recorded, and a clone does not.
@Suite("Members that advertise a new address")
struct AdvertisedAddressTests {
    enum Obstacle: CaseIterable {
        case tooEarly, otherIncarnation, otherCluster, otherDirectory, lostEntries, originalAnswers, originalHangs,
            noAnswer
    }

    private static func answer(_ member: Member, cluster: ClusterID = TestEngine.cluster) -> Result<
        NodeIdentity, TransportError
    > {
        .success(NodeIdentity(clusterName: "test", cluster: cluster, member: member))
    }

    private static var hang: Result<NodeIdentity, TransportError> {
        var error = TransportError("there was no answer in time")
        error.isUnresponsive = true
        return .failure(error)
    }

    /// Returns whether a leader records the address that node 2 advertises.
    static func isRecorded(despite obstacle: Obstacle?, options: RaftOptions = RaftOptions()) throws -> Bool {
        let bench = try DriverBench(TestEngine.three, options: options)
        let two = TestEngine.member(2)
        bench.lead()
        bench.driver.host.reached(two, processRun: ProcessRun(startCounter: 1, nonce: 1, term: 1, directory: 5))
        bench.transport.probes.withLock { probes in
            probes["new"] = answer(two)
            switch obstacle {
            case .otherIncarnation: probes["new"] = answer(Member(id: 2, incarnation: 999))
            case .otherCluster: probes["new"] = answer(two, cluster: ClusterID(high: 9, low: 9))
            case .noAnswer: probes["new"] = hang
            case .originalAnswers: probes["memory:2"] = answer(two)
            case .originalHangs: probes["memory:2"] = hang
            case .tooEarly, .otherDirectory, .lostEntries, nil: break
            }
        }
        if obstacle == .lostEntries {
            let attempt = bench.engine.progress[1].attempt
            bench.receive(
                .heartbeatReply(
                    HeartbeatReply(
                        term: bench.engine.term, attempt: attempt, round: 1, hasMatch: false, accepted: 0, matched: 0)))
        }
        bench.driver.host.connected(two, clientAddresses: [])
        bench.driver.host.dialled(2, at: nil)
        bench.settle()
        bench.acknowledge()
        let end = bench.environment.now() + (obstacle == .tooEarly ? 100_000_000 : 400_000_000)
        while bench.environment.now() < end {
            bench.ring()
            // A node that lacks entries cannot confirm them. Node 3 then keeps the leader in office.
            bench.answerHeartbeat(by: obstacle == .lostEntries ? 3 : 2)
        }
        let directory: UInt64 = obstacle == .otherDirectory ? 6 : 5
        bench.receive(.advertisement(Advertisement(node: 2, directory: directory, addresses: ["new"])))
        bench.settle()
        try #require(bench.engine.role == .leader)
        return bench.engine.membership.members[1].addresses == ["new"]
    }

    @Test("The leader records an advertised address at which the member answers (M8)")
    func recorded() throws { #expect(try Self.isRecorded(despite: nil)) }

    @Test("The leader records no address unless the member has certainly moved (N6)", arguments: Obstacle.allCases)
    func rejected(obstacle: Obstacle) throws { #expect(try !Self.isRecorded(despite: obstacle)) }

    @Test(
        "A follower advertises its new address only if its original is not at the recorded one (N6)",
        arguments: [Obstacle.noAnswer, .originalAnswers, .originalHangs])
    func advertises(original: Obstacle) throws {
        let bench = try DriverBench(TestEngine.three)
        bench.transport.probes.withLock { probes in
            probes["new"] = Self.answer(TestEngine.member(1))
            if original != .noAnswer { probes["memory:1"] = original == .originalHangs ? Self.hang : probes["new"] }
        }
        bench.driver.mailbox.post(.peer(.configured([1: ["new"]])))
        let end = bench.environment.now() + 1_500_000_000
        while bench.environment.now() < end {
            bench.receive(.heartbeat(Heartbeat(term: 2, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)))
            bench.settle()
            bench.ring()
        }
        let advertisement = Message.advertisement(Advertisement(node: 1, addresses: ["new"]))
        #expect(bench.transport.drainMessages().contains(advertisement) == (original == .noAnswer))
    }

    @Test("A leader that cannot reach itself records its new address only when a follower confirms it (M8, N6)")
    func leaderMoves() throws {
        let bench = try DriverBench(TestEngine.three)
        let advertisement = Message.advertisement(Advertisement(node: 1, addresses: ["new"]))
        bench.lead()
        bench.transport.probes.withLock { $0["new"] = Self.answer(TestEngine.member(1)) }
        bench.driver.mailbox.post(.peer(.configured([1: ["new"]])))
        let end = bench.environment.now() + 1_500_000_000
        while bench.environment.now() < end {
            bench.ring()
            bench.answerHeartbeat()
        }
        #expect(bench.transport.drainMessages().count { $0 == advertisement } == 2)
        bench.receive(.advertisement(Advertisement(node: 1, addresses: ["other"])))
        bench.settle()
        #expect(bench.engine.membership == TestEngine.three)
        bench.receive(advertisement)
        bench.settle()
        #expect(bench.engine.membership.members[0].addresses == ["new"])
    }
}
