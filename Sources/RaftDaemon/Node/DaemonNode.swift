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
    private let resources: NodeResources
    private let current: Mutex<NodeSettings>

    private init(
        configuration: NodeSettings, tracer: RaftTracer, reporter: ServiceReporter, certificates: [Certificates],
        service: RaftService<AnyStateMachine>, resources: NodeResources
    ) {
        current = Mutex(configuration)
        initialSettings = configuration.settings
        raft = service.raft
        self.tracer = tracer
        self.reporter = reporter
        self.certificates = certificates
        self.service = service
        self.resources = resources
    }

    var metrics: NodeMetrics { service.metrics }
    var gateways: NodeGateways { resources.gateways }
    var isShutDown: Bool { resources.threads?.hasEnded ?? true }

    func adopt(_ change: (inout NodeSettings) -> Void) { current.withLock { change(&$0) } }

    /// Opens the storage, connects to the other members, and listens for clients. If this function throws, it has
    /// closed everything again.
    /// - Parameters:
    ///   - configuration: The settings, which were read with the same `registry`.
    ///   - registry: The modules of the daemon.
    ///   - tracer: The tracer for the node's events; nil to create one from the settings.
    ///   - environment: The data from the service manager. The default is a process without one.
    ///   - ownsProcess: Whether the node gets the logs, metrics and spans for which the program has no backend.
    /// - Throws: `StorageError`, `TransportError`, `RaftError`, `SettingsError`, `ResourceShortage` or `DaemonError`.
    ///   Their descriptions have one line.
    package static func start(
        configuration: NodeSettings, registry: ModuleRegistry, tracer: RaftTracer? = nil,
        service environment: ServiceEnvironment = ServiceEnvironment(), ownsProcess: Bool = false
    ) async throws -> DaemonNode {
        // A node needs about this much by its first snapshot. The check also covers the event loop of a plugin.
        try ResourceShortage.check(threads: 14, descriptors: 32)
        let configuration = try configuration.resolvingID(registry)
        let isOwnTracer = tracer == nil
        let tracer = try tracer ?? TraceSetup.tracer(configuration, registry)
        let pluginMetrics =
            ownsProcess ? ProcessBackends.bootstrap(with: tracer, keepsLogging: registry.bootstrapsLogging) : nil
        let reporter = ServiceReporter(environment, tracer: tracer)
        var resources = NodeResources()
        do {
            reporter.start()
            log(configuration.hints, to: tracer)
            try DescriptorBudget(for: configuration).checkThreads()
            let inherited = try InheritedSockets(environment.sockets, configuration)
            let certificates = try configuration.loadCertificates(tracer: tracer)
            let gatewayCertificates = try configuration.loadGatewayCertificates(node: certificates, tracer: tracer)

            // The modules, which open nothing yet.
            let context = ModuleContext(
                configuration: configuration, tracer: tracer, certificates: certificates,
                inheritedSockets: inherited.peers)
            let machineModule = try registry.machine(configuration.machineModule)
            let machine = try machineModule.make(context)
            let storage = marked(try registry.storage(configuration.storageModule).make(context), configuration)
            let transport = try registry.transport(configuration.transportModule).make(context)
            let discoverer = try configuration.makeDiscoverer(context, registry)

            // The threads, and the listener for metrics, which answers probes while the storage opens.
            let threads = try NodeThreads()
            resources.threads = threads
            do {
                resources.metricsServer = try await listenForMetrics(
                    configuration, threads: threads, certificates: certificates, tracer: tracer)
            } catch  where configuration.metricsListen.contains(where: { $0.hasPrefix("unix:") }) {
                // The storage may yet create the socket's directory. The retry, below, reports the error.
            }

            // The node, and the service around it.
            let startup = makeStartup(configuration, tracer: tracer, reporter: reporter)
            let raft = try await Raft.start(
                machine, startup, storage: storage, transport: transport.running(in: threads.environment))
            raft.setMemberAddresses(memberAddresses(in: configuration))
            let service = makeService(
                of: raft, configuration, machine: machineModule, discoverer: discoverer, certificates: certificates,
                tracer: tracer)
            resources.service = service
            service.supervisor.health.setDeployment(
                Deployment(configuration, registry, hasCertificates: certificates != nil))

            // The listeners for clients.
            if resources.metricsServer == nil {
                resources.metricsServer = try await listenForMetrics(
                    configuration, threads: threads, certificates: certificates, tracer: tracer)
            }
            try await service.clients.start(
                listening: configuration.clientsListen.map { try RaftAddress($0) }, inherited: inherited.clients)
            try await resources.gateways.open(
                for: service, context, registry: registry, discoverer: discoverer, certificates: gatewayCertificates,
                inherited: inherited.gateways)
            let gateways = resources.gateways

            // The sources of metrics and problems.
            resources.metricsServer?.serve(MetricsSource(service, of: raft, gateways: gateways.monitored))
            gateways.publishMetrics(in: service.metrics)
            for each in gatewayCertificates.values { service.supervisor.problemCollector.reportExpiry(of: each) }
            if !registry.isEmbedded { service.metrics.addSource { $0.addProcess() } }
            service.supervisor.problemCollector.setGatewayProblems { gateways.problems }
            if let pluginMetrics { service.metrics.addSource { pluginMetrics.add(to: &$0) } }

            let allCertificates = [certificates] + configuration.gateways.map { gatewayCertificates[$0] }
            return DaemonNode(
                configuration: configuration, tracer: tracer, reporter: reporter,
                certificates: allCertificates.compactMap { $0 }, service: service, resources: resources)
        } catch {
            await resources.close()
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

    // MARK: The parts

    private static func log(_ hints: [SettingsHint], to tracer: RaftTracer) {
        for hint in hints {
            if hint.isIgnored {
                tracer.warning(.settingsIgnored, "\(hint)", fields: [.reason(hint.message)])
            } else {
                tracer.notice(.settingsHint, "\(hint)", fields: [.reason(hint.message)])
            }
        }
    }

    private static func makeStartup(
        _ configuration: NodeSettings, tracer: RaftTracer, reporter: ServiceReporter
    ) -> NodeStartup {
        var options = configuration.raft
        options.clientAddresses = configuration.clientsAdvertise
        var startup = NodeStartup(node: configuration.id, clusterName: configuration.cluster, options: options)
        startup.tracer = tracer
        startup.liveness = reporter.liveness
        return startup
    }

    private static func memberAddresses(in configuration: NodeSettings) -> [NodeID: [String]] {
        var addresses = Dictionary(configuration.members.map { ($0.id, [$0.address]) }, uniquingKeysWith: +)
        // An address on which the node only listens may be of no use to others.
        if configuration.settings.isSet("transport.advertise") { addresses[configuration.id] = configuration.advertise }
        return addresses
    }

    private static func makeService(
        of raft: Raft<AnyStateMachine>, _ configuration: NodeSettings, machine: StateMachineModule,
        discoverer: Discoverer?, certificates: Certificates?, tracer: RaftTracer
    ) -> RaftService<AnyStateMachine> {
        var limits = ClientLimits(configuration.raft)
        limits.allowInsecureTCP = configuration.clientsAllowInsecureTCP
        limits.maximumSockets = DescriptorBudget(for: configuration).clientSockets
        if !configuration.clientsListen.isEmpty {
            limits.maximumConnections = maximumClients(configuration, tracer: tracer)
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
            serving: .init(json: machine.json, limits: limits, certificates: certificates), options: options)
    }

    private static func listenForMetrics(
        _ configuration: NodeSettings, threads: NodeThreads, certificates: Certificates?, tracer: RaftTracer
    ) async throws -> MetricsServer? {
        guard !configuration.metricsListen.isEmpty else { return nil }
        var limits = MetricsLimits()
        limits.allowInsecureTCP = configuration.metricsAllowInsecureTCP
        limits.hosts = PageHosts(configuration)
        let server = MetricsServer(
            eventLoop: try threads.makeEventLoop(), limits: limits, certificates: certificates, tracer: tracer)
        try await server.start(listening: configuration.metricsListen.map { try RaftAddress($0) })
        return server
    }

    /// Returns the storage with its mark at the path in the settings (rule M10). Storage in memory has no mark.
    static func marked(_ storage: StorageProvider, _ configuration: NodeSettings) -> StorageProvider {
        guard storage.mark != nil, let path = configuration.mark else { return storage }
        return storage.marked(by: FileMarkStore(at: path))
    }

    // MARK: Running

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

    /// The node, followed by its gateways. A `ServiceGroup` stops the last service first, so that gateways stop before
    /// the node transfers leadership.
    package var services: [ServiceGroupConfiguration.ServiceConfiguration] {
        [.init(service: self)]
            + gateways.services.map { availability, service in
                // If a gateway fails, the other gateways are stopped in order, and the node transfers leadership.
                .init(
                    service: GatewayService(availability: availability, service: service, node: self),
                    successTerminationBehavior: .ignore, failureTerminationBehavior: .gracefullyShutdownGroup)
            }
    }

    /// Closes everything without transferring leadership. Further calls have no effect.
    package func shutdown() async {
        await resources.close()
        reporter.end()
        tracer.flush()
    }
}
