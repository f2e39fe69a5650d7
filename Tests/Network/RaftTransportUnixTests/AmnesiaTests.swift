import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

/// Tests that a connection is closed if the receiver rejects the sender, and that both sides report the reason (rule
/// M10).
@Suite("A member that has less data than before is rejected (M10)")
struct AmnesiaTests {
    static let now = ProcessRun(startCounter: 4, nonce: 11, term: 6)

    @Test("Both sides learn the run of the other process first")
    func runs() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let two = TestNode(
            2, listeningOn: [directory.socket("two")], options: UnixTransportOptions())
        two.recorder.set(processRun: Self.now)
        try await two.transport.start(identity: two.identity(), receiver: two.recorder)
        two.meet([1: directory.socket("one")])
        #expect(await two.isConnected(to: one))
        #expect(await eventually { one.recorder.peerRuns.contains(Self.now) })
        #expect(await eventually { one.recorder.accepted[two.member] == Self.now })
        #expect(two.recorder.peerRuns == [.unknown])
        await one.stop()
        await two.stop()
    }

    @Test("A node that accepts a connection can reject the member, and tells it why")
    func rejectedByAcceptingNode() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        one.recorder.reject(2, "it was seen at start 9")
        let two = try await TestNode.start(2, on: directory.socket("two"), peers: [1: directory.socket("one")])
        #expect(await eventually { two.recorder.rejections.first == "it was seen at start 9" })
        #expect(one.messages(of: .peerAmnesiac) == ["a connection was rejected: it was seen at start 9"])
        #expect(one.recorder.connected.isEmpty && two.recorder.connected.isEmpty)
        await one.stop()
        await two.stop()
    }

    @Test("A node that connects can reject the member, and tells it why when that member connects")
    func rejectedByConnectingNode() async throws {
        let directory = try TemporaryDirectory()
        let two = try await TestNode.start(2, on: directory.socket("two"), peers: [1: directory.socket("one")])
        let one = TestNode(1, listeningOn: [directory.socket("one")], options: UnixTransportOptions())
        one.recorder.reject(2, "it was seen at start 9")
        try await one.transport.start(identity: one.identity(), receiver: one.recorder)
        one.meet([2: directory.socket("two")])
        #expect(await eventually { two.recorder.rejections.first == "it was seen at start 9" })
        #expect(one.messages(of: .peerAmnesiac).count == 1)
        #expect(one.recorder.connected.isEmpty)
        // The handshake also opened the way back, but messages on it do not arrive.
        try await two.send([Samples.heartbeat(from: two.member, to: one.member)])
        #expect(await eventually { two.recorder.present.isEmpty })
        #expect(one.recorder.envelopes.isEmpty)
        await one.stop()
        await two.stop()
    }

    @Test("Such a rejection from a node that has connected has no effect and closes the connection (N6)")
    func hostile() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let nonMember = Member(id: 9, incarnation: 4)
        for code in [HandshakeRejection.Code.late, .amnesiac] {
            let peer = try RawPeer(to: directory.socket("one"))
            _ = try #require(try peer.performHandshake(as: nonMember, expecting: 1))
            peer.write { FrameEncoder.append(HandshakeRejection(code, "no \(code.rawValue)", node: 9), to: &$0) }
            #expect(peer.sawEnd())
        }
        #expect(one.recorder.rejections.isEmpty && one.recorder.reached.isEmpty)
        #expect(one.messages(of: .frameRejected).count == 1)
        await one.stop()
    }

    @Test("A connection in the name of a node that answers at its own address is rejected, and not recorded (N6)")
    func impostor() async throws {
        let directory = try TemporaryDirectory()
        let two = TestNode(2, listeningOn: [directory.socket("two")], options: UnixTransportOptions())
        two.recorder.set(processRun: Self.now)
        try await two.transport.start(identity: two.identity(), receiver: two.recorder)
        let one = try await TestNode.start(1, on: directory.socket("one"), peers: [2: directory.socket("two")])
        #expect(await eventually { one.recorder.reached[two.member] == Self.now })
        for incarnation in [two.member.incarnation, Incarnation(maximumWireValue - 1)] {
            let impostor = try RawPeer(to: directory.socket("one"))
            #expect(try impostor.performHandshake(as: Member(id: 2, incarnation: incarnation), expecting: 1) == nil)
            #expect(impostor.sawEnd())
        }
        #expect(one.messages(of: .peerRejected).contains { $0.contains("from a different process") })
        #expect(one.recorder.reached == [two.member: Self.now] && one.recorder.connected.count == 1)
        await one.stop()
        await two.stop()
    }
}
