import NIOCore
import NIOHTTP1
import NIOPosix
import ServiceLifecycle

typealias Request = NIOHTTPServerRequestFull

struct Response: Sendable {
    var status: HTTPResponseStatus
    var text: String
}

/// Answers HTTP requests of this host. When the process is to stop, it finishes the requests under way.
struct HTTPServer: Service {
    private typealias Connection = NIOAsyncChannel<Request, HTTPServerResponsePart>

    let port: Int
    /// The greatest number of clients at a time. With more, the node could run out of open files.
    var maximumConnections = 500
    let answer: @Sendable (Request) async -> Response

    func run() async throws {
        // One event loop for all, so that none is accepted behind the end of the server.
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton.next())
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(host: "127.0.0.1", port: port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    try pipeline.configureHTTPServerPipeline()
                    try pipeline.addHandler(NIOHTTPServerRequestAggregator(maxContentLength: 1024))
                    let connection = try Connection(wrappingChannelSynchronously: channel)
                    // NIO needs each connection until it is closed, also if the server drops it.
                    channel.closeFuture.whenComplete { _ in withExtendedLifetime(connection) {} }
                    return connection
                }
            }
        try await withGracefulShutdownHandler {
            try await server.executeThenClose { connections in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    var count = 0
                    // A closed server still gives the accepted connections. Each must be served.
                    for try await connection in connections {
                        // At the limit, further clients wait until another one has left.
                        if count < maximumConnections { count += 1 } else { _ = try await group.next() }
                        // An error ends this connection only.
                        group.addTask { try? await serve(connection) }
                    }
                }
            }
        } onGracefulShutdown: {
            server.channel.close(promise: nil)
        }
    }

    private func serve(_ connection: Connection) async throws {
        try await connection.executeThenClose { requests, output in
            for try await request in requests.cancelOnGracefulShutdown() {
                // Any web page can make a browser on this host send a request.
                let response =
                    request.head.headers.contains(name: "origin")
                    ? Response(status: .forbidden, text: "web pages may not use this server") : await answer(request)
                let body = ByteBuffer(string: response.text + "\n")
                let headers: HTTPHeaders = ["content-type": "text/plain", "content-length": "\(body.readableBytes)"]
                let head = HTTPResponseHead(version: .http1_1, status: response.status, headers: headers)
                try await output.write(contentsOf: [.head(head), .body(.byteBuffer(body)), .end(nil)])
                guard request.head.isKeepAlive else { return }
            }
        }
    }
}
