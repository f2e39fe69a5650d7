package import NIOCore
package import RaftCore
import RaftMembership
package import RaftNetwork

/// A connection to one node, with callbacks. `RaftClient` is built on it, and load generators use it directly.
///
/// Confined to its event loop: call all methods there. Completions run there too, so the next request needs no change
/// of threads. Requests are pipelined; those made in one tick of the loop are sent in one write.
package final class ClientConnection {
    /// A callback for the response. Called once, on the event loop. An error from the node is a failure.
    package typealias Completion = (Result<ClientResponse, RaftError>) -> Void

    /// The node's hello.
    package let server: ServerHello
    private let handler: ClientChannelHandler
    /// The time of the hello, or of the last call that `RaftClient` has made here with success.
    var lastSuccess = NIODeadline.now()

    init(server: ServerHello, handler: ClientChannelHandler) {
        self.server = server
        self.handler = handler
    }

    /// Connects and exchanges hellos. Call this on `eventLoop`; `completion` is called there, once.
    ///
    /// Fails with `unreachable` if no node listens or answers in time, or if one side rejects the certificate of the
    /// other; with `protocolBroken` if the peer does not speak this protocol, and with `overloaded` or `stopped` if the
    /// node rejected the connection.
    /// - Parameter certificates: The certificates for TCP. Nil for plaintext.
    package static func connect(
        to address: RaftAddress, on eventLoop: any EventLoop,
        options: ClientConnectionOptions = ClientConnectionOptions(), certificates: Certificates? = nil,
        completion: @escaping (Result<ClientConnection, RaftError>) -> Void
    ) {
        eventLoop.preconditionInEventLoop()
        let handler = ClientChannelHandler(address: "\(address)", options: options, connected: completion)
        let bound = NIOLoopBound(handler, eventLoop: eventLoop)
        let connecting = ClientConnector.connect(
            to: address, eventLoop: eventLoop, timeout: TimeAmount(options.connectTimeout),
            allowedUserIDs: options.allowedUserIDs, certificates: certificates
        ) { channel in
            channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(bound.value) }
        }
        connecting.assumeIsolated().whenFailure { error in
            var failure = RaftError(.unreachable, "\(address) cannot be reached: \(ConnectFailure.reason(error))")
            failure.isUnroutable = ConnectFailure.isUnroutable(error)
            handler.end(failure)
        }
    }

    /// Exchanges hellos on a channel that is active already. Call this on its event loop.
    static func performHandshake(
        _ node: String, on channel: any Channel, options: ClientConnectionOptions,
        completion: @escaping (Result<ClientConnection, RaftError>) -> Void
    ) {
        let handler = ClientChannelHandler(address: node, options: options, connected: completion)
        do {
            try channel.pipeline.syncOperations.addHandler(handler)
            handler.channelActive(context: try channel.pipeline.syncOperations.context(handler: handler))
        } catch {
            channel.close(promise: nil)
            handler.end(RaftError(.unreachable, "\(node) cannot be reached: \(ConnectFailure.reason(error))"))
        }
    }

    /// Whether this connection can be used for further calls.
    package var isOpen: Bool { handler.isOpen }

    /// The number of requests without an answer.
    package var inFlight: Int { handler.inFlight }

    /// A callback for the end of the connection. Called once, after every call was completed.
    package var onEnd: ((RaftError) -> Void)? {
        get { handler.onEnd }
        set { handler.onEnd = newValue }
    }

    /// Sends a request. If the connection closes before the answer, the error is `connectionLost`. Its outcome is
    /// `rejected` if no byte of the request was sent, otherwise `unknown`.
    ///
    /// If the connection has closed or a limit is reached, `completion` is called before this method returns. So do not
    /// start the next call from a completion that failed.
    /// - Returns: A number to pass to `forget`, or nil if the call failed at once.
    @discardableResult
    package func call(_ request: ClientRequest, completion: @escaping Completion) -> UInt64? {
        handler.call(request, completion)
    }

    /// Sends a request whose answer is not needed, if the connection can take it.
    func send(_ request: ClientRequest) { handler.send(request) }

    /// Drops a call, so that its completion is never called.
    /// - Returns: Whether the request, or a part of it, was sent.
    @discardableResult
    package func forget(_ call: UInt64) -> Bool { handler.forget(call) }

    /// Cancels a call. If it was sent, the node is told, and its answer has the outcome. Otherwise it is rejected.
    func cancel(_ call: UInt64) { handler.cancel(call) }

    /// Closes the connection after its last call.
    func retire() { handler.retire() }

    /// Closes the connection. Calls without an answer fail with `connectionLost`.
    package func close() {
        handler.end(
            RaftError(.closed, "the connection to node \(server.node) was closed by this client", outcome: .unknown))
    }
}
