import NIOCore
import NIOHTTP1
import NIOPosix
import RaftTransportWebSocket
import ServiceLifecycle

typealias Request = NIOHTTPServerRequestFull

struct Response: Sendable {
    var status: HTTPResponseStatus
    var text: String
}

/// A connection, after its first request has shown who is at the other end.
enum Accepted: Sendable {
    case client(NIOAsyncChannel<Request, HTTPServerResponsePart>)
    case member(MemberConnection)
}

/// Wraps a channel for a task. NIO needs the wrapper until the channel is closed, also if the server drops it.
func wrap<Inbound, Outbound>(_ channel: any Channel) throws -> NIOAsyncChannel<Inbound, Outbound> {
    let connection = try NIOAsyncChannel<Inbound, Outbound>(wrappingChannelSynchronously: channel)
    channel.closeFuture.whenComplete { _ in withExtendedLifetime(connection) {} }
    return connection
}

/// Answers HTTP requests of this host. When the process is to stop, it finishes the requests under way.
struct HTTPServer: Service {
    let port: Int
    /// The greatest number of clients at a time. With more, the node could run out of open files.
    var maximumConnections = 500
    /// The transport of the nodes whose members connect to this port too; nil if they do not.
    var members: WebSocketTransport?
    let answer: @Sendable (Request) async -> Response

    func run() async throws {
        // One event loop for all, so that none is accepted behind the end of the server.
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton.next())
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: "127.0.0.1", port: port) { channel in
                channel.eventLoop.makeCompletedFuture { (channel, try configure(channel)) }
            }
        try await withGracefulShutdownHandler {
            try await server.executeThenClose { connections in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    var count = 0
                    // A closed server still gives the accepted connections. Each must be served.
                    for try await (channel, accepted) in connections {
                        // At the limit, further clients wait until another one has left.
                        if count < maximumConnections { count += 1 } else { _ = try await group.next() }
                        // An error ends this connection only.
                        group.addTask { try? await serve(channel, accepted) }
                    }
                }
            }
        } onGracefulShutdown: {
            server.channel.close(promise: nil)
        }
    }

    private func configure(_ channel: any Channel) throws -> EventLoopFuture<Accepted> {
        let upgraders = members.map { [MemberConnection.upgrader(for: channel, of: $0)] } ?? []
        let upgrade = NIOTypedHTTPServerUpgradeConfiguration<Accepted>(upgraders: upgraders) { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(NIOHTTPServerRequestAggregator(maxContentLength: 1024))
                return .client(try wrap(channel))
            }
        }
        return try channel.pipeline.syncOperations.configureUpgradableHTTPServerPipeline(
            configuration: NIOUpgradableHTTPServerPipelineConfiguration(upgradeConfiguration: upgrade))
    }

    private func serve(_ channel: any Channel, _ accepted: EventLoopFuture<Accepted>) async throws {
        defer { channel.close(promise: nil) }
        // The server does not wait for a connection that has sent no request.
        let connection = try await withTaskCancellationOrGracefulShutdownHandler {
            try await accepted.get()
        } onCancelOrGracefulShutdown: {
            channel.close(promise: nil)
        }
        switch connection {
        case .client(let client): try await serve(client)
        case .member(let member): try await member.serve()
        }
    }

    private func serve(_ connection: NIOAsyncChannel<Request, HTTPServerResponsePart>) async throws {
        try await connection.executeThenClose { requests, output in
            for try await request in requests.cancelOnGracefulShutdown() {
                let response = if let rejection = rejection(of: request) { rejection } else { await answer(request) }
                let body = ByteBuffer(string: response.text + "\n")
                let headers: HTTPHeaders = ["content-type": "text/plain", "content-length": "\(body.readableBytes)"]
                let head = HTTPResponseHead(version: .http1_1, status: response.status, headers: headers)
                try await output.write(contentsOf: [.head(head), .body(.byteBuffer(body)), .end(nil)])
                guard request.head.isKeepAlive else { return }
            }
        }
    }

    private func rejection(of request: Request) -> Response? {
        let headers = request.head.headers
        // Any web page can make a browser on this host send a request.
        if headers.contains(name: "origin") {
            return Response(status: .forbidden, text: "web pages may not use this server")
        }
        guard headers["upgrade"] == ["websocket"] else { return nil }
        return Response(status: .forbidden, text: "only members may open a WebSocket")
    }
}
