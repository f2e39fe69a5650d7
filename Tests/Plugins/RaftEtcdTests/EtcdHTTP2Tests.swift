#if Etcd
import Foundation
import NIOCore
import NIOEmbedded
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("HTTP/2 keeps its limits with the libnghttp2 of this system")
struct EtcdHTTP2Tests {
    private static let ping = Frame(.ping, ByteBuffer(repeating: 0, count: 8))
    private let putHeaders = [":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc"]
    private let range = PBRange.with { $0.key = data("a") }

    @Test(
        "Frames without a request are served up to their rate, and one more closes the connection",
        arguments: [
            (ping, 5000), (Frame(.settings), 100), (Frame(.reset, on: 1, number: 8), 8192),
            (Frame(.priority, on: 1, ByteBuffer(repeating: 0, count: 5)), 5000), (Frame(.data, on: 1), 5000),
        ])
    func floods(frame: Frame, limit: Int) throws {
        try EmbeddedGateway.run { gateway, client in
            _ = try client.open("Watch/Watch")
            for _ in 0..<2 {
                gateway.advance(by: .milliseconds(200))
                client.write(frame, times: limit)
                try client.put("a")
            }
            client.write(frame)
            gateway.settle()
            #expect(!client.socket.isActive && client.frames.last?.numbers == [5, 11])
        }
    }

    @Test("A client may cancel all its calls at once, but may not open one more than the limit")
    func streams() throws {
        try EmbeddedGateway.run { gateway, client in
            for _ in 0..<4096 { client.write(Frame(.reset, on: try client.open("KV/Put").id, number: 8)) }
            for _ in 0..<4096 { _ = try client.open("KV/Put") }
            gateway.settle()
            #expect(gateway.server.totals.calls.used == 4096 && !client.hasGoAway)
            _ = try client.open("KV/Put")
            gateway.settle()
            #expect(client.hasGoAway && !client.socket.isActive)
        }
    }

    @Test("Resets that a client provokes are limited too")
    func provokedResets() throws {
        try EmbeddedGateway.run(with: { $0.limits.callsOfConnection = 10 }) { gateway, client in
            for _ in 0..<22 {
                client.write(Frame(.windowUpdate, on: try client.open("KV/Put").id, number: Int(Int32.max)))
                gateway.settle()
            }
            #expect(!client.socket.isActive)
        }
    }

    @Test("Headers may have five CONTINUATION frames", arguments: [5, 6])
    func continuations(count: Int) throws {
        try EmbeddedGateway.run { gateway, client in
            client.write(Frame(.headers, on: 1))
            client.write(Frame(.continuation, on: 1), times: count - 1)
            client.write(Frame(.continuation, flags: Frame.endOfHeaders, on: 1, Frame(headers: putHeaders, on: 1).body))
            gateway.settle()
            #expect(client.socket.isActive == (count == 5) && gateway.server.totals.calls.used == (count == 5 ? 1 : 0))
        }
    }

    @Test("Headers count with their decoded size", arguments: [390, 391])
    func headerSize(count: Int) throws {
        try EmbeddedGateway.run { gateway, client in
            // This byte stands for `:method: GET`, which counts 42 bytes.
            client.write(Frame(.headers, flags: Frame.endOfHeaders, on: 1, ByteBuffer(repeating: 0x82, count: count)))
            gateway.settle()
            #expect(client.socket.isActive == (count == 390))
        }
    }

    @Test("A client whose socket is full cannot make frames pile up", arguments: [false, true])
    func queuedFrames(withCalls: Bool) throws {
        try EmbeddedGateway.run(with: { $0.limits.callsOfConnection = 100 }) { gateway, client in
            client.socket.isWritable = false
            for _ in 0..<14 {
                #expect(client.socket.isActive)
                let refused = try (0..<(withCalls ? 99 : 0)).map { _ in try client.open("KV/Unknown") }
                if !withCalls { client.write(Self.ping, times: 99) }
                gateway.advance(by: .seconds(1))
                for stream in refused { stream.cancel() }
            }
            #expect(!client.socket.isActive)
        }
    }

