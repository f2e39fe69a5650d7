import NIOCore
import NIOPosix
import RaftCore
import RaftMemory
import RaftTracing
import RaftTransportWebSocket
import Synchronization
import TestHelpers

let oldSecret = String(repeating: "o", count: 32)
let newSecret = String(repeating: "n", count: 40)

struct Register: StateMachine, Codable {
    private(set) var value = 0

    mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
        value = command
        return value
    }
}

/// A process with its transport, its secrets and its log.
struct TestHost {
    let directory: TemporaryDirectory
    let transport: WebSocketTransport
    let port: Int
    private let sink = MemorySink()
    private let tracer: RaftTracer

    init(secrets: [String] = [oldSecret]) async throws {
        directory = try TemporaryDirectory()
        tracer = RaftTracer(sink: sink, level: .info)
        var options = WebSocketTransport.Options(
            secretsFile: try directory.write(secrets.joined(separator: "\n"), to: "secrets"))
        options.allowInsecureTCP = true
        transport = try WebSocketTransport(options, tracer: tracer)
        port = try await freePort()
    }

    var log: String { sink.events.map { "\($0.message) \($0.fields)" }.joined(separator: "\n") }

    func logs(_ text: String) async -> Bool { await eventually { log.contains(text) } }

    func address(_ path: String = "/raft") -> String { "ws://127.0.0.1:\(port)\(path)" }

    func start(_ id: NodeID = 1, on address: String? = nil) async throws -> Raft<Register> {
        try await Raft.start(
            Register(), as: id, storage: .memory,
            transport: .webSocket(transport, listeningOn: [address ?? self.address()]), tracer: tracer)
    }

    /// Runs `body` while a node without a cluster listens.
    func withNode(on address: String? = nil, _ body: (Raft<Register>) async throws -> Void) async throws {
        let raft = try await start(on: address)
        do {
            try await body(raft)
        } catch {
            await raft.shutdown()
            throw error
        }
        await raft.shutdown()
    }

    /// Sends a request for a WebSocket, and waits for the response.
    func request(
        _ path: String = "/raft", authorization: String? = "Bearer \(oldSecret)", upgrades: Bool = true
    ) async throws -> RawClient {
        var lines = ["GET \(path) HTTP/1.1", "Host: node"]
        if let authorization { lines.append("Authorization: \(authorization)") }
        if upgrades { lines += ["Upgrade: websocket", "Connection: upgrade"] }
        lines += ["Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==", "", ""]
        let client = try await RawClient(to: port)
        client.send(Array(lines.joined(separator: "\r\n").utf8))
        _ = await eventually { client.text.contains("\r\n\r\n") }
        return client
    }
}

/// A TCP connection that records what it receives.
final class RawClient: Sendable {
    private final class Recorder: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        let bytes = Mutex<[UInt8]>([])

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            bytes.withLock { $0 += unwrapInboundIn(data).readableBytesView }
        }
    }

    private let recorder = Recorder()
    private let channel: any Channel

    init(to port: Int) async throws {
        channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { [recorder] in $0.pipeline.addHandler(recorder) }
            .connect(host: "127.0.0.1", port: port).get()
    }

    deinit { channel.close(promise: nil) }

    var bytes: [UInt8] { recorder.bytes.withLock { $0 } }
    var text: String { String(decoding: bytes, as: UTF8.self) }
    var status: Int? { text.split(separator: " ").dropFirst().first.flatMap { Int($0) } }

    func send(_ bytes: [UInt8]) { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }

    func waitUntilClosed() async throws { try await channel.closeFuture.get() }
}
