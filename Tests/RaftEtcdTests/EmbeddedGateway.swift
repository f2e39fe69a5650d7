#if Etcd
import Foundation
import NIOCore
import NIOEmbedded
import NIOHPACK
import NIOHTTP2
import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

/// The gateway on an embedded event loop. Its tasks run there too, so a test is synchronous and owns the time.
final class EmbeddedGateway {
    let cluster = TestCluster(KeyValueMachine())
    let loop = EmbeddedEventLoop()
    let server: EtcdServer
    /// Whether new clients find the gateway closed.
    var isClosed = false
    private var clients: [Client] = []
    /// The work that the worker has begun, until ``work()`` does it.
    private var offloaded: [() -> Void] = []

    private init(_ options: EtcdGateway.Options) {
        server = EtcdServer(cluster, options, on: loop, meter: GatewayMeter(tracer: options.tracer))
        server.worker.offload = { [unowned self] in offloaded.append($0) }
        server.snapshots.offload = server.worker.offload
    }

    /// Runs a test, and then checks that the clients which have left hold no memory.
    static func run(
        with change: (inout EtcdGateway.Options) -> Void = { _ in },
        _ body: (EmbeddedGateway, Client) throws -> Void
    ) throws {
        var options = EtcdGateway.Options()
        change(&options)
        let gateway = EmbeddedGateway(options)
        defer {
            for client in gateway.clients { client.disconnect() }
            gateway.work()
            gateway.server.stop()
            gateway.advance(by: .seconds(10))
            let server = gateway.server
            let held = [
                server.openCalls, server.requestBytes.commands, server.requestBytes.reads, server.unsentBytes,
                server.watches.bytes, server.batches.window.weight, server.snapshots.count,
            ]
            #expect(held.allSatisfy { $0 == 0 }, "\(held)")
        }
        try body(gateway, try gateway.connect())
    }

    func connect(as role: ClientRole = .operate, http2: Bool = true, usesTLS: Bool = false) throws -> Client {
        clients.append(try Client(of: self, role: role, http2: http2, usesTLS: usesTLS))
        settle()
        return clients[clients.count - 1]
    }

    /// Runs the event loop and carries bytes until nothing moves.
    func settle() {
        repeat { loop.run() } while clients.map({ $0.carryBytes() }).contains(true)
    }

    /// Does the jobs of the worker.
    func work(atMost count: Int = .max) {
        settle()
        for _ in 0..<count {
            guard let job = offloaded.popLast() else { return }
            job()
            settle()
        }
    }

    func advance(by time: TimeAmount) {
        settle()
        loop.advanceTime(by: time)
        settle()
    }
}

/// A client of gRPC, or of bytes.
final class Client {
    let socket: EmbeddedChannel
    /// The bytes that a client without HTTP/2 has received.
    var text = ""
    private(set) var hasGoAway = false
    fileprivate unowned let gateway: EmbeddedGateway
    private let frames: EmbeddedChannel?
    private var streams: [HTTP2StreamID: ClientStream] = [:]

    fileprivate init(of gateway: EmbeddedGateway, role: ClientRole, http2: Bool, usesTLS: Bool) throws {
        self.gateway = gateway
        socket = EmbeddedChannel(loop: gateway.loop)
        frames = http2 ? EmbeddedChannel(handler: NIOHTTP2Handler(mode: .client), loop: gateway.loop) : nil
        for channel in [socket, frames] {
            channel?.connect(to: try .init(unixDomainSocketPath: "/test"), promise: nil)
        }
        try gateway.server.accept(socket, as: role, usesTLS: usesTLS).servesOnlyPages = gateway.isClosed
        write(.windowUpdate(windowSizeIncrement: 1 << 30), to: .rootStream)
    }

    func disconnect() { for channel in [socket, frames] { channel?.close(promise: nil) } }

    func write(_ payload: HTTP2Frame.FramePayload, to stream: HTTP2StreamID) {
        frames?.writeAndFlush(HTTP2Frame(streamID: stream, payload: payload), promise: nil)
    }

    /// Sends bytes, and returns those that have come since the last call.
    @discardableResult
    func send(_ bytes: String) -> String {
        _ = try? socket.writeInbound(ByteBuffer(string: bytes))
        gateway.settle()
        return exchange(&text, with: "")
    }

