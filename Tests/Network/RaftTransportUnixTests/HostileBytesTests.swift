import Dispatch
import NIOCore
import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Invalid bytes do no harm (N2)")
struct HostileBytesTests {
    struct Attack: CustomTestStringConvertible, Sendable {
        var testDescription: String
        var bytes: [UInt8]
        /// The expected text in the trace.
        var reason: String
    }

    static let attacks: [Attack] = [
        Attack(
            testDescription: "another protocol", bytes: Array("GET / HTTP/1.1\r\n\r\n".utf8),
            reason: "it sends HTTP to the port for members"),
        Attack(
            testDescription: "a length of 1 GiB", bytes: [0, 0, 0, 0x40],
            reason: "a frame has 1073741824 bytes, but at most 4096 are allowed"),
        Attack(
            testDescription: "a length of nothing", bytes: [0, 0, 0, 0],
            reason: "a frame has 0 bytes, which is less than its header"),
        Attack(
            testDescription: "a wrong checksum", bytes: [5, 0, 0, 0, 1, 2, 3, 4, 1],
            reason: "the checksum of a frame does not match its bytes"),
        Attack(
            testDescription: "an envelope before the handshake", bytes: frame(.envelope, [1, 2, 3]),
            reason: "unexpected frame of kind 3"),
        Attack(
            testDescription: "a rejection before the handshake, from the node that has connected",
            bytes: frame(.rejection, HandshakeRejection(.late, "no").encode()),
            reason: "unexpected frame of kind 2"),
        Attack(
            testDescription: "a handshake cut short", bytes: frame(.hello, [UInt8]("SRFT".utf8) + [1, 0, 9]),
            reason: "its handshake ends early at byte 6"),
        Attack(
            testDescription: "a handshake of another magic", bytes: frame(.hello, [UInt8]("HTTP".utf8) + [1, 0]),
            reason: "its handshake does not begin with SRFT"),
    ]

    static func frame(_ kind: FrameKind, _ body: [UInt8]) -> [UInt8] {
        var buffer = ByteBuffer()
        FrameEncoder.append(kind, body, to: &buffer)
        return Array(buffer.readableBytesView)
    }

    @Test("Invalid bytes close their connection with a reason, and other connections continue", arguments: attacks)
    func nonMember(attack: Attack) async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let honest = try RawPeer(to: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        _ = try #require(try honest.performHandshake(as: member, expecting: 1))
        let peer = try RawPeer(to: directory.socket("one"))
        peer.write(attack.bytes)
        #expect(peer.sawEnd())
        let events = one.sink.events.filter { $0.level >= .warning }
        #expect(events.count == 1)
        #expect(try #require(events.first).message.contains(attack.reason))
        let good = Samples.heartbeat(from: member, to: one.member)
        sendRaw([good], by: honest)
        #expect(await eventually { one.recorder.envelopes == [good] })
        await one.stop()
    }

