package import RaftCore
package import RaftMembership
package import RaftTracing

/// The settings of a node. They are checked completely before the node opens any file or socket.
package struct NodeSettings: Sendable {
    /// The operator's name for the cluster.
    package var cluster: String
    /// The node's id. With `node.id: auto`, it is random until `resolvingID` has looked for the stored one.
    package var id: NodeID
    /// Whether `node.id` is `auto`.
    var hasAutomaticID: Bool
    /// The data directory; nil for a storage that needs none.
    package var dataDirectory: String?
    /// The file for the node's mark (rule M10); nil for the storage's default, usually `dataDirectory` with `.mark`.
    package var mark: String?
    /// How long a stopping node waits to hand over its leadership and vote, in nanoseconds.
    package var transferTimeout: UInt64
    package var storageModule: String
    package var transportModule: String
    /// The addresses on which the node listens for other members.
    package var listen: [String]
    /// The addresses at which other members reach the node; empty if the settings do not contain any.
    package var advertise: [String]
    /// The addresses on which the node listens for clients.
    package var clientsListen: [String]
    /// The addresses that the node tells clients.
    package var clientsAdvertise: [String]
    /// Whether clients are served over plaintext TCP (rule N3).
    package var clientsAllowInsecureTCP: Bool
    package var clientsMaximumConnections: Int
    /// How long a stopping node waits for pending answers, in nanoseconds.
    package var clientsDrain: UInt64
    /// The addresses on which metrics are served over HTTP.
    package var metricsListen: [String]
    /// Whether metrics are served over plaintext TCP, also to other hosts (rule N3).
    package var metricsAllowInsecureTCP: Bool
    /// Further host names under which the page for operators is served.
    package var metricsHosts: [String]
    /// The time between two reports to the backend of swift-metrics, in nanoseconds.
    package var metricsInterval: UInt64
    /// The files with which the node proves its identity over TCP; nil if the settings have none.
    package var tls: TLSFiles?
    /// How long a connection may stay open after its certificates were replaced, in nanoseconds.
    package var tlsMaximumAge: UInt64
    package var machineModule: String
    /// The gateways that run, which are those with a section in the settings.
    package var gateways: [String]
    /// The settings of those gateways for which the daemon listens.
    var listeningGateways: [ConfiguredGateway] = []
    package var members: [ConfiguredMember]
    /// Whether to take part in forming the cluster from exactly `members` (rule M9).
    package var bootstrap: Bool
    /// The module that finds the other nodes; nil without discovery.
    var discoveryModule: String?
    /// The options of the autopilot; nil if it is off.
    var autopilot: AutopilotOptions?
    package var raft: RaftOptions
    /// The names of registered trace sinks, or `auto`. Never empty.
    package var traceSinks: [String]
    package var traceLevel: TraceLevel
    /// The trace levels of single modules.
    package var traceModules: [ConfiguredLevel]
    /// The maximum number of records per second and level; 0 for no limit.
    package var recordsPerSecond: Int
    /// The number of events that the flight recorder keeps; 0 for no recorder.
    package var recorderEvents: Int
    /// The file of the flight recorder; nil for `NODE.trace` in the runtime directory, or memory without one.
    package var recorderFile: String?
    package var spans: SpanOutput
    /// The file for spans with `file`.
    package var spansFile: String?
    /// One of this many requests without a trace context is traced; 0 for none.
    package var sampleOneIn: Int
    /// Remarks on settings that are allowed, but may be a mistake. The node and `raftd check` report them.
    package var hints: [SettingsHint]
    /// The values of all keys, including those that modules read themselves.
    package var settings: ValidatedSettings
}

/// The destination of a node's spans.
package enum SpanOutput: Hashable, Sendable {
    /// The backend that the program has bootstrapped, if there is one.
    case auto
    case none
    /// The trace sink, with one record for each span.
    case sink
    /// A file in OTLP JSON format.
    case file
    /// The span exporter of the module with this name.
    case module(String)

    /// The destinations that are no module, by their value in `tracing.spans`.
    static let builtin: [String: SpanOutput] = ["auto": .auto, "none": .none, "sink": .sink, "file": .file]

    init(_ name: String) { self = Self.builtin[name] ?? .module(name) }
}

