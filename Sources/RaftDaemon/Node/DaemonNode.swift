package import RaftCore
import CoreMetrics
import RaftFiles
import RaftMembership
import RaftMetricsExport
import RaftTLS
package import RaftTracing
import RaftTransportUnix
import ServiceLifecycle
import Synchronization

/// A running node with its storage, transport, state machine, `Raft`, gateways and the server for clients.
///
/// As a `Service` it runs until a graceful shutdown or until its task is cancelled. If the node stops itself, `run`
/// throws the reason (rule D2).
package final class DaemonNode: Service {
    /// The servers of a node, except its transport.
    private struct Servers {
        var clients: ClientServer?
        var metrics: MetricsServer?
        var gateways: [(name: String, service: any Service)] = []
    }

    /// The settings in effect. `reload` changes them.
    package var configuration: NodeConfiguration { current.withLock { $0 } }
    package let raft: Raft<AnyStateMachine>
    let metrics: NodeMetrics
    let tracer: RaftTracer
    let reporter: ServiceReporter
    /// The certificates for connections over TCP; nil if the settings have none.
    let certificates: Certificates?
    /// The settings with which the node was started.
    let initialSettings: ConfigurationSettings
    private let servers: Servers
    private let current: Mutex<NodeConfiguration>
    private let threads: NodeThreads

    private init(
        _ context: ModuleContext, raft: Raft<AnyStateMachine>, metrics: NodeMetrics, servers: Servers,
        reporter: ServiceReporter, threads: NodeThreads
    ) {
        current = Mutex(context.configuration)
        initialSettings = context.configuration.settings
        tracer = context.tracer
        certificates = context.certificates
        self.raft = raft
        self.metrics = metrics
        self.servers = servers
        self.reporter = reporter
        self.threads = threads
    }

    var clients: ClientServer? { servers.clients }

    func adopt(_ change: (inout NodeConfiguration) -> Void) { current.withLock { change(&$0) } }

    /// Opens the storage, connects to the other members, and listens for clients. If this function throws, it has
    /// closed everything again.
    /// - Parameters:
    ///   - configuration: The settings, which were read with the same `registry`.
    ///   - registry: The modules of the daemon.
    ///   - tracer: The tracer for the node's events; nil to create one from the settings.
    ///   - service: The data from the service manager. The default is a process without one.
    /// - Throws: `StorageError`, `TransportError`, `RaftError`, `ConfigurationError` or `DaemonError`. Their
    ///   descriptions have one line.
    package static func start(
        configuration: NodeConfiguration, registry: ModuleRegistry, tracer: RaftTracer? = nil,
        service: ServiceEnvironment = ServiceEnvironment()
    ) async throws -> DaemonNode {
        let isOwnTracer = tracer == nil
        let tracer = try tracer ?? TraceSetup.tracer(configuration, registry)
        let context = ModuleContext(configuration: configuration, tracer: tracer)
        let reporter = ServiceReporter(service, tracer: tracer)
        do {
            reporter.start()
            return try await start(context, registry: registry, service: service, reporter: reporter)
        } catch {
            var reason = error
            if let problem = error as? ConfigurationProblem { reason = configuration.settings.error(problem) }
            reporter.fail(reason)
            reporter.end()
            tracer.flush()
            // The service manager starts the node again and again. The recording of the last run must not be replaced.
            if isOwnTracer { tracer.recorder?.restorePreviousFile() }
            throw reason
        }
    }

    private static func start(
        _ context: ModuleContext, registry: ModuleRegistry, service: ServiceEnvironment, reporter: ServiceReporter
    ) async throws -> DaemonNode {
        var context = context
        let configuration = context.configuration
        let tracer = context.tracer
        for hint in configuration.hints {
            if hint.isIgnored {
                tracer.warning(.configurationIgnored, "\(hint)", fields: [.reason(hint.message)])
            } else {
                tracer.notice(.configurationHint, "\(hint)", fields: [.reason(hint.message)])
            }
        }
        let inherited = try InheritedSockets(service.sockets, configuration)
        context.inheritedSockets = inherited.peers
        context.certificates = try configuration.loadCertificates(tracer: tracer)
        let machineModule = try registry.machine(configuration.machineModule)
        let machine = try machineModule.make(context)
        let storage = marked(try registry.storage(configuration.storageModule).make(context), configuration)
        let transport = try registry.transport(configuration.transportModule).make(context)
        let threads = NodeThreads()
        let raft: Raft<AnyStateMachine>
        do {
            var options = configuration.raft
            options.clientAddresses = configuration.clientsAdvertise
            var startup = NodeStartup(node: configuration.id, clusterName: configuration.cluster, options: options)
            startup.tracer = tracer
            startup.liveness = reporter.pulse
            raft = try await Raft.start(
                machine, startup, storage: storage, transport: transport.running(in: threads.environment))
        } catch {
            await threads.end()
            throw error
        }
        raft.setMemberAddresses(
            Dictionary(configuration.members.map { ($0.id, [$0.address]) }, uniquingKeysWith: { $0 + $1 }))
        let metrics = NodeMetrics(raft: raft, tracer: tracer, certificates: context.certificates)
        var servers = Servers()
        do {
            servers.clients = try await serveClients(
                of: raft, machine: machineModule, metrics: metrics, context: context, inherited: inherited.clients,
                threads: threads)
            servers.gateways = try configuration.gateways.map { name in
                (name, try registry.gateway(name).make(context, raft))
            }
            servers.metrics = try await serveMetrics(metrics, of: raft, context: context, threads: threads)
            return DaemonNode(
                context, raft: raft, metrics: metrics, servers: servers, reporter: reporter, threads: threads)
        } catch {
            await servers.clients?.shutdown()
            await raft.shutdown()
            await threads.end()
            throw error
        }
    }

    private static func serveClients(
        of raft: Raft<AnyStateMachine>, machine: MachineModule, metrics: NodeMetrics, context: ModuleContext,
        inherited: [RaftAddress: Int32], threads: NodeThreads
    ) async throws -> ClientServer {
        // A node without an address for clients needs the server too: other members relay requests to it.
        let configuration = context.configuration
        var limits = ClientLimits(maximumCommandBytes: configuration.raft.maximumCommandBytes)
        limits.allowInsecureTCP = configuration.clientsAllowInsecureTCP
        limits.maximumSockets = DescriptorBudget(for: configuration).clientSockets
        if !configuration.clientsListen.isEmpty {
            limits.maximumConnections = maximumClients(configuration, tracer: context.tracer)
        }
        limits.maximumSessions = max(1, configuration.raft.maximumSessions / 4)
        limits.drainTimeout = .nanoseconds(Int64(configuration.clientsDrain))
        let clients = ClientServer(
            raft: raft, eventLoop: threads.environment.eventLoop, tracer: context.tracer.scoped(to: "clients"),
            limits: limits, certificates: context.certificates, json: machine.json, metrics: metrics)
        if let transport = raft.host.transport as? ChannelTransport {
            clients.relay(over: transport, electionTimeout: configuration.raft.electionTimeout.upperBound)
        }
        do {
            try await clients.start(
                listening: configuration.clientsListen.map { try RaftAddress($0) }, inherited: inherited)
            return clients
        } catch {
            await clients.shutdown()
            throw error
        }
    }

    private static func serveMetrics(
        _ metrics: NodeMetrics, of raft: Raft<AnyStateMachine>, context: ModuleContext, threads: NodeThreads
    ) async throws -> MetricsServer? {
        let configuration = context.configuration
        guard !configuration.metricsListen.isEmpty else { return nil }
        var limits = MetricsLimits()
        limits.allowInsecureTCP = configuration.metricsAllowInsecureTCP
        let server = MetricsServer(
            eventLoop: threads.makeEventLoop(), limits: limits, certificates: context.certificates,
            admit: { raft.objection(toClient: $0) }, tracer: context.tracer, ask: { metrics.reports.get($0) })
        try await server.start(listening: configuration.metricsListen.map { try RaftAddress($0) })
        return server
    }

    /// Returns the storage with its mark at the path in the settings (rule M10). Storage in memory has no mark.
    static func marked(_ storage: StorageProvider, _ configuration: NodeConfiguration) -> StorageProvider {
        guard storage.mark != nil, let path = configuration.mark else { return storage }
        return storage.marked(by: FileMarkStore(at: path))
    }

    /// Runs until the node is shut down or stops itself.
    /// - Throws: `RaftError` if the node stopped itself.
    package func run() async throws {
        let failure = await withTaskGroup(of: End.self) { group in
            group.addTask { .stopped(await self.raft.waitUntilStopped()) }
            group.addTask {
                // This throws if the task is cancelled, which also means that the node should stop.
                try? await gracefulShutdown()
                return .asked
            }
            if configuration.bootstrap {
                group.addTask {
                    await self.form()
                    return .formed
                }
            }
            // A program that has a metrics backend has set it before it runs the node.
            let backend = MetricsSystem.factory
            if !(backend is NOOPMetricsHandler) {
                group.addTask {
                    await self.publish(to: backend)
                    return .serving
                }
            }
            group.addTask {
                await self.reportWhenServing()
                return .serving
            }
            var failure: RaftError?
            ending: for await end in group {
                switch end {
                case .formed, .serving: continue
                case .stopped(let error):
                    failure = error
                    self.reporter.stop(error)
                case .asked:
                    self.reporter.stop()
                    await self.handOver()
                }
                break ending
            }
            group.cancelAll()
            // This ends the remaining tasks, because a stopped node answers all calls.
            await self.shutdown()
            return failure
        }
        if let failure { throw failure }
    }

    /// The node, followed by its gateways. A `ServiceGroup` stops the last service first, so that gateways end before
    /// the node hands over.
    package var services: [ServiceGroupConfiguration.ServiceConfiguration] {
        [.init(service: self)]
            + servers.gateways.map { name, service in
                // If a gateway fails, the other gateways are stopped in order, and the node hands over.
                .init(
                    service: GatewayService(name: name, service: service, node: self),
                    successTerminationBehavior: .ignore, failureTerminationBehavior: .gracefullyShutdownGroup)
            }
    }

    /// Returns when the state machine has applied all entries that this node knew to be committed, or has halted. They
    /// are on its own disk, so this does not wait for other nodes.
    /// - Throws: `RaftError` if the node stops before.
    func waitUntilServing() async throws {
        let first = await raft.status()
        try await raft.wait(
            for: RaftCondition("the state machine to be restored") {
                $0.appliedIndex >= first.commitIndex || $0.halt != nil
            })
    }

    private func reportWhenServing() async {
        guard (try? await waitUntilServing()) != nil else { return }
        let raft = raft
        reporter.serve(.init(beat: { raft.ping() }, status: { raft.status(completion: $0) }))
    }

    /// Closes everything without handing over leadership. Further calls have no effect.
    package func shutdown() async {
        await servers.metrics?.shutdown()
        await servers.clients?.shutdown()
        await raft.shutdown()
        await threads.end()
        reporter.end()
        tracer.flush()
    }

    private func publish(to backend: any MetricsFactory) async {
        let exporter = RaftMetricsExporter(
            dimensions: [("node", "\(configuration.id)")], factory: backend
        ) { [metrics] in await metrics.report() }
        await exporter.run(every: .nanoseconds(configuration.metricsInterval))
    }

    private enum End: Sendable {
        case asked
        case stopped(RaftError?)
        case formed
        case serving
    }

    /// Takes part in forming a new cluster, unless this node already belonged to one (rule M9). The member with the
    /// lowest id asks the others until all have answered. If one refuses, this is recorded, and the node runs without a
    /// cluster.
    private func form() async {
        let metrics = await raft.status()
        guard metrics.cluster == nil, metrics.lastIndex == .zero else { return }
        var members: [NodeID: [String]] = [:]
        for member in configuration.members { members[member.id] = [member.address] }
        let completion = AsyncStream.makeStream(of: Result<ClusterID, RaftError>.self)
        raft.bootstrap(members) { result in
            completion.continuation.yield(result)
            completion.continuation.finish()
        }
        // The loop ends with the result, or when the task is cancelled.
        for await result in completion.stream {
            guard case .failure(let error) = result else { return }
            // Other errors have been recorded already.
            if error.code == .configuration {
                tracer.error(.formationRefused, "\(error)", fields: [.reason(error.message)])
            }
        }
    }
}
