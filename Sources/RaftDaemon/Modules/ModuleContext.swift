public import RaftCore
public import RaftMembership
package import RaftNetwork
import RaftService
public import RaftTracing

/// The settings of a module, and the node that it is a part of.
///
/// Each function that reads a setting throws a one-line error that names the setting, when it has no value and no
/// default, or when the module did not declare it with this type.
public struct ModuleContext: Sendable {
    /// The parts of a running node that only the context of a gateway has.
    struct GatewayParts: Sendable {
        let meters: GatewayMeters
        let availability: GatewayAvailability
        let relay: GatewayRelay
        let metrics: NodeMetrics
        let supervisor: SupervisorRunner
        /// The discovery of the node; nil if it has none.
        let discoverer: Discoverer?
    }

    /// Records the module's events. Silent while settings are only checked, and for trace sinks. That of a span
    /// exporter records no spans, and keeps the level with which the node started.
    public private(set) var tracer: RaftTracer
    /// The sockets on which a service manager already listens for this node, by address. A transport accepts the
    /// connections of such a socket instead of opening its own.
    public let inheritedSockets: [RaftAddress: Int32]
    /// The certificates of this node, for connections over TCP. Nil while settings are only checked.
    package let certificates: Certificates?
    package let configuration: NodeSettings
    /// The parts for a gateway; nil for other modules, and while settings are only checked.
    private var gatewayParts: GatewayParts?
    /// The section with the module's settings, such as `storage.file`.
    private var section: String { module.map { "\($0.kind.section).\($0.name)" } ?? "" }
    /// The module that gets this context; nil before it is scoped to one.
    private var module: (kind: RaftModule.Kind, name: String)?

    package init(
        configuration: NodeSettings, tracer: RaftTracer = .silent, certificates: Certificates? = nil,
        inheritedSockets: [RaftAddress: Int32] = [:]
    ) {
        self.configuration = configuration
        self.tracer = tracer
        self.certificates = certificates
        self.inheritedSockets = inheritedSockets
    }

    /// Returns the context of one module, with its own settings and its own trace level.
    func scoped(to kind: RaftModule.Kind, _ name: String) -> ModuleContext {
        var scoped = self
        scoped.module = (kind, name)
        scoped.tracer = tracer.scoped(to: kind.section)
        return scoped
    }

    /// Returns the context of a gateway on a running node.
    func scoped(toGateway name: String, with parts: GatewayParts) -> ModuleContext {
        var context = scoped(to: .gateway, name)
        context.gatewayParts = parts
        return context
    }

    /// The name of the daemon, such as `raftd`.
    public var daemon: String { configuration.settings.table.daemon }
    /// The name of the cluster (`cluster`).
    public var cluster: String { configuration.cluster }
    /// The id of this node (`node.id`).
    public var node: NodeID { configuration.id }
    /// The addresses at which this node listens for other members (`transport.listen`).
    public var listen: [String] { configuration.listen }
    /// The sampling interval of requests (`tracing.sampleOneIn`); nil if it is not set.
    public var sampleOneIn: Int? { settings.isSet("tracing.sampleOneIn") ? configuration.sampleOneIn : nil }
    /// The maximum number of clients that a gateway with its own sockets may serve at a time. With more, the node could
    /// run out of file descriptors and stop.
    public var maximumConnections: Int { DescriptorBudget(for: configuration).clients }
    /// The addresses at which clients reach this gateway (`gateways.NAME.advertise`); empty for other modules.
    ///
    /// With discovery, a node learns its own host while it runs, so they can change.
    public var gatewayAddresses: [RaftAddress] {
        guard let gateway else { return [] }
        return AdvertisedAddresses.forClients(
            given: (try? list("advertise")) ?? [], listening: gateway.listen,
            members: configuration.advertise + [gatewayParts?.discoverer?.ownAddress].compactMap { $0 }
        ).compactMap { try? RaftAddress($0) }
    }
    /// The relay to the same gateway on the leader. For modules other than gateways, it rejects every request.
    public var gatewayRelay: GatewayRelay {
        if let gatewayParts { return gatewayParts.relay }
        return GatewayRelay { _, _, _ throws(RaftError) in
            throw RaftError(.notSupported, "only the gateway of a running node can relay requests", outcome: .rejected)
        }
    }
    /// The meter for the calls of a gateway with its own sockets. Other gateways use ``GatewayClient/meter``.
    public var gatewayMeter: GatewayMeter { gatewayParts?.meters.meter(on: nil) ?? GatewayMeter() }
    /// Whether clients reach this gateway with TLS at its TCP addresses; false for other modules.
    public var gatewayUsesTLS: Bool { gateway?.usesTLS ?? false }
    /// Whether this gateway should accept calls now. False if the node is removed, or cannot serve while another one
    /// can.
    ///
    /// The daemon closes a ``Gateway`` itself. A service with its own sockets must reject calls, and close its streams.
    public var gatewayIsOpen: Bool { gatewayParts?.availability.isOpen ?? true }
    /// Whether the node passes `/readyz`: the answer for a gateway's own health check.
    ///
    /// Unlike ``gatewayIsOpen``, it is also false if no other member serves. Always false for other modules.
    public var nodeIsReady: Bool { gatewayParts?.supervisor.health.readiness.isPassing ?? false }
    /// The highest index that another member has applied, as of about a second ago.
    ///
    /// With it, a gateway can tell whether a request waits for this node or for the whole cluster. Zero if no other
    /// member answers, and for other modules.
    public var highestPeerAppliedIndex: LogIndex { gatewayParts?.availability.highestPeerAppliedIndex ?? .zero }

