import NIOCore
import RaftCore
import RaftNetwork
import RaftService
import RaftTracing

/// The settings of a gateway for which the daemon listens.
struct ConfiguredGateway: Sendable {
    /// The settings that each such gateway has, beside its own.
    static let keys = socketKeys + GatewayRoles.keys

    private static let socketKeys = [
        SettingKey(
            "listen", .addresses, default: [], summary: "The addresses on which the node listens for the gateway"),
        SettingKey(
            "advertise", .addresses, default: [],
            summary: "The addresses at which clients reach the gateway; if empty, those of listen, in which the host "
                + "that other members use replaces 0.0.0.0"),
        SettingKey(
            "allowInsecureTCP", .boolean, default: false,
            summary: "Serve the gateway over TCP in clear text, also if the node has certificates; everybody who can "
                + "connect, which on loopback is every user of the host, has defaultRole, or else operate"),
        SettingKey(
            "maximumConnections", .integer(in: 1...1 << 20), default: 4096,
            summary: "The maximum number of connections to the gateway; further ones are closed"),
        SettingKey(
            "threads", .integer(in: 1...64),
            summary: "The number of the gateway's threads, which get new connections round robin; if not set, half of "
                + "the CPU cores that the process may use, and at most 8"),
        SettingKey(
            "tls.certificate", .path,
            summary: "The gateway's own certificate as a PEM file, which needs no URI; if not set, the gateway uses "
                + "the files of the node"),
        SettingKey("tls.key", .path, summary: "The private key of the gateway's certificate, as a PEM file"),
        SettingKey(
            "tls.authorities", .path,
            summary: "The certificate authorities of the gateway's clients, as a PEM file; not needed if "
                + "clientCertificates is none"),
        SettingKey(
            "tls.clientCertificates", .choice(ClientCertificates.allCases.map(\.rawValue)), default: "required",
            summary: "Whether clients need a certificate; optional verifies those that it gets, and none does not ask"),
    ]

    let name: String
    /// The section of the gateway's settings, such as `gateways.http`.
    let section: String
    let listen: [String]
    /// The addresses that the gateway tells its clients.
    let advertise: [String]
    let allowInsecureTCP: Bool
    let maximumConnections: Int
    let threads: Int
    /// The gateway's own files; nil if it uses those of the node.
    let tls: TLSFiles?
    /// Whether the TCP addresses have TLS, with either files.
    let usesTLS: Bool
    let clientCertificates: ClientCertificates
    let roles: GatewayRoles

    /// Reads the settings of a module. Nil unless the daemon listens for it.
    /// - Parameter members: The addresses at which other members reach the node.
    init?(_ module: RaftModule, _ settings: ValidatedSettings, members: [String]) throws(SettingsError) {
        guard case .gateway(let gateway) = module.body, case .gateway = gateway.make,
            settings.hasSection(module.section)
        else { return nil }
        name = module.name
        section = module.section
        listen = try settings.list("\(section).listen")
        advertise = AdvertisedAddresses.forClients(
            given: try settings.list("\(section).advertise"), listening: listen, members: members)
        allowInsecureTCP = try settings.boolean("\(section).allowInsecureTCP")
        maximumConnections = try settings.integer("\(section).maximumConnections")
        let hasThreads = settings.value("\(section).threads") != nil
        threads = hasThreads ? try settings.integer("\(section).threads") : min(8, max(1, System.coreCount / 2))
        let demand = try settings.text("\(section).tls.clientCertificates")
        clientCertificates = ClientCertificates(rawValue: demand) ?? .required
        tls = try settings.tlsFiles(in: "\(section).tls", needsAuthorities: clientCertificates != .none)
        let hasFiles = tls != nil || settings.isSet("tls.certificate")
        usesTLS = !allowInsecureTCP && hasFiles
        roles = try GatewayRoles(section: section, settings)
    }

    /// Returns the whole name of one of the gateway's settings.
    func key(_ setting: String) -> String { "\(section).\(setting)" }

    /// Whether the gateway listens on TCP without TLS.
    var hasPlaintextTCP: Bool { !usesTLS && listen.contains { $0.hasPrefix("tcp:") } }

    /// Returns whether the gateway may listen on a TCP address (rule N3).
    ///
    /// Every user of the host can connect to loopback, but none can read the connections of another. So tokens are
    /// enough there, provided that a client without one gets no role.
    func allowsTCP(at address: RaftAddress) -> Bool {
        usesTLS || allowInsecureTCP || address.isLoopback && roles.demandsCredentials
    }

    /// Returns the options of the gateway's server. Records a notice if the process may not open enough descriptors.
    /// - Parameter context: The context of the gateway's module.
    func serverOptions(
        for raft: Raft<AnyStateMachine>, _ context: ModuleContext, meters: GatewayMeters, certificates: Certificates?,
        inherited: [RaftAddress: CInt]
    ) throws -> GatewayServer.Options {
        let budget = DescriptorBudget(for: context.configuration)
        var options = GatewayServer.Options(name: name, addresses: try listen.map { try RaftAddress($0) })
        options.inherited = inherited
        options.threads = threads
        options.meters = meters
        options.roles = roles
        options.listener.sockets.certificates = certificates
        options.listener.sockets.clientCertificates = clientCertificates
        options.listener.sockets.allowInsecureTCP = allowInsecureTCP
        options.listener.sockets.maximumConnections = budget.clients(
            wanted: maximumConnections, by: key("maximumConnections"), tracer: context.tracer)
        options.listener.sockets.admit = { raft.rejection(ofClient: $0) }
        options.listener.sockets.tracer = context.tracer
        return options
    }
}
