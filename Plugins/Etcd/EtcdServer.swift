#if Etcd
import Dispatch
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue

/// The state of the gateway on one event loop: the connections, and what they share.
///
/// The files in `Services` and `Users` extend it with the calls. They keep no state here.
final class EtcdServer {
    let options: EtcdGateway.Options
    let loop: any EventLoop
    let node: LoopNode
    let batches: Batches
    let unauthenticated: UnauthenticatedCalls
    let renewals: RenewalMonitor
    /// The worker for large replies, which shares its slot with those of the other event loops.
    let worker: Worker
    /// The worker for replies of at most one page. Its thread and slot are its own, so they wait for no large one.
    let shortWorker: Worker
    /// The worker for HashKV. A hash has no pages, so neither lists nor snapshots share its thread.
    let hashWorker: Worker
    let watches: WatchHub
    let totals: Totals
    /// Runs work on another thread; not on the worker's, where lists would wait for it. Tests replace it.
    var offloadSnapshot: (@escaping @Sendable () -> Void) -> Void = { [queue = DispatchQueue(label: "etcd-snapshot")] in
        queue.async(execute: $0)
    }

    private var connections: [ObjectIdentifier: Connection] = [:]
    /// The connections that have something to write at the end of this event-loop iteration.
    private var changed: [Connection] = []
    private var isTicking = false
    private var isWaitingForCapacity = false
    /// The counters of the methods that were called, by their raw values.
    private var counters = [GatewayMeter.Method?](repeating: nil, count: Method.allCases.count)

    init(
        _ node: any RaftNode<KeyValueMachine>, _ options: EtcdGateway.Options, totals: Totals, on loop: any EventLoop,
        meter: GatewayMeter = GatewayMeter()
    ) {
        self.options = options
        self.totals = totals
        self.loop = loop
        self.node = LoopNode(node, on: loop, meter: meter)
        batches = Batches(self.node, options.limits, weight: totals.commandWeight)
        unauthenticated = UnauthenticatedCalls(self.node, batches.callers, total: totals.unauthenticatedBytes)
        renewals = RenewalMonitor(self.node, highestPeerAppliedIndex: options.highestPeerAppliedIndex)
        let lists = totals.unfinishedLists
        worker = Worker(self.node, on: DispatchQueue(label: "etcd-worker"), slots: totals.workers, lists: lists)
        shortWorker = Worker(self.node, on: DispatchQueue(label: "etcd-short"), slots: SharedLimit(1), lists: lists)
        hashWorker = Worker(self.node, on: DispatchQueue(label: "etcd-hash"), slots: totals.hashes, lists: lists)
        watches = WatchHub(self.node, options.limits)
        self.node.followLeadership { [batches] in batches.repeatNow() }
    }

    func stop() { node.stop() }

    // MARK: Connections

    @discardableResult
    func accept(_ channel: any Channel, as role: ClientRole) throws -> Connection {
        let connection = Connection(channel, role: role, in: self)
        try connection.start()
        let id = ObjectIdentifier(connection)
        connections[id] = connection
        channel.closeFuture.assumeIsolated().whenComplete { [self] _ in
            connections.removeValue(forKey: id)?.closed()
        }
        scheduleTick()
        return connection
    }

    /// Flushes a connection at the end of this event-loop iteration, so that all its replies take one system call.
    func flushSoon(_ connection: Connection) {
        changed.append(connection)
        guard changed.count == 1 else { return }
        loop.assumeIsolated().execute { [self] in
            for connection in exchange(&changed, with: []) { connection.flush() }
        }
    }

    /// Whether the unsent replies of all threads are below their limit. If not, all calls are resumed once they are.
    var hasCapacity: Bool {
        if totals.unsentBytes.hasCapacity { return true }
        guard !exchange(&isWaitingForCapacity, with: true) else { return false }
        totals.unsentBytes.waitForCapacity(on: loop) { [self] in
            isWaitingForCapacity = false
            for connection in connections.values { connection.resumeAll() }
        }
        return false
    }

    /// One timer checks all timeouts, so that a call needs none of its own.
    private func scheduleTick() {
        guard !isTicking, !connections.isEmpty else { return }
        isTicking = true
        node.refreshStoreLimits { [callers = batches.callers] in callers.remember($0) }
        loop.assumeIsolated().scheduleTask(in: min(.seconds(1), TimeAmount(options.progressInterval))) { [self] in
            isTicking = false
            let now = loop.now
            for connection in connections.values { connection.tick(at: now) }
            scheduleTick()
        }
    }