    /// Returns all metrics of the node in Prometheus' text format; empty for modules other than gateways.
    public func metricsText() async -> String { await gatewayParts?.metrics.texts.get() ?? "" }

    /// Returns the directory of this node's data (`node.data`).
    /// - Throws: An error that names the setting, when it is not given.
    public func dataDirectory() throws -> String {
        guard let directory = configuration.dataDirectory else {
            let user = module.map { "\($0.kind == .storage ? "storage" : "the module") \($0.name)" } ?? "a module"
            throw SettingsProblem(
                "node.data", "is not given, but \(user) needs it: set it to this node's data directory")
        }
        return directory
    }

    /// Returns a setting of type ``SettingType/text``, ``SettingType/path``, ``SettingType/name`` or
    /// ``SettingType/choice(_:)``.
    public func text(_ setting: String) throws -> String { try settings.text(key(setting)) }

    /// Returns a setting of type ``SettingType/integer(in:)``.
    public func integer(_ setting: String) throws -> Int { try settings.integer(key(setting)) }

    /// Returns a setting of type ``SettingType/boolean``.
    public func boolean(_ setting: String) throws -> Bool { try settings.boolean(key(setting)) }

    /// Returns a setting of type ``SettingType/addresses`` or ``SettingType/list(_:element:)``.
    public func list(_ setting: String) throws -> [String] { try settings.list(key(setting)) }

    /// Returns a setting of type ``SettingType/duration(in:)``.
    public func duration(_ setting: String) throws -> Duration {
        .nanoseconds(Int64(clamping: try settings.duration(key(setting))))
    }

    /// Returns a setting of type ``SettingType/bytes(in:)``.
    public func bytes(_ setting: String) throws -> Int { try settings.bytes(key(setting)) }

    /// Returns an error for a setting, with its location in the file. Use it for values that are not allowed together.
    /// - Parameter message: The mistake, and how to correct it. It follows the name of the setting, as in `must be
    ///   even`.
    public func error(_ setting: String, _ message: String) -> any Error { SettingsProblem(key(setting), message) }

    /// Returns an error for a setting that names a file which cannot be read, such as one with a secret.
    ///
    /// The file may be late, so a daemon's `run` exits with a code after which systemd retries. In all other respects
    /// it is ``error(_:_:)``.
    public func error(unreadableFile setting: String, _ message: String) -> any Error {
        SettingsProblem(key(setting), message, isFileUnavailable: true)
    }

    /// Checks the addresses of a transport, and locates the first error in the settings.
    /// - Parameters:
    ///   - checkListening: Throws a one-line error if the node cannot listen on an address of ``listen``.
    ///   - checkMember: Throws one if no node can connect to an address of `members` or `transport.advertise`.
    public func checkAddresses(
        listening checkListening: (String) throws -> Void, ofMembers checkMember: (String) throws -> Void
    ) throws {
        func check(_ key: String, _ addresses: [String], with body: (String) throws -> Void) throws {
            for (position, address) in addresses.enumerated() {
                do { try body(address) } catch { throw SettingsProblem(key, element: position, "\(error)") }
            }
        }
        try check("members", configuration.members.map(\.address), with: checkMember)
        try check("transport.advertise", try settings.list("transport.advertise"), with: checkMember)
        guard !listen.isEmpty else {
            throw SettingsProblem("transport.listen", "is empty, and members does not contain node \(node): set it")
        }
        try check("transport.listen", listen, with: checkListening)
    }

    /// Returns the error of a placeholder for a module whose package trait is off. See ``RaftModule/lacking(trait:)``.
    public func error(lackingTrait trait: String) -> any Error {
        let key =
            switch module?.kind {
            case .sink: "tracing.sink"
            case .spanExporter: "tracing.spans"
            case .gateway, nil: section
            case let kind?: "\(kind.section).module"
            }
        return SettingsProblem(
            key, "is \(module?.name ?? ""), which this \(daemon) lacks: build it with --traits default,\(trait)")
    }

    var gateway: ConfiguredGateway? { configuration.listeningGateways.first { $0.section == section } }
    private var settings: ValidatedSettings { configuration.settings }
    private func key(_ setting: String) -> String { "\(section).\(setting)" }
}
