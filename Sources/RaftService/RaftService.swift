import CoreMetrics
import NIOCore
import NIOPosix
package import RaftNetwork
package import Synchronization

/// Runs a node as part of a server: forms the cluster, serves `raftctl`, and transfers leadership at shutdown.
///
/// ```swift
/// let services: [any Service] = [RaftService(raft, bootstrap: members, admin: "unix:admin.sock"), application]
/// ```
///
/// Put it before the services that use the node. A `ServiceGroup` stops the last service first, so they can finish
/// their requests. The service shuts the node down when it stops, so it runs only once. See <doc:WithoutSettings>.
public final class RaftService<Machine: StateMachine>: Service {
    package let raft: Raft<Machine>
    /// The server for remote clients. A node without an address needs it too: other members relay requests to it.
    package let clients: ClientServer
    package let supervisor: SupervisorRunner
    package let metrics: NodeMetrics
    private let founders: Founders
    private let admin: String?
    private let options: RaftServiceOptions
    /// The timeout of `options`, which a daemon can change while it runs.
    package let transferTimeout: Mutex<Duration>

    /// Creates the service of a node.
    ///
    /// If the node was started without a tracer, it logs at the level of swift-log from now on, and not only warnings.
    ///
    /// - Parameters:
    ///   - raft: The node, from `Raft.start`.
    ///   - members: The initial members of the cluster, and where peers reach each of them. Give each node the same
    ///     ones. They form a cluster only if all of them are new (rule M9). A new node that is not among them waits
    ///     until the leader adds it. A node that was restored from a backup adds them (rule M12). Once the cluster has
    ///     other members too, list all of them or none: the status warns until then.
    ///   - admin: The address for `raftctl` and `RaftClient`, such as `unix:admin.sock`; nil for none. TCP uses the
    ///     certificates of the node's transport.
    ///   - options: Timeouts, and the permissions of that address.
    public convenience init(
        _ raft: Raft<Machine>, bootstrap members: [NodeID: String] = [:], admin: String? = nil,
        options: RaftServiceOptions = RaftServiceOptions()
    ) {
        if !members.isEmpty { raft.setMemberAddresses(members.mapValues { [$0] }) }
        let founders = Founders(members: members.isEmpty ? nil : members, bootstrapsAtStart: !members.isEmpty)
        raft.tracer.adoptLoggerLevel()
        var limits = ClientLimits(raft.options)
        // The descriptors of the process belong to the program, and a node that cannot open a file stops.
        limits.maximumConnections = 128
        limits.drainTimeout = options.drainTimeout
        limits.allowedUserIDs = options.allowedUserIDs
        limits.fileMode = options.socketFileMode
        limits.allowInsecureTCP = options.allowInsecureTCP
        let serving = Serving(
            json: JSONTranslator(Machine.self, named: raft.release.name), limits: limits,
            certificates: (raft.host.transport as? ChannelTransport)?.certificates, admin: admin)
        self.init(raft, founders: founders, serving: serving, options: options)
    }

    /// The settings of the server for remote clients.
    package struct Serving {
        let json: JSONTranslator
        let limits: ClientLimits
        let certificates: Certificates?
        let admin: String?

        /// - Parameter admin: The address on which `run` listens; nil if the caller starts `clients` itself.
        package init(json: JSONTranslator, limits: ClientLimits, certificates: Certificates?, admin: String? = nil) {
            self.json = json
            self.limits = limits
            self.certificates = certificates
            self.admin = admin
        }
    }

    package init(_ raft: Raft<Machine>, founders: Founders, serving: Serving, options: RaftServiceOptions) {
        self.raft = raft
        self.founders = founders
        self.options = options
        admin = serving.admin
        transferTimeout = Mutex(options.transferTimeout)
        founders.discoverer?.prepare(raft)
        supervisor = SupervisorRunner(raft, discoverer: founders.discoverer)
        if let certificates = serving.certificates { supervisor.problemCollector.reportExpiry(of: certificates) }
        metrics = NodeMetrics(raft: raft, tracer: raft.tracer, supervisor: supervisor)
        if founders.bootstrapsAtStart, let members = founders.members, members[raft.host.node] != nil {
            // The services of a group start at the same time, so another one may call the node before `run` does.
            raft.expectFormation()
            supervisor.health.setFounders(members.keys.sorted())
        }
        // The server shares the driver's event loop, so that a request does not change threads.
        let transport = raft.host.transport as? ChannelTransport
        clients = ClientServer(
            raft: raft, eventLoop: transport?.eventLoop ?? MultiThreadedEventLoopGroup.singleton.next(),
            tracer: raft.tracer.scoped(to: "clients"), limits: serving.limits, certificates: serving.certificates,
            json: serving.json, metrics: metrics, supervisor: supervisor, founders: founders)
        if let transport {
            clients.relay(over: transport, electionTimeout: raft.options.electionTimeout.upperBound)
        }
    }

    /// Creates the cluster, as `raftctl bootstrap` does.
    @discardableResult
    package func bootstrap() async throws(RaftError) -> ClusterID {
        try await founders.bootstrap(raft, with: supervisor)
    }