    // MARK: Calls

    /// Returns the counters of a method, or those of unknown paths for nil.
    func counters(of method: Method?) -> GatewayMeter.Method {
        guard let method else { return node.meter.method(nil) }
        if let known = counters[method.rawValue] { return known }
        let new = node.meter.method(Route.name(of: method), isTimed: !method.isEndless)
        counters[method.rawValue] = new
        return new
    }

    /// Checks a new call, and gives it its handler if its requests are a stream.
    func open(_ call: Call) throws {
        // A call takes about this much memory.
        let limit = Limits.share(
            of: options.limits.calls, holding: 2048 * (call.connection.calls.count - 1), adding: 0)
        guard totals.calls.used <= limit else { throw EtcdError.tooManyRequests }
        try call.require(call.method.role)
        if node.isKnown, call.lacksLeader { throw EtcdError.noLeader }
        switch call.method {
        case .watch: call.handler = WatchStream(call, in: self)
        case .keepAlive: call.handler = KeepAliveStream(call, in: self)
        default: break
        }
    }

    /// Serves a call that has one request.
    func serve(_ call: Call, _ bytes: [UInt8]) throws {
        switch call.method {
        case .range: try range(try call.decode(bytes), for: call)
        case .put: try put(try call.decode(bytes), for: call)
        case .delete: try delete(try call.decode(bytes), for: call)
        case .txn: try transact(try call.decode(bytes), for: call)
        case .compact: change(.compact(try call.decode(bytes, as: PBAtRevision.self).revision), for: call)
        case .grant: grant(try call.decode(bytes), for: call)
        case .revoke: change(.revoke(LeaseID(rawValue: try call.decode(bytes, as: PBLease.self).id)), for: call)
        case .timeToLive: describeLease(try call.decode(bytes), for: call)
        case .leases: listLeases(for: call)
        case .lock, .campaign: try Candidacy(try call.decode(bytes), for: call, in: self).start()
        case .unlock: try unlock(try call.decode(bytes), for: call)
        case .proclaim, .resign: try actAsLeader(try call.decode(bytes), for: call)
        case .leader: findLeader(try call.decode(bytes), for: call)
        case .observe: ElectionObserver(try call.decode(bytes), for: call, in: self).start()
        case .memberList: listMembers(try call.decode(bytes), for: call)
        case .status: reportStatus(for: call)
        case .alarm: try listAlarms(try call.decode(bytes), for: call)
        case .defragment: defragment(for: call)
        case .hash: hash(try call.decode(bytes), for: call)
        case .snapshot: SnapshotStream(call, in: self).start()
        case .moveLeader: moveLeader(try call.decode(bytes), for: call)
        case .authStatus: reportAuthStatus(for: call)
        case .authenticate: authenticate(try call.decode(bytes), for: call)
        case .enableAuth: try changeAccess(.enable, for: call)
        case .disableAuth: try changeAccess(.disable, for: call)
        case .addUser: addUser(try call.decode(bytes), for: call)
        case .user: describeUser(try call.decode(bytes), for: call)
        case .users: listUsers(for: call)
        case .deleteUser: try changeAccess(.deleteUser(try call.decode(bytes, as: PBName.self).name), for: call)
        case .changePassword: changePassword(try call.decode(bytes), for: call)
        case .grantRole: try grantRole(try call.decode(bytes), for: call)
        case .revokeRole: try revokeRole(try call.decode(bytes), for: call)
        case .addRole: try changeAccess(.addRole(try call.decode(bytes, as: PBName.self).name), for: call)
        case .permissions: describeRole(try call.decode(bytes), for: call)
        case .roles: listRoles(for: call)
        case .deleteRole: try changeAccess(.deleteRole(try call.decode(bytes, as: PBRole.self).role), for: call)
        case .grantPermission: try grantPermission(try call.decode(bytes), for: call)
        case .revokePermission: try revokePermission(try call.decode(bytes), for: call)
        case .checkHealth, .watchHealth: try reportHealth(of: try call.decode(bytes), to: call)
        case .metrics: showMetrics(for: call)
        case .version, .health, .healthWithoutAlarm, .localHealth, .live, .ready: showPage(for: call)
        case .watch, .keepAlive: preconditionFailure("the handler of a stream takes its requests")
        }
    }
}
#endif
