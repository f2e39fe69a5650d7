import NIOCore
import NIOPosix
import RaftCore
import RaftTransportUnix
import Synchronization

/// The way to a node for the connections that other members open.
struct Route: Sendable {
    let context: ChannelContext
    let initializer: ChannelContext.Initializer
}

/// The nodes of a process by their paths, and the ports that they share.
///
/// One thread serves the ports and reads the file of the secrets. It carries no member's messages, so neither strangers
/// nor a slow disk can delay a heartbeat (rule P6).
final class Router: Sendable {
    /// The place where a node listens.
    struct Key: Hashable, Sendable {
        /// The transport's own port; nil for that of the user's server.
        let port: SocketAddress?
        let path: String
    }

    enum Rejection: Error {
        case notAMember
        case unknownPath
    }

    private struct State {
        var routes: [Key: Route] = [:]
        /// The listening channels. Each is here for as long as a key of `routes` has its port.
        var ports: [SocketAddress: EventLoopFuture<any Channel>] = [:]
        /// The thread; nil until the first node listens.
        var group: MultiThreadedEventLoopGroup?
    }

    let rejections: RejectionLog
    private let secrets: SecretsFile
    private let state = Mutex(State())

    init(secrets: SecretsFile, rejections: RejectionLog) {
        self.secrets = secrets
        self.rejections = rejections
    }

    deinit { state.withLock { $0.group }?.shutdownGracefully { _ in } }

    /// Authenticates a request, and finds its node. Logs a rejection.
    func admit(
        to key: Key, authorization: String?, from sender: String?
    ) throws(Rejection) -> WebSocketTransport.Admission {
        // The secret comes first, so that a stranger neither learns the paths nor writes text of its own to the log.
        guard let secret = authorization.flatMap(secrets.secret(in:)) else {
            let reason = authorization == nil ? "its request has no header Authorization" : "its secret is wrong"
            rejections.record(reason, from: sender)
            throw .notAMember
        }
        guard let node = state.withLock({ $0.routes[key] }) else {
            let path = key.path.prefix { $0 != "?" }.prefix(200)
            rejections.record("no node listens on the path \(path)", from: sender)
            throw .unknownPath
        }
        return WebSocketTransport.Admission(node: node, secret: secret, sender: sender)
    }

    /// Adds a node, and opens its port unless another node has.
    func add(_ route: Route, at key: Key) async throws {
        let listening: EventLoopFuture<any Channel>? = try state.withLock { state in
            guard state.routes[key] == nil else {
                throw TransportError("another node of this process listens on the path \(key.path): choose another")
            }
            if state.group == nil {
                try route.context.checkResources(forEventLoops: 1)
            }
            let eventLoop = (state.group ?? startThread(&state)).next()
            state.routes[key] = route
            guard let port = key.port else { return nil }
            if state.ports[port] == nil {
                state.ports[port] = UpgradeServer.listen(on: port, eventLoop: eventLoop, router: self)
            }
            return state.ports[port]
        }
        guard let listening else { return }
        do {
            _ = try await listening.get()
        } catch {
            _ = remove(key, completingOn: listening.eventLoop)
            throw error
        }
    }

    /// Removes a node, and closes its port unless another node uses it.
    func remove(_ key: Key, completingOn eventLoop: any EventLoop) -> EventLoopFuture<Void> {
        // Under the lock, so that the thread closes the port before it opens it for the next node.
        let closed: EventLoopFuture<Void>? = state.withLock { state in
            state.routes[key] = nil
            guard let port = key.port, !state.routes.keys.contains(where: { $0.port == port }) else { return nil }
            return state.ports.removeValue(forKey: port)?.flatMap { $0.close() }.recover { _ in }.hop(to: eventLoop)
        }
        return closed ?? eventLoop.makeSucceededVoidFuture()
    }

    private func startThread(_ state: inout State) -> MultiThreadedEventLoopGroup {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        group.next().scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) { [secrets] _ in secrets.reload() }
        state.group = group
        return group
    }
}

extension Router.Key {
    /// Parses `ws://IP-ADDRESS:PORT/PATH` or `/PATH`.
    init(listeningOn text: String) throws(TransportError) {
        if text.hasPrefix("/") {
            try WebSocketAddress.check(path: text, of: text)
            self.init(port: nil, path: text)
        } else {
            let address = try WebSocketAddress(text)
            self.init(port: try address.listeningSocket(), path: address.path)
        }
    }
}
