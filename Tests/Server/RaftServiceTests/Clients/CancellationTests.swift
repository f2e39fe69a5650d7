import NIOCore
import NIOEmbedded
import RaftCore
import RaftNetwork
import Synchronization
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftService

@Suite("A request stops with its client, and with its rights")
struct CancellationTests {
    private let change = ClientRequest.change([.remove(7)])

    /// Returns a connection over which node 2 relays requests. Membership changes run until they are cancelled.
    private func openRelay(to harness: SessionHarness) throws -> EmbeddedChannel {
        harness.service.holdChanges()
        let channel = EmbeddedChannel(loop: harness.loop)
        try channel.connect(to: SocketAddress(unixDomainSocketPath: "/harness")).wait()
        let connection = harness.hub.listener.adopt(channel, at: "unix:@harness", of: .member(2, cluster: "demo"))
        try channel.pipeline.syncOperations.addHandler(
            ServerConnection(connection, hub: harness.hub, isFromMember: true))
        try harness.send(ClientHello(maximumFrameLength: 1 << 20), on: channel)
        harness.loop.run()
        return channel
    }

    @Test("A member's cancellation stops only its request, even if the connection is full (W11)")
    func fullRelay() throws {
        var limits = ClientLimits()
        limits.maximumInFlight = 2
        let harness = SessionHarness(limits: limits)
        let channel = try openRelay(to: harness)
        try harness.send([change, change, change], on: channel)
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.changes.count == 2)
        try harness.send([ClientRequest(.cancel(2))], first: 4, on: channel)
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.changesGivenUp == 1)
        channel.close(promise: nil)
        harness.loop.run()
    }

    @Test("A member's cancellation stops only its query (W11)")
    func relayedQuery() throws {
        let harness = SessionHarness()
        let channel = try openRelay(to: harness)
        harness.service.holdQueries()
        try harness.send([.query([1]), .query([2]), ClientRequest(.cancel(1))], on: channel)
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.heldQueries.map { $0.cancellation?.isCancelled } == [true, false])
    }

    @Test("The removal of a member stops its running requests, although it sends no further one (N3)")
    func removedMember() throws {
        let isRemoved = Mutex(false)
        let harness = SessionHarness { _ in isRemoved.withLock { $0 } ? "node 2 is not a member" : nil }
        try harness.send([change], on: try openRelay(to: harness))
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.changesGivenUp == 0)
        isRemoved.withLock { $0 = true }
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.changesGivenUp == 1)
    }

    @Test("No call outlives its connection because its number was used again (N3)")
    func reusedNumber() throws {
        let harness = SessionHarness(echo: true)
        harness.service.holdChanges()
        let channel = try harness.openConnection()
        for request in [change, change, .propose([1])] {
            try harness.send([request], on: channel)
            harness.loop.advanceTime(by: .seconds(1))
        }
        channel.close(promise: nil)
        harness.loop.run()
        #expect(harness.service.changesGivenUp == 2)
    }

    @Test("A call whose client leaves before its task begins does not run (N3)")
    func notBegun() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        let frame = Samples.bytes { ClientFrameEncoder.append(change, id: 1, to: &$0) }
        channel.pipeline.syncOperations.fireChannelRead(NIOAny(ByteBuffer(bytes: frame)))
        channel.pipeline.syncOperations.fireChannelInactive()
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.changes.isEmpty)
    }
}
