import NIOCore
import NIOPosix
public import RaftCore
import RaftNetwork
import RaftTracing
import RaftTransportUnix
public import ServiceLifecycle
import Synchronization

/// The service that listens for a ``Gateway``. A daemon makes one for each of its gateways. Make your own for tests.
///
/// At a graceful shutdown it stops listening, tells the connections, and returns when they have ended. When its task is
/// cancelled, it closes them at once.
public final class GatewayServer: Service {
    /// The sockets of a server, and who may use them.
    struct Options: Sendable {
        /// The name of the gateway.
        var name: String
        var addresses: [RaftAddress]
        /// Sockets that another process (systemd) has bound, by address.
        var inherited: [RaftAddress: CInt] = [:]
        /// The certificates for TCP; nil for clear text.
        var certificates: Certificates?
        /// Whether TCP in clear text is open to other hosts.
        var allowInsecureTCP = false
        /// The maximum number of connections, including those in the TLS handshake.
        var maximumConnections = 512
        /// The role of clients without TLS.
        var role = ClientRole.operate
        /// Returns why the owner of a certificate may not be a client, or nil.
        var objection: @Sendable (CertifiedIdentity) -> String? = { _ in nil }
        var tracer = RaftTracer.silent
    }

    /// One thread for each gateway, by name, so that a gateway delays neither the heartbeats nor another gateway.
    ///
    /// They end with the process. A task of a gateway can outlive its connection and the node, and then still passes
    /// its result to the event loop.
    private static let threads = Mutex<[String: MultiThreadedEventLoopGroup]>([:])

    private let gateway: any Gateway
    private let options: Options
    private let eventLoop: any EventLoop
    private let listeners: ListenerSet
    private let connections: NIOLoopBoundBox<GatewayConnections>
    private let hasListened = Atomic<Bool>(false)

    /// Creates a server without TLS, for tests of a gateway.
    /// - Parameters:
    ///   - address: A Unix socket, or a TCP port of the loopback interface, such as `tcp:127.0.0.1:7300`.
    ///   - role: The role of all clients.
    /// - Throws: `TransportError` if the address is not valid.
    public convenience init(
        _ gateway: any Gateway, listeningOn address: String, role: ClientRole = .operate
    ) throws(TransportError) {
        self.init(gateway, Options(name: "\(type(of: gateway))", addresses: [try RaftAddress(address)], role: role))
    }

    init(_ gateway: any Gateway, _ options: Options) {
        self.gateway = gateway
        self.options = options
        eventLoop = Self.threads.withLock { threads in
            let group = threads[options.name] ?? MultiThreadedEventLoopGroup(numberOfThreads: 1)
            threads[options.name] = group
            return group.next()
        }
        listeners = ListenerSet(for: "clients of gateway \(options.name)", on: eventLoop)
        connections = .makeBoxSendingValue(GatewayConnections(of: gateway, options), eventLoop: eventLoop)
    }

    /// Opens the sockets, unless this was done before. Clients wait until `run` is called.
    /// - Throws: `TransportError` with one line that says what to do.
    func listen() async throws {
        guard !hasListened.exchange(true, ordering: .relaxed) else { return }
        var socket = SocketListener.Options()
        socket.applicationProtocols = gateway.applicationProtocols
        if let name = socket.applicationProtocols.first(where: { !(1...255).contains($0.utf8.count) }) {
            throw TransportError(
                "gateway \(options.name) has the application protocol “\(name)”: use a name of 1 to 255 bytes")
        }
        socket.certificates = options.certificates
        socket.allowInsecureTCP = options.allowInsecureTCP
        socket.allowsLoopback = true
        socket.admit = options.objection
        socket.maximumConnections = options.maximumConnections
        socket.isPaused = true
        socket.tracer = options.tracer
        _ = try await listeners.listen(
            on: options.addresses, inherited: options.inherited, options: socket,
            refused: { [connections] in connections.value.refused($0, at: $1) },
            accepted: { [connections] in try connections.value.accept($0, at: $1) })
    }

    /// Serves clients, and runs the gateway's work in the background.
    /// - Throws: `TransportError` if it cannot listen, or the error of ``Gateway/run()``.
    public func run() async throws {
        try await listen()
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                // Work that ends with an error at a shutdown must not cut off the requests under way.
                do { try await self.gateway.run() } catch { if !Task.isShuttingDownGracefully { throw error } }
                return false
            }
            group.addTask {
                await self.serve()
                return true
            }
            for try await hasServed in group where hasServed { break }
            group.cancelAll()
        }
    }

    private func serve() async {
        listeners.resume()
        // This throws if the task is cancelled, which also means that the server should stop.
        try? await gracefulShutdown()
        await listeners.close()
        await withTaskCancellationHandler {
            // The future never fails.
            try? await eventLoop.flatSubmit { self.connections.value.drain(on: self.eventLoop) }.get()
        } onCancel: {
            eventLoop.execute { [connections] in connections.value.closeAll() }
        }
    }

    /// Closes the sockets of a server that may never have run. Idempotent.
    func stopListening() async { await listeners.close() }
}
