#if Etcd
import Foundation
import NIOCore
import NIOEmbedded
import RaftCore
import RaftDaemon
import RaftKeyValue
import SwiftProtobuf
import Synchronization
import Testing

@testable import RaftEtcd
@testable import RaftTesting

/// Holds back the answers of a cluster, as one does that has just lost its quorum.
final class Stall: Sendable {
    /// Nil while answers pass.
    private let waiting = Mutex<[CheckedContinuation<Void, Never>]?>(nil)

    func begin() { waiting.withLock { $0 = $0 ?? [] } }

    func end() { for answer in waiting.withLock({ $0.take() }) ?? [] { answer.resume() } }

    fileprivate func wait() async {
        guard waiting.withLock({ $0 != nil }) else { return }
        await withCheckedContinuation { answer in waiting.withLock { $0?.append(answer) } }
    }
}

/// The gateway on an embedded event loop. Its tasks run there too, so a test is synchronous and owns the time.
final class EmbeddedGateway {
    let cluster: TestCluster<KeyValueMachine>
    let stall = Stall()
    let loop = EmbeddedEventLoop()
    /// The server that gets new clients.
    var server: EtcdServer { servers[servers.count - 1] }
    /// Whether new clients find the gateway closed.
    var isClosed = false
    private let options: EtcdGateway.Options
    private let totals: Totals
    private var servers: [EtcdServer] = []
    private var clients: [Client] = []
    /// The steps that the workers have begun, until ``work(of:atMost:)`` runs them.
    private var offloaded: [(worker: KeyPath<EtcdServer, Worker>, run: () -> Void)] = []

    private init(_ machine: KeyValueMachine, _ options: EtcdGateway.Options) {
        cluster = TestCluster(machine) { [stall] in await stall.wait() }
        self.options = options
        totals = Totals(options.limits)
        addThread()
    }

    /// Gives later clients another server, as if they were on another thread.
    func addThread() {
        let meter = GatewayMeter(tracer: options.tracer)
        servers.append(EtcdServer(cluster, options, totals: totals, on: loop, meter: meter))
        for worker in [\EtcdServer.worker, \.shortWorker, \.hashWorker] {
            server[keyPath: worker].offload = { [unowned self] in offloaded.append((worker, $0)) }
        }
        server.offloadSnapshot = server.hashWorker.offload
    }

    /// Runs a test, and then checks that the clients which have left hold no memory.
    static func run(
        on machine: KeyValueMachine = KeyValueMachine(),
        with change: (inout EtcdGateway.Options) -> Void = { _ in },
        _ body: (EmbeddedGateway, Client) throws -> Void
    ) throws {
        var options = EtcdGateway.Options()
        options.passwords = PasswordHasher { $0() }
        change(&options)
        let gateway = EmbeddedGateway(machine, options)
        defer {
            gateway.stall.end()
            for client in gateway.clients { client.disconnect() }
            gateway.work()
            for server in gateway.servers { server.stop() }
            gateway.advance(by: .seconds(10))
            let totals = gateway.totals
            let held = [
                totals.calls, totals.commandBytes, totals.readBytes, totals.unsentBytes, totals.watchBytes,
                totals.commandWeight, totals.workers, totals.snapshots, totals.unauthenticatedBytes, totals.hashes,
            ].map(\.used)
            #expect(held.allSatisfy { $0 == 0 }, "\(held)")
            #expect(totals.unfinishedLists.bytes == 0)
        }
        try body(gateway, try gateway.connect())
    }

    func connect(as role: ClientRole = .operate, http2: Bool = true) throws -> Client {
        clients.append(try Client(of: self, role: role, http2: http2))
        settle()
        return clients[clients.count - 1]
    }

    /// Runs the event loop and carries bytes until nothing moves.
    func settle() {
        repeat { loop.run() } while clients.map({ $0.carryBytes() }).contains(true)
    }

