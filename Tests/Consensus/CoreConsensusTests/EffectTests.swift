@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("Effects")
struct EffectTests {
    @Test("An effect is small, because it is copied often: large and rare values are boxed")
    func size() {
        #expect(MemoryLayout<Effect>.size <= 96)
    }

    @Test("The last messages to a removed member are sent before the transport forgets it (M6)")
    func lastWords() throws {
        let bench = try DriverBench(TestEngine.three)
        let leader = try TestEngine(2)
        bench.receive(leader.append(2, after: TestEngine.id(1, 1), configurations: [TestEngine.membership([2, 3])]))
        bench.settle()
        _ = bench.transport.drainMessages()
        #expect(bench.transport.peers == [2, 3])
        // This heartbeat commits the removal. The node closes all connections, but first answers the heartbeat.
        bench.receive(leader.heartbeat(2, at: TestEngine.id(2, 2), commit: 2))
        bench.settle()
        #expect(bench.engine.isRemoved && bench.transport.peers.isEmpty)
        #expect(bench.transport.drainMessages().map(\.name) == ["HeartbeatReply"] && bench.transport.strays.isEmpty)
    }
}