/// A remark on a setting that is not an error.
package struct SettingsHint: Hashable, Sendable, CustomStringConvertible {
    /// The key; nil if the remark does not concern a key.
    package var key: String?
    package var origin: SettingOrigin?
    /// Whether the value of the key has no effect.
    package var isIgnored: Bool
    package var message: String

    package var description: String {
        [origin?.description, key, message].compactMap(\.self).joined(separator: ": ")
    }
}

extension NodeSettings {
    /// Reads and checks the settings of a node.
    /// - Parameters:
    ///   - yaml: The text of the configuration file; nil for no file.
    ///   - path: The path of the file, for messages. Relative paths in settings start in its folder.
    ///   - settings: Texts of the form `KEY=VALUE`, which have the highest priority.
    ///   - overrides: The values that an embedding program sets, in the same form. They have the next priority.
    ///   - environment: The environment variables of the process. Those that begin with the daemon's name have priority
    ///     over the file. All others are ignored.
    ///   - development: The settings of `--dev`, as `KEY=VALUE`. They have priority only over the defaults.
    ///   - registry: The modules and their keys.
    /// - Throws: `SettingsError` for the first mistake.
    package init(
        yaml: String?, path: String, settings: [String] = [], overrides: [String] = [],
        environment: [String: String] = [:], development: [String] = [], registry: ModuleRegistry
    ) throws(SettingsError) {
        let table = registry.table
        var sources = [
            try SettingsSource(settings: settings, table),
            try SettingsSource(settings: overrides, table, origin: .program),
            try SettingsSource(environment: environment, table),
        ]
        if let yaml { sources.append(try SettingsSource(yaml: yaml, path: path, table)) }
        sources.append(try SettingsSource(settings: development, table, origin: .development))
        sources.append(SettingsSource(defaultsOf: table))
        let folder = SettingsFolder(of: path)
        for position in sources.indices { try sources[position].resolvePaths(from: folder, table) }
        try self.init(ValidatedSettings(table: table, sources: sources), registry)
        try checkForStrayData(from: folder)
    }

