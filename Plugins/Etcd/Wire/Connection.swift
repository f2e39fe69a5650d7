#if Etcd
import NIOCore
import NIOHTTP1
import RaftCore
import RaftService

/// A version of HTTP on one connection.
protocol Transport: AnyObject {
    func write(_ output: Call.Output, of call: Call)
    /// Lets the client send more, if the call wants it.
    func allowInput(for call: Call)
    /// Tells the client to begin no more calls, and calls ``Connection/closeWhenIdle()`` when it will not.
    func beginShutdown()
    /// The time without calls after which the connection is closed; nil for never.
    var idleTimeout: TimeAmount? { get }
}

/// The calls of one client, and the memory that they hold.
final class Connection {
    /// The size of the pieces of a body. Each that is written shows that the client reads.
    static var pieceBytes: Int { 256 << 10 }

    let server: EtcdServer
    let role: ClientRole
    private(set) var calls: [Int: Call] = [:]
    /// The time at which the client has last taken bytes, or had none to take.
    var lastProgress: NIODeadline
    /// The memory of the watches of all its calls.
    var watchBytes = 0
    /// The number of its calls in the queue of the ``PasswordHasher``.
    var waitingPasswords = 0
    var credentials = Credentials(commonName: nil)
    var audit = AuditLog()
    /// Whether the client has connected while the gateway was closed. Probes are answered, and calls are rejected.
    var servesOnlyPages = false
    /// The error of all calls, if the daemon has rejected the client.
    var rejection: EtcdError?

    private let channel: any Channel
    private var socket: SocketHandler?
    private var transport: (any Transport)?
    private var changed: [Call] = []
    private var requestBytes = RequestBytes()
    private var unsentBytes = 0
    private var idleSince: NIODeadline
    private var shutdownSince: NIODeadline?
    private var closesWhenIdle = false
    private var limits: Limits { server.options.limits }

    init(_ channel: any Channel, role: ClientRole, in server: EtcdServer) {
        self.channel = channel
        self.role = role
        self.server = server
        lastProgress = server.loop.now
        idleSince = server.loop.now
    }

    // MARK: The start

