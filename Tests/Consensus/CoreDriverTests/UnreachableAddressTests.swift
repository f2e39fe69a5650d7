import RaftMembership
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("A follower reports a recorded address as unreachable only after it has tried it (M8)")
struct UnreachableAddressTests {
    private static let answer = Result<NodeIdentity, TransportError>.success(
        NodeIdentity(clusterName: "test", cluster: TestEngine.cluster, member: TestEngine.member(2)))

    private func follow(_ bench: DriverBench, milliseconds: UInt64) {
        let end = bench.environment.now() + milliseconds * 1_000_000
        while bench.environment.now() < end {
            bench.receive(.heartbeat(Heartbeat(term: 2, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)))
            bench.settle()
            bench.ring()
        }
    }

    /// Returns a follower that is connected to node 2 by an address that is not recorded.
    private func connected(answering addresses: [String]) throws -> DriverBench {
        let bench = try DriverBench(TestEngine.three)
        bench.transport.probes.withLock { probes in
            for address in addresses { probes[address] = Self.answer }
        }
        bench.driver.host.connected(TestEngine.member(2), clientAddresses: [])
        bench.driver.host.reached(TestEngine.member(2), processRun: .unknown)
        bench.settle()
        return bench
    }

    @Test(
        "A connection that is older than the record proves nothing, so the recorded address is probed",
        arguments: [(["alias", "memory:2"], false), (["alias"], true), (["other"], true)])
    func olderConnection(answering: [String], isReported: Bool) throws {
        let bench = try connected(answering: answering)
        let founder = try DriverBench(Membership(), cluster: nil)
        _ = try bench.driver.host.handle(.dialled(2, at: "alias"), founder.engine, at: bench.environment.now())
        bench.driver.host.membershipChanged(bench.engine, at: bench.environment.now())
        #expect(bench.driver.host.addresses.unreachableMembers(bench.engine).isEmpty)
        follow(bench, milliseconds: 1500)
        #expect(bench.driver.host.addresses.unreachableMembers(bench.engine) == (isReported ? [2] : []))
    }

    @Test("An address that the transport has passed over is reported at once, until it answers")
    func passedOver() throws {
        let bench = try connected(answering: ["alias", "memory:2"])
        bench.driver.host.dialled(2, at: "alias")
        bench.settle()
        #expect(bench.driver.host.addresses.unreachableMembers(bench.engine) == [2])
        follow(bench, milliseconds: 1500)
        #expect(bench.driver.host.addresses.unreachableMembers(bench.engine).isEmpty)
    }
}