    private init(_ settings: ValidatedSettings, _ registry: ModuleRegistry) throws(SettingsError) {
        cluster = try settings.text("cluster")
        let configuredID = SettingType.integer(try settings.text("node.id"))
        id = configuredID.map { NodeID(UInt64($0)) } ?? .automatic(random: .random(in: 0 ... .max))
        hasAutomaticID = configuredID == nil
        dataDirectory = settings.value("node.data") == nil ? nil : try settings.text("node.data")
        mark = settings.value("node.mark") == nil ? nil : try settings.text("node.mark")
        transferTimeout = try settings.duration("node.transferTimeout")
        storageModule = try settings.text("storage.module")
        transportModule = try settings.text("transport.module")
        clientsListen = try settings.list("clients.listen")
        clientsAllowInsecureTCP = try settings.boolean("clients.allowInsecureTCP")
        clientsMaximumConnections = try settings.integer("clients.maximumConnections")
        clientsDrain = try settings.duration("clients.drain")
        metricsListen = try settings.list("metrics.listen")
        metricsAllowInsecureTCP = try settings.boolean("metrics.allowInsecureTCP")
        metricsHosts = try settings.list("metrics.hosts")
        metricsInterval = try settings.duration("metrics.interval")
        tls = try settings.tlsFiles(in: "tls")
        tlsMaximumAge = try settings.duration("tls.maximumAge")
        machineModule = try settings.text("machine.module")
        gateways = registry.modules.filter { $0.kind == .gateway && settings.hasSection($0.section) }.map(\.name)
        members = try settings.list("members").compactMap(ConfiguredMember.init)
        bootstrap = try settings.boolean("bootstrap")
        discoveryModule = try settings.discoveryModule()
        autopilot = try settings.autopilot()
        raft = try Self.raft(settings)
        raft.usesDiscovery = discoveryModule != nil
        raft.autopilotVoters = autopilot?.voters
        traceSinks = try settings.list("tracing.sink")
        traceLevel = TraceLevel(try settings.text("tracing.level")) ?? .info
        traceModules = try settings.list("tracing.modules").compactMap(ConfiguredLevel.init)
        recordsPerSecond = try settings.integer("tracing.recordsPerSecond")
        recorderEvents = try settings.integer("tracing.recorderEvents")
        recorderFile = settings.value("tracing.recorderFile") == nil ? nil : try settings.text("tracing.recorderFile")
        spans = SpanOutput(try settings.text("tracing.spans"))
        spansFile = settings.value("tracing.spansFile") == nil ? nil : try settings.text("tracing.spansFile")
        sampleOneIn = try settings.integer("tracing.sampleOneIn")
        hints = []
        self.settings = settings
        let listen = try settings.list("transport.listen")
        let own = members.first { [id] in $0.id == id }?.address
        // The list of members may already contain the node's own address.
        self.listen = listen.isEmpty ? own.map { [$0] } ?? [] : listen
        advertise = AdvertisedAddresses.forMembers(
            given: try settings.list("transport.advertise"), own: own, listening: self.listen)
        clientsAdvertise = AdvertisedAddresses.forClients(
            given: try settings.list("clients.advertise"), listening: clientsListen, members: advertise)
        for module in registry.modules {
            if let gateway = try ConfiguredGateway(module, settings, members: advertise) {
                listeningGateways.append(gateway)
            }
        }

        do {
            try check(registry)
        } catch let problem as SettingsProblem {
            throw settings.error(problem)
        } catch let error as SettingsError {
            throw error
        } catch {
            throw SettingsError("\(error)")
        }
        hints = makeHints(registry)
    }

    private static func raft(_ settings: ValidatedSettings) throws(SettingsError) -> RaftOptions {
        var raft = RaftOptions()
        raft.heartbeatInterval = .nanoseconds(try settings.duration("raft.heartbeat"))
        let election = try settings.durationRange("raft.election")
        raft.electionTimeout = .nanoseconds(election.lowerBound) ... .nanoseconds(election.upperBound)
        raft.zone = settings.isSet("node.zone") ? try settings.text("node.zone") : nil
        raft.electionPriority = try settings.integer("raft.electionPriority")
        raft.diskStall = .nanoseconds(try settings.duration("raft.diskStall"))
        if settings.value("raft.bootstrapDelay") != nil {
            raft.bootstrapDelay = .nanoseconds(try settings.duration("raft.bootstrapDelay"))
        }
        raft.holdsVersion = try settings.boolean("raft.holdVersion")
        raft.verifiesReplay = try settings.boolean("raft.verifyReplay")
        raft.healthLimit = .nanoseconds(try settings.duration("raft.healthLimit"))
        raft.scrubInterval = .nanoseconds(try settings.duration("raft.scrubInterval"))
        raft.snapshotInterval = .nanoseconds(try settings.duration("raft.snapshotInterval"))
        raft.sessionTimeout = .nanoseconds(try settings.duration("raft.sessionTimeout"))
        raft.idempotencyKeyTimeout = .nanoseconds(try settings.duration("raft.idempotencyKeyTimeout"))
        for limit in RaftLimit.all {
            raft[keyPath: limit.path] =
                limit.isBytes ? try settings.bytes(limit.key) : try settings.integer(limit.key)
        }
        do {
            try raft.validate()
        } catch {
            let field = error.name == "zone" ? "node.zone" : "raft.\(error.name)"
            throw settings.error(
                SettingsProblem(settings.table[field] == nil ? "raft.heartbeat" : field, error.message))
        }
        return raft
    }
}