    func start() throws {
        let socket = SocketHandler(self)
        self.socket = socket
        try channel.pipeline.syncOperations.addHandler(socket)
        // Finds clients whose host has gone, which would keep their watches and their places in locks.
        channel.setOption(.socketOption(.so_keepalive), value: 1).whenFailure { _ in }
        // Each connection keeps a buffer as large as its largest read.
        let allocator = AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 2048, maximum: 32 << 10)
        channel.setOption(.recvAllocator, value: allocator).whenFailure { _ in }
    }

    /// Adds the handlers for the version of HTTP that the client speaks.
    func speak(http2: Bool) throws {
        let pipeline = channel.pipeline.syncOperations
        if http2 {
            // A client of gRPC would take the first frame as the sign that it can send calls.
            guard !servesOnlyPages else { throw EtcdError.cannotServe }
            let handler = try HTTP2Transport(self)
            transport = handler
            try pipeline.addHandler(handler)
        } else {
            let handler = HTTP1Transport(self)
            transport = handler
            try pipeline.configureHTTPServerPipeline(withErrorHandling: false)
            let queue = try pipeline.handler(type: HTTPServerPipelineHandler.self)
            try pipeline.addHandler(HTTP1Transport.PipeliningLimit(handler), position: .before(queue))
            try pipeline.addHandler(handler)
        }
    }

    // MARK: Calls

    func open(_ id: Int, _ head: RequestHead) -> Call {
        let call = Call(id, head, on: self)
        calls[id] = call
        server.totals.calls.add(1)
        do {
            if shutdownSince != nil, call.method.isEndless { throw EtcdError.stopped }
            if !call.hasEnded { try server.open(call) }
        } catch {
            call.fail(error)
        }
        server.unauthenticated.add(call)
        return call
    }

    func remove(_ id: Int) {
        guard let call = calls.removeValue(forKey: id) else { return }
        server.totals.calls.add(-1)
        server.unauthenticated.remove(call)
        call.close()
        guard calls.isEmpty else { return }
        idleSince = server.loop.now
        if closesWhenIdle { server.flushSoon(self) }
    }

    func writeSoon(_ call: Call) {
        changed.append(call)
        if changed.count == 1 { server.flushSoon(self) }
    }

    func flush() {
        for call in exchange(&changed, with: []) {
            if let output = call.drainOutput() { transport?.write(output, of: call) }
            transport?.allowInput(for: call)
        }
        guard socket != nil else { return }
        channel.flush()
        if closesWhenIdle, calls.isEmpty { socket?.closeWhenSent() }
    }

    // MARK: Memory

    /// Whether further replies should be made.
    ///
    /// A client that reads its replies may exceed the limit of all connections, so that it need not wait for a large
    /// reply to another one.
    var hasCapacity: Bool {
        guard !server.hasCapacity else { return unsentBytes < limits.unsentBytesOfConnection }
        return unsentBytes < limits.unsentBytesOfCall
            && server.totals.unsentBytes.used < limits.unsentBytes + limits.replyBytes + limits.unsentBytesOfConnection
    }

    /// Counts the memory of a request until ``release(_:for:)``, or returns false if it does not fit.
    ///
    /// One connection may fill half of a limit.
    func hold(_ bytes: Int, for kind: RequestBytes.Kind) -> Bool {
        let total = server.totals.requestBytes(of: kind)
        let held = requestBytes[kind]
        guard held + bytes <= total.limit / 2, total.reserve(bytes, holding: held) else { return false }
        requestBytes[kind] += bytes
        return true
    }

    func release(_ bytes: Int, for kind: RequestBytes.Kind) {
        requestBytes[kind] -= bytes
        server.totals.requestBytes(of: kind).add(-bytes)
    }

    func addUnsent(_ bytes: Int) {
        let wasFull = unsentBytes >= limits.unsentBytesOfConnection
        unsentBytes += bytes
        server.totals.unsentBytes.add(bytes)
        if wasFull, unsentBytes < limits.unsentBytesOfConnection { resumeAll() }
    }

    func resumeAll() { for call in calls.values { call.resume() } }

    // MARK: The end

    func tick(at now: NIODeadline) {
        for call in calls.values { call.tick(at: now) }
        if unsentBytes == 0 { lastProgress = now }
        // While all connections together are at their limit, large replies wait for the clients that do not read.
        let isFull = unsentBytes >= (server.hasCapacity ? limits.unsentBytesOfConnection : 1)
        if isFull, now - lastProgress >= (server.hasCapacity ? limits.stall : limits.stallAtCapacity) { return close() }
        if let shutdownSince, now - shutdownSince >= .seconds(1) { closeWhenIdle() }
        guard calls.isEmpty else { return }
        let timeout = closesWhenIdle || transport == nil ? limits.stall : transport?.idleTimeout
        if let timeout, now - idleSince >= timeout, unsentBytes == 0 || now - lastProgress >= timeout { close() }
    }

    /// Cancels the calls that would never complete by themselves, and closes the connection after the others.
    func shutDown() {
        guard shutdownSince == nil else { return }
        shutdownSince = server.loop.now
        guard let transport else { return close() }
        transport.beginShutdown()
        for call in calls.values where call.method.isEndless {
            call.handler?.connectionWillClose()
            call.fail(EtcdError.stopped)
        }
    }

    func closeWhenIdle() {
        guard !closesWhenIdle else { return }
        closesWhenIdle = true
        idleSince = server.loop.now
        server.flushSoon(self)
    }

    func close() { channel.close(promise: nil) }

    func closed() {
        socket = nil
        transport = nil
        closesWhenIdle = false
        for id in calls.keys { remove(id) }
    }
}
#endif
