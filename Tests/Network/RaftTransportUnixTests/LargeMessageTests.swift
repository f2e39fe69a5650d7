import NIOCore
import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Messages that are too large for one frame")
struct LargeMessageTests {
    private let one = Member(id: 1, incarnation: 1)
    private let nonMember = Member(id: 9, incarnation: 4)

    @Test("A large envelope is sent in pieces, with urgent ones between them (P6)")
    func pieces() throws {
        let large = Samples.entries(from: one, to: one, sequence: 1, size: 5 << 19)
        let next = Samples.entries(from: one, to: one, sequence: 2, size: 100)
        let heartbeat = Samples.heartbeat(from: one, to: one)
        var queue = OutboundQueue(urgentBytes: 1 << 20, bulkBytes: 64 << 20)
        queue.window = nil
        var areQueued = queue.append(large) && queue.append(next)
        var buffer = ByteBuffer()
        var taken = queue.drain(into: &buffer, limit: 1)
        #expect(areQueued && taken == 0 && queue.count == 2)
        #expect(buffer.readableBytes == FrameLayout.headSize + FrameLayout.pieceSize)
        areQueued = queue.append(heartbeat)
        taken = queue.drain(into: &buffer, limit: .max)
        #expect(areQueued && taken == 3 && queue.isEmpty && queue.bytes == 0)

        var decoder = FrameDecoder(maximumLength: FrameLayout.maximumLength)
        decoder.append(buffer)
        var collector = FragmentCollector()
        var kinds: [FrameKind] = []
        var whole: [Envelope] = []
        while try decoder.next({ kind, body in
            kinds.append(kind)
            if kind == .envelope { return whole.append(try MessageCodec.decode(body)) }
            try collector.append(body, limit: .max)
        }) != nil {}
        #expect(kinds == [.piece, .envelope, .piece, .lastPiece, .envelope])
        #expect(whole == [heartbeat, next])
        let joined = try collector.removeAll().withUnsafeReadableBytes { try MessageCodec.decode($0) }
        #expect(joined == large)
    }

    @Test("A heartbeat overtakes a large entry that is being sent (P6)")
    func overtaking() async throws {
        let directory = try TemporaryDirectory()
        let node = try await TestNode.start(1, on: directory.socket("one"), maximumMessageBytes: 32 << 20)
        let peer = try RawPeer(to: directory.socket("one"))
        _ = try #require(try peer.performHandshake(as: nonMember, expecting: 1))
        #expect(await eventually { node.recorder.connected.contains { $0.member == nonMember } })
        try await node.send([Samples.entries(from: node.member, to: nonMember, sequence: 1, size: 1 << 20)])
        // The window is full now, and the receiver does not read.
        try await node.send([Samples.heartbeat(from: node.member, to: nonMember, round: 2)])
        var kinds: [FrameKind] = []
        while kinds.last != .lastPiece { kinds.append(try #require(try peer.readFrame()).kind) }
        let position = try #require(kinds.firstIndex(of: .envelope))
        #expect(position <= 4, "only the smallest window may come before it")
        await node.stop()
    }

    @Test("An entry far above a megabyte arrives as it was sent, and counts as one message")
    func exchange() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"), maximumMessageBytes: 8 << 20)
        let two = try await TestNode.start(2, on: directory.socket("two"), maximumMessageBytes: 8 << 20)
        one.meet([2: directory.socket("two")])
        #expect(await one.isConnected(to: two))
        let large = Samples.entries(from: one.member, to: two.member, sequence: 1, size: 5 << 20)
        try await one.send([large])
        #expect(await eventually { two.recorder.envelopes.count == 1 })
        #expect(two.recorder.envelopes == [large])
        #expect(one.transport.statistics.sent == 1 && one.transport.statistics.dropped == 0)
        #expect(two.transport.statistics.received == 1)
        await one.stop()
        await two.stop()
    }

    @Test("Pieces that exceed the largest message close the connection (N2)")
    func tooMany() async throws {
        let directory = try TemporaryDirectory()
        let node = try await TestNode.start(1, on: directory.socket("one"), maximumMessageBytes: 1 << 20)
        let peer = try RawPeer(to: directory.socket("one"))
        _ = try #require(try peer.performHandshake(as: nonMember, expecting: 1))
        let piece = HostileBytesTests.frame(.piece, Array(repeating: 7, count: 600_000))
        peer.write(piece + piece)
        #expect(peer.sawEnd())
        #expect(node.messages(of: .frameRejected).first?.contains("a message in several frames has more than") == true)
        #expect(node.recorder.envelopes.isEmpty)
        await node.stop()
    }

    @Test("Pieces from a peer without a common cluster are rejected (M9)")
    func unshared() async throws {
        let directory = try TemporaryDirectory()
        let node = try await TestNode.start(1, on: directory.socket("one"))
        for kind in [FrameKind.piece, .lastPiece] {
            let peer = try RawPeer(to: directory.socket("one"))
            _ = try #require(try peer.performHandshake(as: nonMember, expecting: 1, cluster: nil))
            peer.write(HostileBytesTests.frame(kind, [1, 2, 3]))
            #expect(peer.sawEnd())
        }
        #expect(
            node.messages(of: .frameRejected).contains {
                $0.contains("unexpected frame of kind \(FrameKind.piece.rawValue)")
            })
        await node.stop()
    }
}
