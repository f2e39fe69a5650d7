package import RaftCore
import RaftFiles
import RaftMembership
import RaftNetwork
import RaftPlatform
package import RaftTracing
import RaftTransportUnix
import ServiceLifecycle
import Synchronization

/// A running node with its storage, transport, state machine, `Raft`, gateways and the server for clients.
///
/// This is the one composition root: a daemon's `run` and `withRaft` both call `start`, and then `run(while:)`.
///
/// As a `Service` it runs until a graceful shutdown or until its task is cancelled. If the node stops itself, `run`
/// throws the reason (rule D2).
package final class DaemonNode: Service {
    /// The servers of a node, except those for peers and for the client protocol.
    private struct Servers {
        var metrics: MetricsServer?
        var gateways = NodeGateways()
    }

    /// The settings in effect. `reload` changes them.
    package var configuration: NodeSettings { current.withLock { $0 } }
    package let raft: Raft<AnyStateMachine>
    /// The part that every node in a server has, also one from `Raft.start`.
    let service: RaftService<AnyStateMachine>
    let tracer: RaftTracer
    let reporter: ServiceReporter
    /// The certificates of the node, if it has any, and those of its gateways.
    let certificates: [Certificates]
    /// The settings with which the node was started.
    let initialSettings: ValidatedSettings
    private let servers: Servers
    private let current: Mutex<NodeSettings>
    let threads: NodeThreads

    private init(
        _ context: ModuleContext, raft: Raft<AnyStateMachine>, service: RaftService<AnyStateMachine>, servers: Servers,
        reporter: ServiceReporter, threads: NodeThreads
    ) {
        current = Mutex(context.configuration)
        initialSettings = context.configuration.settings
        tracer = context.tracer
        let ofGateways = context.configuration.gateways.map { context.gatewayCertificates[$0] }
        certificates = ([context.certificates] + ofGateways).compactMap { $0 }
        self.raft = raft
        self.service = service
        self.servers = servers
        self.reporter = reporter
        self.threads = threads
        service.supervisor.setGatewayProblems { [gateways = servers.gateways] in gateways.problems }
    }

    var metrics: NodeMetrics { service.metrics }
    var gateways: NodeGateways { servers.gateways }

    func adopt(_ change: (inout NodeSettings) -> Void) { current.withLock { change(&$0) } }

    /// Opens the storage, connects to the other members, and listens for clients. If this function throws, it has
    /// closed everything again.
    /// - Parameters:
    ///   - configuration: The settings, which were read with the same `registry`.
    ///   - registry: The modules of the daemon.
    ///   - tracer: The tracer for the node's events; nil to create one from the settings.
    ///   - service: The data from the service manager. The default is a process without one.
    ///   - ownsProcess: Whether the node gets the logs, metrics and spans for which the program has no backend.
    /// - Throws: `StorageError`, `TransportError`, `RaftError`, `SettingsError`, `ResourceShortage` or `DaemonError`.
    ///   Their descriptions have one line.
    package static func start(
        configuration: NodeSettings, registry: ModuleRegistry, tracer: RaftTracer? = nil,
        service: ServiceEnvironment = ServiceEnvironment(), ownsProcess: Bool = false
    ) async throws -> DaemonNode {
        // A node needs about this much by its first snapshot. The check also covers the event loop of a plugin.
        try ResourceShortage.check(threads: 14, descriptors: 32)
        let configuration = try configuration.resolvingID(registry)
        let isOwnTracer = tracer == nil
        let tracer = try tracer ?? TraceSetup.tracer(configuration, registry)
        let pluginMetrics =
            ownsProcess ? ProcessBackends.bootstrap(with: tracer, keepsLogging: registry.bootstrapsLogging) : nil
        let context = ModuleContext(configuration: configuration, tracer: tracer)
        let reporter = ServiceReporter(service, tracer: tracer)
        do {
            reporter.start()
            let node = try await start(context, registry: registry, service: service, reporter: reporter)
            if let pluginMetrics { node.metrics.addSource { pluginMetrics.add(to: &$0) } }
            return node
        } catch {
            var reason = error
            if let problem = error as? SettingsProblem { reason = configuration.settings.error(problem) }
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
        log(configuration.hints, to: tracer)
        try DescriptorBudget(for: configuration).checkThreads()
        let inherited = try InheritedSockets(service.sockets, configuration)
        context.inheritedSockets = inherited.peers
        context.certificates = try configuration.loadCertificates(tracer: tracer)
        context.gatewayCertificates = try configuration.loadGatewayCertificates(
            node: context.certificates, tracer: tracer)
        let machineModule = try registry.machine(configuration.machineModule)
        let machine = try machineModule.make(context)
        let storage = marked(try registry.storage(configuration.storageModule).make(context), configuration)
        let transport = try registry.transport(configuration.transportModule).make(context)
        let discoverer = try configuration.makeDiscoverer(context, registry)
        let threads = try NodeThreads()
        let raft: Raft<AnyStateMachine>
        var servers = Servers()
        do {
            do {
                servers.metrics = try await listenForMetrics(context, threads: threads)
            } catch  where configuration.metricsListen.contains(where: { $0.hasPrefix("unix:") }) {
                // The storage may yet create the socket's directory. The second try, below, reports the error.
            }
            var options = configuration.raft
            options.clientAddresses = configuration.clientsAdvertise
            var startup = NodeStartup(node: configuration.id, clusterName: configuration.cluster, options: options)
            startup.tracer = tracer
            startup.liveness = reporter.liveness
            raft = try await Raft.start(
                machine, startup, storage: storage, transport: transport.running(in: threads.environment))
        } catch {
            await servers.metrics?.shutdown()
            await threads.end()
            throw error
        }
        var addresses = Dictionary(configuration.members.map { ($0.id, [$0.address]) }, uniquingKeysWith: +)
        // An address on which the node only listens may be of no use to others.
        if configuration.settings.isSet("transport.advertise") { addresses[configuration.id] = configuration.advertise }
        raft.setMemberAddresses(addresses)
        let raftService = makeService(of: raft, machine: machineModule, discoverer: discoverer, context: context)
        raftService.supervisor.setDeployment(Deployment(context, registry))
        do {
            if servers.metrics == nil { servers.metrics = try await listenForMetrics(context, threads: threads) }
            try await raftService.clients.start(
                listening: configuration.clientsListen.map { try RaftAddress($0) }, inherited: inherited.clients)
            context.metrics = raftService.metrics
            context.supervisor = raftService.supervisor
            context.discoverer = discoverer
            try await servers.gateways.open(
                for: raft, context, registry: registry, clients: raftService.clients, inherited: inherited.gateways)
            servers.metrics?.serve(MetricsSource(raftService, of: raft, gateways: servers.gateways.monitored))
            servers.gateways.publishMetrics(in: raftService.metrics)
            for each in context.gatewayCertificates.values { raftService.supervisor.reportExpiry(of: each) }
            if !registry.isEmbedded { raftService.metrics.addSource { $0.addProcess() } }
            return DaemonNode(
                context, raft: raft, service: raftService, servers: servers, reporter: reporter, threads: threads)
        } catch {
            await servers.gateways.stopListening()
            await servers.metrics?.shutdown()
            await raftService.shutdown()
            await threads.end()
            throw error
        }
    }

    private static func log(_ hints: [SettingsHint], to tracer: RaftTracer) {
        for hint in hints {
            if hint.isIgnored {
                tracer.warning(.settingsIgnored, "\(hint)", fields: [.reason(hint.message)])
            } else {
                tracer.notice(.settingsHint, "\(hint)", fields: [.reason(hint.message)])
            }
        }
    }

    /// Logs once where the settings differ from the cluster's configuration. It waits until the node serves, because
    /// the configuration on its disk may be outdated.
    private func compareMembers() async {
        let configuration = self.configuration
        // A restored node is about to add the listed members.
        guard await raft.status().pendingRestore == nil else { return }
        let serves = RaftCondition("the node to serve") { $0.standing.serves }
        guard let status = try? await raft.wait(for: serves) else { return }
        Self.log(configuration.makeHints(comparedWith: status.membership), to: tracer)
    }

    private static func makeService(
        of raft: Raft<AnyStateMachine>, machine: StateMachineModule, discoverer: Discoverer?, context: ModuleContext
    ) -> RaftService<AnyStateMachine> {
        let configuration = context.configuration
        var limits = ClientLimits(configuration.raft)
        limits.allowInsecureTCP = configuration.clientsAllowInsecureTCP
        limits.maximumSockets = DescriptorBudget(for: configuration).clientSockets
        if !configuration.clientsListen.isEmpty {
            limits.maximumConnections = maximumClients(configuration, tracer: context.tracer)
        }
        limits.drainTimeout = .nanoseconds(configuration.clientsDrain)
        var options = RaftServiceOptions()
        options.transferTimeout = .nanoseconds(configuration.transferTimeout)
        options.metricsInterval = .nanoseconds(configuration.metricsInterval)
        let members = Dictionary(configuration.members.map { ($0.id, $0.address) }, uniquingKeysWith: { $1 })
        let founders =
            discoverer.map { Founders($0) } ?? Founders(members: members, bootstrapsAtStart: configuration.bootstrap)
        return RaftService(
            raft, founders: founders,
            serving: .init(json: machine.json, limits: limits, certificates: context.certificates), options: options)
    }

    private static func listenForMetrics(_ context: ModuleContext, threads: NodeThreads) async throws -> MetricsServer?
    {
        let configuration = context.configuration
        guard !configuration.metricsListen.isEmpty else { return nil }
        var limits = MetricsLimits()
        limits.allowInsecureTCP = configuration.metricsAllowInsecureTCP
        limits.hosts = PageHosts(configuration)
        let server = MetricsServer(
            eventLoop: try threads.makeEventLoop(), limits: limits, certificates: context.certificates,
            tracer: context.tracer)
        try await server.start(listening: configuration.metricsListen.map { try RaftAddress($0) })
        return server
    }

    /// Returns the storage with its mark at the path in the settings (rule M10). Storage in memory has no mark.
    static func marked(_ storage: StorageProvider, _ configuration: NodeSettings) -> StorageProvider {
        guard storage.mark != nil, let path = configuration.mark else { return storage }
        return storage.marked(by: FileMarkStore(at: path))
    }

    /// Runs until the node is shut down or stops itself.
    /// - Throws: `RaftError` if the node stopped itself.
    package func run() async throws {
        async let _ = reporter.reportWhenServing(raft, supervisor: service.supervisor)
        async let _ = compareMembers()
        do {
            try await service.run(willStop: reporter.stop)
        } catch {
            await shutdown()
            throw error
        }
        await shutdown()
    }

    /// The node, followed by its gateways. A `ServiceGroup` stops the last service first, so that gateways stop before
    /// the node transfers leadership.
    package var services: [ServiceGroupConfiguration.ServiceConfiguration] {
        [.init(service: self)]
            + servers.gateways.services.map { availability, service in
                // If a gateway fails, the other gateways are stopped in order, and the node transfers leadership.
                .init(
                    service: GatewayService(availability: availability, service: service, node: self),
                    successTerminationBehavior: .ignore, failureTerminationBehavior: .gracefullyShutdownGroup)
            }
    }

    /// Closes everything without transferring leadership. Further calls have no effect.
    package func shutdown() async {
        await servers.gateways.stopListening()
        await servers.metrics?.shutdown()
        await service.shutdown()
        await threads.end()
        reporter.end()
        tracer.flush()
    }
}