    // MARK: Probes

    /// Whether clients should be sent to this node, and why: the answer of `raftd` to `GET /readyz`.
    ///
    /// The node is ready while its `Standing` says that it serves, and also while all members lag behind one long
    /// command. Reading this property never blocks. The answer is at most about a second old.
    public var readiness: RaftProbe { supervisor.health.readiness }

    /// Whether the next host may be replaced, and why: the answer of `raftd` to `GET /readyz?voter`.
    ///
    /// The node must be ready, store, vote, and reach the other voters. With the autopilot, a learner passes too while
    /// the cluster has its upper bound of voters and all of them store. Reading this property never blocks.
    public var voterReadiness: RaftProbe { supervisor.health.readiness(asVoter: true) }

    /// Whether the node is alive, and why: the answer of `raftd` to `GET /livez`.
    ///
    /// It fails if the event loop, the storage or the state machine has hung for 30 seconds, so that a restart may
    /// help. Quorum loss, a full disk, a long restore, or a command that is slow on all members does not make it fail.
    /// Reading this property never blocks.
    public var liveness: RaftProbe { supervisor.liveness }

    // MARK: Running

    /// Runs until a graceful shutdown, or until the task is cancelled. The node is shut down when this function
    /// returns.
    ///
    /// - Throws: `RaftError` if the node stopped itself (rule D2), if the initial members are not valid, or if the
    ///   state machine halts and ``RaftServiceOptions/stopsWhenHalted`` is set. `TransportError` if the admin address
    ///   cannot be used.
    public func run() async throws { try await run(willStop: { _ in }) }

    /// - Parameter willStop: Called when the node begins to stop, with the error if there is one.
    package func run(willStop: ((any Error)?) -> Void) async throws {
        do {
            if let problem = founders.discoverer?.problem(of: raft) { throw problem }
            if let admin { try await clients.start(listening: [try RaftAddress(admin)]) }
        } catch {
            return try await stop(.failed(error), willStop)
        }
        try await withThrowingTaskGroup(of: End?.self) { group in
            group.addTask { .stopped(await self.raft.waitUntilStoppedIgnoringCancellation()) }
            group.addTask {
                // This throws if the task is cancelled, which also means that the node should stop.
                try? await gracefulShutdown()
                return .asked
            }
            group.addTask { await self.founders.bootstrapAtStart(self.raft).map { .failed($0) } }
            // A stopping leader needs its autopilot for the handover, also if this task is cancelled (rule M15).
            let manager = founders.discoverer.map { _ in Task { await self.supervisor.manageMembers() } }
            group.addTask {
                await manager?.value
                return nil
            }
            if options.stopsWhenHalted { group.addTask { await self.waitForHalt() } }
            // A program that has a metrics backend has set it before it runs the node.
            let backend = MetricsSystem.factory
            if let interval = options.metricsInterval, !(backend is NOOPMetricsHandler || backend is PluginMetrics) {
                group.addTask {
                    await self.publish(to: backend, every: interval)
                    return nil
                }
            }
            var end: End?
            while end == nil, let result = try await group.next() { end = result }
            // The tasks that wait for the node end with it.
            defer { group.cancelAll() }
            try await stop(end ?? .asked, willStop, cancelling: manager)
        }
    }

    private func stop(_ end: End, _ willStop: ((any Error)?) -> Void, cancelling manager: Task<Void, Never>? = nil)
        async throws
    {
        willStop(end.failure)
        supervisor.health.announceShutdown()
        if end.canTransferLeadership { await transferBeforeShutdown() }
        manager?.cancel()
        await shutdown()
        if let failure = end.failure { throw failure }
    }

    /// Answers the pending requests of remote clients, and shuts the node down without a leadership transfer. Further
    /// calls have no effect.
    package func shutdown() async {
        await clients.shutdown()
        supervisor.stop()
        await raft.shutdown()
    }

    /// The reason why the service stops.
    private enum End: Sendable {
        case asked
        /// The node still runs, but the service cannot continue.
        case failed(any Error)
        /// The node stopped itself, or the program has shut it down.
        case stopped(RaftError?)

        var failure: (any Error)? {
            switch self {
            case .asked: nil
            case .failed(let error): error
            case .stopped(let error): error
            }
        }

        var canTransferLeadership: Bool { if case .stopped = self { false } else { true } }
    }

    /// Returns when the state machine has halted; with nil if the node or the task stops first.
    private func waitForHalt() async -> End? {
        guard let halt = await raft.waitForHalt() else { return nil }
        let place = "before entry \(halt.index): \(halt.reason)"
        return .failed(RaftError(.halted, "the state machine of node \(raft.host.node) has halted \(place)"))
    }

    private func publish(to backend: any MetricsFactory, every interval: Duration) async {
        let exporter = RaftMetricsExporter(dimensions: raft.metricDimensions, factory: backend) { [metrics] in
            await metrics.report()
        }
        await exporter.run(every: interval)
    }
}