    /// Runs the steps of one kind of worker, or of all.
    func work(of worker: KeyPath<EtcdServer, Worker>? = nil, atMost count: Int = .max) {
        settle()
        for _ in 0..<count {
            guard let index = offloaded.lastIndex(where: { worker == nil || $0.worker == worker }) else { return }
            offloaded.remove(at: index).run()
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
    /// The gateway's end.
    private(set) weak var connection: Connection?
    /// The bytes that a client without HTTP/2 has received.
    var text = ""
    /// The frames other than data that the client has received.
    private(set) var frames: [Frame] = []
    var answersPings = true
    var hasGoAway: Bool { frames.contains { $0.kind == .goAway } }
    fileprivate unowned let gateway: EmbeddedGateway
    private let decoder: FrameDecoder?
    private var unsent = ByteBuffer()
    private var streams: [Int32: ClientStream] = [:]

    fileprivate init(of gateway: EmbeddedGateway, role: ClientRole, http2: Bool) throws {
        self.gateway = gateway
        socket = EmbeddedChannel(loop: gateway.loop)
        decoder = http2 ? FrameDecoder() : nil
        socket.connect(to: try .init(unixDomainSocketPath: "/test"), promise: nil)
        connection = try gateway.server.accept(socket, as: role)
        connection?.servesOnlyPages = gateway.isClosed
        guard http2 else { return }
        unsent.writeString("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        write(Frame(.settings))
        write(Frame(.windowUpdate, number: 1 << 30))
    }

    func disconnect() { socket.close(promise: nil) }

    func write(_ frame: Frame, times: Int = 1) {
        let bytes = frame.bytes
        for _ in 0..<times { unsent.writeImmutableBuffer(bytes) }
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
        let sent = exchange(&unsent, with: ByteBuffer())
        if sent.readableBytes > 0, socket.isActive {
            _ = try? socket.writeInbound(sent)
            hasMoved = true
        }
        while let bytes = try? socket.readOutbound(as: ByteBuffer.self) {
            if let decoder { decoder.append(bytes) } else { text += String(buffer: bytes) }
            hasMoved = true
        }
        while let frame = decoder?.next() {
            if frame.kind != .data { frames.append(frame) }
            if frame.kind == .settings, frame.flags == 0 { write(Frame(.settings, flags: Frame.ack)) }
            if frame.kind == .ping, frame.flags == 0, answersPings { write(Frame(.ping, flags: Frame.ack, frame.body)) }
            streams[frame.stream]?.receive(frame)
        }
        return hasMoved
    }

    /// Begins a call. Nothing moves until its replies are asked for.
    func open(_ name: String, _ request: (any SwiftProtobuf.Message)? = nil, headers: [String: String] = [:]) throws
        -> ClientStream
    {
        let stream = ClientStream(Int32(2 * streams.count + 1), of: self)
        streams[stream.id] = stream
        let package =
            name.hasPrefix("Lock") ? "v3lockpb" : name.hasPrefix("Election") ? "v3electionpb" : "etcdserverpb"
        let usual = [
            ":method": "POST", ":scheme": "http", ":path": "/\(package).\(name)",
            "content-type": "application/grpc",
        ]
        write(Frame(headers: usual.merging(headers) { $1 }, on: stream.id))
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
    let id: Int32
    /// Whether the client reads. If not, the stream's window closes after 64 KiB.
    var reads = true { didSet { openWindow() } }
    private unowned let client: Client
    /// The frames that wait for the server's window.
    private(set) var unsent: [Frame] = []
    private var sendWindow = HTTP2Codec.streamWindow
    var received = RequestBuffer()
    /// The size of all data that has arrived.
    private(set) var bodyBytes = 0
    private var usedWindow = 0
    private var ending: EtcdError?
    private(set) var hasEnded = false

    fileprivate init(_ id: Int32, of client: Client) {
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
        var bytes = bytes
        repeat {
            let body = bytes.readSlice(length: min(bytes.readableBytes, 16384)) ?? ByteBuffer()
            unsent.append(Frame(.data, flags: isLast && bytes.readableBytes == 0 ? Frame.end : 0, on: id, body))
        } while bytes.readableBytes > 0
        sendWithinWindow()
    }

    private func sendWithinWindow() {
        while let frame = unsent.first, frame.body.readableBytes <= sendWindow {
            sendWindow -= frame.body.readableBytes
            client.write(unsent.removeFirst())
        }
    }

    func cancel() {
        client.write(Frame(.reset, on: id, number: 8))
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

    fileprivate func receive(_ frame: Frame) {
        if frame.kind == .data {
            received.append(frame.body)
            bodyBytes += frame.body.readableBytes
            usedWindow += frame.body.readableBytes
            openWindow()
        } else if frame.kind == .windowUpdate {
            sendWindow += frame.numbers[0]
            sendWithinWindow()
        }
        guard frame.flags & Frame.end != 0 else { return }
        hasEnded = true
        let code = frame.headers["grpc-status"].flatMap { Int32($0) }.flatMap(EtcdError.Code.init)
        ending = code.map { EtcdError($0, frame.headers["grpc-message"] ?? "") }
    }

    private func openWindow() {
        guard reads, usedWindow > 30_000 else { return }
        client.write(Frame(.windowUpdate, on: id, number: exchange(&usedWindow, with: 0)))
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
