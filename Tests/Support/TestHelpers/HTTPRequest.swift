import NIOCore
public import NIOHTTP1
import NIOPosix
import Synchronization

private let nextPort = Atomic(Int.random(in: 10_000..<30_000))

/// Returns a TCP port of this host that is not in use, and that this process has not got before.
///
/// The port is below those that the system gives to other connections, so that it stays free.
public func freePort() async throws -> Int {
    for _ in 0..<100 {
        let port = nextPort.add(1, ordering: .relaxed).oldValue
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        guard let listener = try? await bootstrap.bind(host: "127.0.0.1", port: port).get() else { continue }
        try await listener.close()
        return port
    }
    throw ChannelError.unknownLocalAddress
}

/// Sends an HTTP request to a port of this host, over a connection of its own.
/// - Returns: The status, and the text without the line break at its end.
public func sendHTTPRequest(
    _ method: HTTPMethod, _ path: String, body: String = "", to port: Int
) async throws -> (status: HTTPResponseStatus, text: String) {
    // A refused connection must not be wrapped: the wrapper insists on being used.
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        .connect(host: "127.0.0.1", port: port).get()
    let connection = try await channel.eventLoop.submit {
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHTTPClientHandlers()
        try pipeline.addHandler(NIOHTTPClientResponseAggregator(maxContentLength: 1 << 20))
        return try NIOAsyncChannel<NIOHTTPClientResponseFull, HTTPClientRequestPart>(
            wrappingChannelSynchronously: channel)
    }.get()
    return try await connection.executeThenClose { responses, output in
        let headers: HTTPHeaders = ["host": "127.0.0.1", "content-length": "\(body.utf8.count)"]
        let head = HTTPRequestHead(version: .http1_1, method: method, uri: path, headers: headers)
        try await output.write(contentsOf: [.head(head), .body(.byteBuffer(ByteBuffer(string: body))), .end(nil)])
        for try await response in responses {
            let text = response.body.map { String(buffer: $0) } ?? ""
            return (response.head.status, String(text.dropLast()))
        }
        throw ChannelError.eof
    }
}