    fileprivate func carryBytes() -> Bool {
        var hasMoved = false
        var sent = ByteBuffer()
        while let bytes = try? frames?.readOutbound(as: ByteBuffer.self) { sent.writeImmutableBuffer(bytes) }
        if sent.readableBytes > 0, socket.isActive {
            _ = try? socket.writeInbound(sent)
            hasMoved = true
        }
        while let bytes = try? socket.readOutbound(as: ByteBuffer.self) {
            if let frames { _ = try? frames.writeInbound(bytes) } else { text += String(buffer: bytes) }
            hasMoved = true
        }
        while let frame = try? frames?.readInbound(as: HTTP2Frame.self) {
            if case .goAway = frame.payload { hasGoAway = true }
            streams[frame.streamID]?.receive(frame.payload)
        }
        return hasMoved
    }

    /// Begins a call. Nothing moves until its replies are asked for.
    func open(_ name: String, _ request: (any SwiftProtobuf.Message)? = nil, headers: HPACKHeaders = [:]) throws
        -> ClientStream
    {
        let stream = ClientStream(HTTP2StreamID(2 * streams.count + 1), of: self)
        streams[stream.id] = stream
        let package =
            name.hasPrefix("Lock") ? "v3lockpb" : name.hasPrefix("Election") ? "v3electionpb" : "etcdserverpb"
        var all: HPACKHeaders = [
            ":method": "POST", ":scheme": "http", ":path": "/\(package).\(name)",
            "content-type": "application/grpc",
        ]
        all.add(contentsOf: headers)
        write(.headers(.init(headers: all)), to: stream.id)
        if let request { try stream.send(request, isLast: true) }
        return stream
    }

    @discardableResult
    func call<Reply: SwiftProtobuf.Message>(
        _ name: String, _ request: some SwiftProtobuf.Message, as: Reply.Type = PBHeaderReply.self
    ) throws
        -> Reply
    {
        let stream = try open(name, request)
        let replies = try stream.replies(as: Reply.self)
        if let failure = stream.failure { throw failure }
        return try #require(replies.first)
    }

    func put(_ key: String, _ value: String = "", lease: Int64 = 0) throws {
        try call("KV/Put", PBPut(key, value, lease: lease))
    }

    func grant(_ id: Int64) throws {
        try call(
            "Lease/LeaseGrant",
            PBGrant.with {
                $0.id = id
                $0.ttl = 10
            })
    }
}

/// The client's side of one call.
final class ClientStream {
    let id: HTTP2StreamID
    /// Whether the client reads. If not, the stream's window closes after 64 KiB.
    var reads = true { didSet { openWindow() } }
    private unowned let client: Client
    private var received = RequestBuffer()
    private var usedWindow = 0
    private var ending: EtcdError?
    private(set) var hasEnded = false

    fileprivate init(_ id: HTTP2StreamID, of client: Client) {
        self.id = id
        self.client = client
    }

    var failure: EtcdError? {
        client.gateway.settle()
        return ending
    }

    func send(_ request: some SwiftProtobuf.Message, isLast: Bool = false) throws {
        send(bytes: try Format.grpc.encode(request), isLast: isLast)
    }

    func send(bytes: ByteBuffer, isLast: Bool = false) {
        client.write(.data(.init(data: .byteBuffer(bytes), endStream: isLast)), to: id)
    }

    func cancel() {
        client.write(.rstStream(.cancel), to: id)
        client.gateway.settle()
    }

    /// Returns the replies since the last call.
    func replies<Reply: SwiftProtobuf.Message>(as: Reply.Type = PBWatchReply.self) throws -> [Reply] {
        client.gateway.settle()
        var replies: [Reply] = []
        while let bytes = try received.readMessage(atMost: .max) {
            replies.append(try Reply(serializedBytes: bytes))
        }
        return replies
    }

    fileprivate func receive(_ payload: HTTP2Frame.FramePayload) {
        if case .data(let frame) = payload, case .byteBuffer(let bytes) = frame.data {
            received.append(bytes)
            usedWindow += bytes.readableBytes
            openWindow()
        } else if case .headers(let frame) = payload, frame.endStream {
            hasEnded = true
            let code = frame.headers.first(name: "grpc-status").flatMap { Int32($0) }.flatMap(EtcdError.Code.init)
            ending = code.map { EtcdError($0, frame.headers.first(name: "grpc-message") ?? "") }
        }
    }

    private func openWindow() {
        guard reads, usedWindow > 30_000 else { return }
        client.write(.windowUpdate(windowSizeIncrement: exchange(&usedWindow, with: 0)), to: id)
    }
}

func data(_ text: String) -> Data { Data(text.utf8) }

extension PBPut {
    init(_ key: String, _ value: String = "", lease: Int64 = 0) {
        self = .with {
            $0.key = data(key)
            $0.value = data(value)
            $0.lease = lease
        }
    }
}
#endif