    @Test(
        "A client that disconnects before it gets the handshake ends only its own connection", arguments: [1, 20, 200])
    func disconnectsDuringHandshake(kilobytes: Int) async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        let identity = NodeIdentity(clusterName: "demo", cluster: .sample, member: member)
        var buffer = ByteBuffer()
        FrameEncoder.append(Hello(identity: identity, expected: 1), to: &buffer)
        let bytes = Array(buffer.readableBytesView) + [UInt8](repeating: 0xFF, count: kilobytes << 10)
        for _ in 0..<20 {
            // The event loop is blocked, so that all bytes and the end of the connection are there when it continues.
            let gate = DispatchSemaphore(value: 0)
            one.environment.eventLoop.execute { gate.wait() }
            let peer = try RawPeer(to: directory.socket("one"))
            peer.write(bytes)
            peer.hangUp()
            gate.signal()
        }
        let honest = try RawPeer(to: directory.socket("one"))
        _ = try #require(try honest.performHandshake(as: member, expecting: 1))
        await one.stop()
    }

    @Test("A corrupt frame closes the connection of the member, and earlier frames count")
    func member() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        let peer = try RawPeer(to: directory.socket("one"))
        _ = try #require(try peer.performHandshake(as: member, expecting: 1))
        let good = Samples.heartbeat(from: member, to: one.member)
        sendRaw([good], by: peer)
        peer.write([0, 0, 0, 0x40, 1, 2, 3])
        #expect(peer.sawEnd())
        #expect(one.recorder.envelopes == [good])
        #expect(await eventually { one.recorder.disconnected == [9] })
        let message = try #require(one.messages(of: .frameRejected).first)
        #expect(message.contains("from node 9") && message.contains("a frame has 1073741824 bytes"))
        await one.stop()
    }

    @Test("An incomplete frame at the end of a connection is ignored")
    func half() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        do {
            let peer = try RawPeer(to: directory.socket("one"))
            _ = try #require(try peer.performHandshake(as: member, expecting: 1))
            let whole = Self.frame(.envelope, Array(repeating: 7, count: 1000))
            peer.write(Array(whole.prefix(500)))
        }
        #expect(await eventually { one.recorder.disconnected == [9] })
        #expect(one.sink.events.allSatisfy { $0.level < .warning })
        await one.stop()
    }

    @Test("A frame that makes no progress ends its connection")
    func standingStill() async throws {
        let directory = try TemporaryDirectory()
        var options = UnixTransportOptions()
        options.connections.frameTimeout = .milliseconds(50)
        let one = try await TestNode.start(1, on: directory.socket("one"), options: options)
        let peer = try RawPeer(to: directory.socket("one"))
        _ = try #require(try peer.performHandshake(as: Member(id: 9, incarnation: 4), expecting: 1))
        peer.write(Array(Self.frame(.envelope, Array(repeating: 7, count: 1000)).prefix(500)))
        #expect(peer.sawEnd())
        #expect(one.messages(of: .frameRejected).first?.contains("a frame was not complete") == true)
        await one.stop()
    }

    @Test("The bytes of incomplete messages are limited: the connection of the oldest one ends (N5)")
    func unfinished() async throws {
        let directory = try TemporaryDirectory()
        var options = UnixTransportOptions()
        options.connections.unfinishedBytes = 0
        let one = try await TestNode.start(
            1, on: directory.socket("one"), options: options, maximumMessageBytes: 1 << 20)
        let piece = Self.frame(.piece, Array(repeating: 7, count: 600_000))
        let first = try RawPeer(to: directory.socket("one"))
        _ = try #require(try first.performHandshake(as: Member(id: 8, incarnation: 4), expecting: 1))
        let handshakeBytes = one.transport.statistics.receivedBytes
        first.write(piece)
        #expect(await eventually { one.transport.statistics.receivedBytes >= handshakeBytes + piece.count })
        let second = try RawPeer(to: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        _ = try #require(try second.performHandshake(as: member, expecting: 1))
        second.write(piece)
        #expect(first.sawEnd())
        #expect(one.messages(of: .frameRejected).first?.contains("from node 8") == true)
        let good = Samples.heartbeat(from: member, to: one.member)
        sendRaw([good], by: second)
        #expect(await eventually { one.recorder.envelopes == [good] })
        await one.stop()
    }

    @Test("An entry of a later release is reported (L13), but closes a connection without a common cluster (M9)")
    func future() async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("one"))
        let member = Member(id: 9, incarnation: 4)
        var buffer = ByteBuffer()
        FrameEncoder.append(Samples.entries(from: member, to: one.member, sequence: 1, size: 8), to: &buffer)
        // The body, whose only entry has another version in its first byte. The entry is 32 + 8 bytes long.
        var body = Array(buffer.readableBytesView.dropFirst(FrameLayout.headSize))
        body[body.count - 40] = 2
        let peer = try RawPeer(to: directory.socket("one"))
        _ = try #require(try peer.performHandshake(as: member, expecting: 1))
        peer.write(Self.frame(.envelope, body))
        #expect(await eventually { one.recorder.future == [9] })
        let good = Samples.heartbeat(from: member, to: one.member)
        sendRaw([good], by: peer)
        #expect(await eventually { one.recorder.envelopes == [good] })

        let nonMember = try RawPeer(to: directory.socket("one"))
        _ = try #require(try nonMember.performHandshake(as: Member(id: 8, incarnation: 4), expecting: 1, cluster: nil))
        nonMember.write(Self.frame(.envelope, body))
        #expect(nonMember.sawEnd())
        #expect(one.recorder.future == [9])
        await one.stop()
    }

    @Test(
        "Random bytes, and frames with random corruption, never get past the decoder or trap",
        arguments: 0..<(isProving ? 20 : 3))
    func fuzz(round: UInt64) throws {
        let seed = 0x5EED_0000 + round
        var random = RandomNumbers(seed: seed)
        let good = Self.frame(
            .envelope, Array(repeating: 0x5A, count: Int.random(in: 0...300, using: &random)))
        for _ in 0..<2_000 {
            var bytes: [UInt8]
            let isCorrupt: Bool
            switch Int.random(in: 0..<3, using: &random) {
            case 0:
                bytes = (0..<Int.random(in: 0..<200, using: &random)).map { _ in .random(in: 0...255, using: &random) }
                isCorrupt = true
            case 1:
                bytes = good + good
                bytes[Int.random(in: 0..<good.count, using: &random)] ^= 1 << UInt8.random(in: 0..<8, using: &random)
                isCorrupt = true
            default:
                bytes = good + good
                isCorrupt = false
            }
            var decoder = FrameDecoder(maximumLength: 4096)
            var count = 0
            do {
                var rest = bytes[...]
                while !rest.isEmpty {
                    let piece = rest.prefix(Int.random(in: 1...64, using: &random))
                    rest = rest.dropFirst(piece.count)
                    decoder.append(ByteBuffer(bytes: piece))
                    while try decoder.next({ $1.count }) != nil { count += 1 }
                }
            } catch {
                #expect(isCorrupt, "seed \(seed): \(error)")
            }
            #expect(isCorrupt ? count == 0 : count == 2, "seed \(seed): \(count) frames of \(bytes)")
        }
    }

    @Test(
        "Random corruption of a body is an error or another message, never a trap (V15)",
        arguments: 0..<(isProving ? 20 : 3))
    func bodies(round: UInt64) throws {
        let seed = 0xB0D1_0000 + round
        var random = RandomNumbers(seed: seed)
        let one = Member(id: 1, incarnation: 1)
        var bodies = [
            Samples.heartbeat(from: one, to: one), Samples.entries(from: one, to: one, sequence: 1, size: 40),
        ]
        .map { envelope in
            var buffer = ByteBuffer()
            FrameEncoder.append(envelope, to: &buffer)
            return Array(buffer.readableBytesView.dropFirst(FrameLayout.headSize))
        }
        let identity = NodeIdentity(clusterName: "demo", cluster: .sample, member: one, clientAddresses: ["unix:a"])
        bodies.append(Hello(identity: identity, expected: 2).encode())
        bodies.append(HandshakeRejection(.late, "no", node: 3).encode())
        for _ in 0..<5_000 {
            var body = bodies.randomElement(using: &random) ?? []
            for _ in 0..<Int.random(in: 1...4, using: &random) {
                body[Int.random(in: 0..<body.count, using: &random)] = .random(in: 0...255, using: &random)
            }
            if Bool.random(using: &random) { body.removeLast(Int.random(in: 0...body.count, using: &random)) }
            body.withUnsafeBytes { bytes in
                _ = try? MessageCodec.decode(bytes)
                _ = try? Hello.decode(bytes)
                _ = try? HandshakeRejection.decode(bytes)
            }
        }
    }
}