    @Test("Replies count while the socket is full, and a short one does not wait for a long one")
    func fullSocket() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.put("a", String(repeating: "v", count: 60_000))
            client.socket.isWritable = false
            let long = try client.open("KV/Range", range)
            let cancelled = try client.open("KV/Range", range)
            let short = try client.open("KV/Put", PBPut("b"))
            gateway.settle()
            cancelled.cancel()
            #expect((60_000..<61_000).contains(gateway.server.totals.unsentBytes.used) && !short.hasEnded)
            client.socket.isWritable = true
            client.socket.pipeline.fireChannelWritabilityChanged()
            #expect(try long.replies(as: PBRangeReply.self).count == 1 && gateway.server.totals.unsentBytes.used == 0)
            #expect(client.frames.suffix(2).map(\.stream) == [short.id, long.id])
        }
    }

    @Test("Neither pings nor a window that opens byte by byte count as reading")
    func trickle() throws {
        try EmbeddedGateway.run(with: { $0.limits.unsentBytesOfConnection = 100_000 }) { gateway, client in
            try client.put("a", String(repeating: "v", count: 200_000))
            let slow = try client.open("KV/Range", range)
            slow.reads = false
            for _ in 0..<32 {
                client.write(Self.ping)
                client.write(Frame(.windowUpdate, on: slow.id, number: 1))
                gateway.advance(by: .seconds(1))
            }
            #expect(!client.socket.isActive && slow.received.count > 65535)
        }
    }

    @Test("A stream that takes no requests gets no window, until it takes them again")
    func backpressure() throws {
        try EmbeddedGateway.run { gateway, client in
            let watch = try client.open("Watch/Watch")
            try watch.send(PBWatch.with { $0.createRequest.key = data("a") })
            watch.reads = false
            gateway.settle()
            try client.put("a", String(repeating: "v", count: 200_000))
            let request = PBWatch.with { $0.createRequest.key = Data(repeating: 1, count: 2000) }
            for _ in 0..<1000 { try watch.send(request) }
            try client.put("b")
            #expect(!watch.unsent.isEmpty)
            watch.reads = true
            #expect(try watch.replies().count(where: \.created) == 1001)
        }
    }

    @Test("A request may arrive in any pieces", arguments: [1, 7, 1000], [false, true])
    func pieces(size: Int, isPadded: Bool) throws {
        try EmbeddedGateway.run { gateway, client in
            let message = Array(buffer: try Format.grpc.encode(PBPut("a", "value")))
            let body = ByteBuffer(bytes: isPadded ? [2] + message + [0, 0] : message)
            var bytes = Frame(headers: putHeaders, on: 1).bytes
            bytes.writeImmutableBuffer(
                Frame(.data, flags: Frame.end | (isPadded ? Frame.padded : 0), on: 1, body).bytes)
            while bytes.readableBytes > 0, let piece = bytes.readSlice(length: min(size, bytes.readableBytes)) {
                try client.socket.writeInbound(piece)
            }
            gateway.settle()
            #expect(client.frames.last?.headers == ["grpc-status": "0"] && gateway.cluster.machine.revision == 2)
        }
    }

    @Test("A client that still sends gets the whole reply, and then a reset without an error")
    func earlyReply() throws {
        try EmbeddedGateway.run { gateway, client in
            let stream = try client.open("KV/Unknown")
            #expect(stream.failure?.code == .unimplemented)
            #expect(client.frames.dropLast().last?.headers[":status"] == "200")
            #expect(client.frames.last?.kind == .reset && client.frames.last?.numbers == [0])
            #expect(gateway.server.totals.calls.used == 0)
        }
    }

    @Test("A stream of JSON has a line for each request, and ends after the last")
    func json() throws {
        try EmbeddedGateway.run { gateway, client in
            let stream = try client.open("", headers: [":path": "/v3/lease/keepalive", "content-type": "text/plain"])
            for request in [#"{"ID":7}"#, #"{"ID":8}"#, ""] {
                #expect(!stream.hasEnded)
                stream.send(bytes: ByteBuffer(string: request), isLast: request.isEmpty)
                gateway.advance(by: .seconds(1))
            }
            let lines = stream.received.readBytes(stream.received.count).count { $0 == UInt8(ascii: "\n") }
            #expect(lines == 2 && stream.hasEnded)
            #expect(client.frames.last?.headers == [":status": "200", "content-type": "application/json"])
        }
    }

    @Test("A shutdown serves the calls that were on their way, and none after the last that it names")
    func shutdown() throws {
        try EmbeddedGateway.run { gateway, client in
            client.answersPings = false
            client.socket.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            gateway.settle()
            #expect(client.frames.suffix(2).map(\.kind) == [.goAway, .ping])
            let early = try client.open("KV/Put", PBPut("a"))
            client.write(Frame(.ping, flags: Frame.ack, Self.ping.body))
            _ = try client.open("KV/Put", PBPut("b"))
            #expect(try early.replies(as: PBPutReply.self).count == 1 && gateway.cluster.machine.revision == 2)
            #expect(client.frames.filter { $0.kind == .goAway }.map(\.numbers) == [[Int(Int32.max), 0], [1, 0]])
            #expect(!client.socket.isActive)
        }
    }

    @Test("A wrong preface closes the connection at once, and missing settings after a while")
    func preface() throws {
        try EmbeddedGateway.run { gateway, _ in
            let wrong = try gateway.connect(http2: false)
            let silent = try gateway.connect(http2: false)
            wrong.send("PRINT")
            silent.send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            #expect(!wrong.socket.isActive && silent.socket.isActive)
            gateway.advance(by: .seconds(31))
            #expect(!silent.socket.isActive)
        }
    }
}
#endif
