public import RaftCore
import RaftPlatform
public import RaftService
public import RaftTracing
public import ServiceLifecycle

/// A pluggable part of a daemon: a state machine, storage, transport, discovery, gateway, trace sink or span
/// exporter.
///
/// The settings of a module are under its name: `storage: { module: file, file: { spareBytes: 4MiB } }`. The
/// parameter `settings` declares them by their names without a section, and `make` reads them from its
/// ``ModuleContext``. The name of a module has letters, digits, hyphens and underscores.
public struct RaftModule: Sendable {
    /// The kind of a module.
    package enum Kind: String, Hashable, Sendable, CaseIterable, CustomStringConvertible {
        case storage, transport, discovery, machine, gateway
        case sink = "trace sink"
        case spanExporter = "span exporter"

        /// The section in which the settings of such modules stand.
        var section: String {
            switch self {
            case .storage, .transport, .discovery, .machine: rawValue
            case .gateway: "gateways"
            case .sink, .spanExporter: "tracing"
            }
        }

        package var description: String { rawValue }
    }

    /// A module as the framework calls it.
    enum Body: Sendable {
        case storage(StorageModule)
        case transport(TransportModule)
        case discovery(@Sendable (ModuleContext) throws -> any Discovery)
        case machine(StateMachineModule)
        case gateway(GatewayModule)
        case sink(@Sendable (ModuleContext) throws -> any TraceSink)
        case spanExporter(SpanExporterModule)
    }

    package let name: String
    let settings: [SettingKey]
    let body: Body
    /// The package trait that the module needs, and that this build lacks.
    private(set) var missingTrait: String?

    private init(_ name: String, settings: [SettingKey], body: Body) {
        self.name = name
        self.settings = settings
        self.body = body
    }

    package var kind: Kind {
        switch body {
        case .storage: .storage
        case .transport: .transport
        case .discovery: .discovery
        case .machine: .machine
        case .gateway: .gateway
        case .sink: .sink
        case .spanExporter: .spanExporter
        }
    }

    /// The section of the module's own settings: `storage.file`.
    var section: String { "\(kind.section).\(name)" }

    /// Marks a placeholder for a module whose package trait is off, so that the command `plugins` says so.
    public func lacking(trait: String) -> RaftModule {
        var module = self
        module.missingTrait = trait
        return module
    }

    /// A state machine that the cluster can run, chosen by `machine.module`.
    ///
    /// Keep a state on disk in the folder `name` of ``ModuleContext/dataDirectory()``. A state machine in memory
    /// rejects a data directory with that folder.
    /// - Parameters:
    ///   - settings: Only for values that do not change what commands do, such as a log level. If they do, nodes with
    ///     different settings silently diverge: change such a value by a command.
    ///   - make: Returns the state machine in its initial state, which must be the same on every node. It opens
    ///     nothing: the command `check` calls it too.
    public static func machine<Machine: StateMachine>(
        _ name: String, settings: [SettingKey] = [],
        make: @escaping @Sendable (ModuleContext) throws -> Machine
    ) -> RaftModule {
        let module = StateMachineModule { context -> Machine in
            let machine = try make(context.scoped(to: .machine, name))
            if machine.stored == nil {
                try checkThatNoStateIsOnDisk(of: name, context.configuration)
            }
            return machine
        }
        return RaftModule(name, settings: settings, body: .machine(module))
    }

    /// Throws if the data directory has a state on disk, which a state machine in memory would ignore. The log shows
    /// that only from its first snapshot on (rule C15).
    private static func checkThatNoStateIsOnDisk(of name: String, _ configuration: NodeSettings) throws(StorageError) {
        guard configuration.storageModule != "memory", let directory = configuration.dataDirectory,
            access("\(directory)/\(name)/", F_OK) == 0
        else { return }
        throw StorageError(
            .foreign,
            "\(directory)/\(name) holds a state on disk, but the state machine \(name) of this daemon is one in "
                + "memory: start the node with the modules that wrote the data, such as RaftModule.raftd")
    }

    /// A state machine that keeps its state on disk, except with the storage `memory`.
    ///
    /// Both forms must have the same name, encodings and snapshots, because members may choose different storages.
    /// - Parameters:
    ///   - inMemory: The form for the storage `memory`, in its initial state.
    ///   - make: Returns the form for all other storages, and opens nothing.
    public static func machine<Stored: StoredStateMachine>(
        _ name: String, settings: [SettingKey] = [],
        inMemory: @autoclosure @escaping @Sendable () -> Stored.Reader,
        make: @escaping @Sendable (ModuleContext) throws -> Stored
    ) -> RaftModule where Stored.Reader: StateMachine {
        var module = StateMachineModule { _ in inMemory() }
        module.make = { context in
            guard context.configuration.storageModule != "memory" else { return AnyStateMachine(inMemory()) }
            return AnyStateMachine(try make(context.scoped(to: .machine, name)))
        }
        return RaftModule(name, settings: settings, body: .machine(module))
    }

    /// A storage for the log, chosen by `storage.module`.
    ///
    /// Keep the data in ``ModuleContext/dataDirectory()``: the commands `inspect`, `recover` and `restore` look for it
    /// there.
    /// - Parameter make: Returns the storage and opens nothing: the command `check` calls it too.
    public static func storage(
        _ name: String, settings: [SettingKey] = [],
        make: @escaping @Sendable (ModuleContext) throws -> StorageProvider
    ) -> RaftModule {
        let module = StorageModule(name: name, make: { try make($0.scoped(to: .storage, name)) })
        return RaftModule(name, settings: settings, body: .storage(module))
    }

    /// A transport between members, chosen by `transport.module`.
    /// - Parameters:
    ///   - supportsDiscovery: Whether the settings may combine it with discovery and the autopilot.
    ///   - make: Returns the transport, which must listen on the addresses in ``ModuleContext/listen``. It opens no
    ///     socket: the command `check` calls it too.
    public static func transport(
        _ name: String, settings: [SettingKey] = [], supportsDiscovery: Bool = true,
        make: @escaping @Sendable (ModuleContext) throws -> TransportProvider
    ) -> RaftModule {
        transport(name, settings: settings, supportsDiscovery: supportsDiscovery, check: { _ in }, make: make)
    }

    static func transport(
        _ name: String, settings: [SettingKey], supportsDiscovery: Bool = true,
        check: @escaping @Sendable (ModuleContext) throws -> Void,
        make: @escaping @Sendable (ModuleContext) throws -> TransportProvider
    ) -> RaftModule {
        let module = TransportModule(
            supportsDiscovery: supportsDiscovery, check: { try check($0.scoped(to: .transport, name)) },
            make: { try make($0.scoped(to: .transport, name)) })
        return RaftModule(name, settings: settings, body: .transport(module))
    }

    /// A source of the nodes' addresses, chosen by `discovery.module`.
    /// - Parameter make: Returns the discovery and connects to nothing: the command `check` calls it too.
    public static func discovery(
        _ name: String, settings: [SettingKey] = [],
        make: @escaping @Sendable (ModuleContext) throws -> any Discovery
    ) -> RaftModule {
        RaftModule(name, settings: settings, body: .discovery { try make($0.scoped(to: .discovery, name)) })
    }

    /// A server for clients with another protocol, such as HTTP. It runs if the settings have a section for it.
    ///
    /// The daemon listens for it, and adds the settings `listen`, `advertise`, `allowInsecureTCP` and
    /// `maximumConnections` to its section. It starts when the node serves, and stops before the node transfers
    /// leadership.
    /// - Parameters:
    ///   - machine: The type of the state machine that the gateway serves. The settings must choose such a state
    ///     machine, or one with this type as its `Reader`.
    ///   - developmentPort: The port on loopback that `run --dev` gives the gateway on request, if it is free.
    ///   - check: Throws ``ModuleContext/error(_:_:)`` for settings that are not allowed together. Called whenever
    ///     settings are read, also by the command `check`.
    ///   - importers: Let the command `restore` accept the files of the server that the gateway replaces. They are used
    ///     whenever the settings choose a state machine that the gateway can serve.
    ///   - make: Returns the gateway. Its second argument is the daemon's node.
    public static func gateway<Machine: StateMachine>(
        _ name: String, settings: [SettingKey] = [], machine: Machine.Type, developmentPort: UInt16 = 7300,
        check: @escaping @Sendable (ModuleContext) throws -> Void = { _ in },
        importers: [any StateImporter] = [],
        make: @escaping @Sendable (ModuleContext, any RaftNode<Machine>) throws -> any Gateway
    ) -> RaftModule {
        let module = GatewayModule(
            machine: machine, developmentPort: developmentPort, check: { try check($0.scoped(to: .gateway, name)) },
            make: .gateway { try make($0, $1.node(machine)) }, importers: importers)
        return RaftModule(name, settings: ConfiguredGateway.keys + settings, body: .gateway(module))
    }

    /// A gateway that opens its own sockets, such as an application of a web framework, or that needs none.
    ///
    /// It runs if the section `gateways` has a section for it. The daemon gives it neither TLS nor roles, and it must
    /// respect ``ModuleContext/maximumConnections``. When it fails or returns early, the daemon stops.
    /// - Parameters:
    ///   - machine: The type of the state machine that it serves.
    ///   - make: Returns the service. Its second argument is the daemon's node.
    public static func gatewayService<Machine: StateMachine>(
        _ name: String, settings: [SettingKey] = [], machine: Machine.Type,
        make: @escaping @Sendable (ModuleContext, any RaftNode<Machine>) throws -> any Service
    ) -> RaftModule {
        let module = GatewayModule(
            machine: machine, developmentPort: nil, check: { _ in },
            make: .service { try make($0, $1.node(machine)) })
        return RaftModule(name, settings: settings, body: .gateway(module))
    }

    /// A sink for trace events, chosen by `tracing.sink`. Its settings are in the section `tracing`.
    /// - Parameter make: Returns the sink. It may block, because a separate thread calls it, with a bounded queue.
    public static func sink(
        _ name: String, settings: [SettingKey] = [],
        make: @escaping @Sendable (ModuleContext) throws -> any TraceSink
    ) -> RaftModule {
        directSink(name, settings: settings) { QueuedSink(try make($0), name: name) }
    }

    /// A destination of spans, chosen by `tracing.spans`. Its settings are in the section `tracing`.
    /// - Parameters:
    ///   - check: Throws ``ModuleContext/error(_:_:)`` for invalid settings, and opens nothing. Called whenever
    ///     settings that choose the exporter are read, also by the command `check`.
    ///   - warnings: Returns one line for each mistake that must not stop the node. A starting node logs them, and
    ///     the command `check` prints them.
    ///   - make: Returns the exporter, which must not block, because the threads of the node call it. With nil, the
    ///     node records no spans. It connects to nothing and creates nothing yet: the command `check` calls it too.
    public static func spanExporter(
        _ name: String, settings: [SettingKey] = [],
        check: @escaping @Sendable (ModuleContext) throws -> Void = { _ in },
        warnings: (@Sendable (ModuleContext) -> [String])? = nil,
        make: @escaping @Sendable (ModuleContext) throws -> (any SpanExporter)?
    ) -> RaftModule {
        let module = SpanExporterModule(
            check: { try check($0.scoped(to: .spanExporter, name)) },
            warnings: { warnings?($0.scoped(to: .spanExporter, name)) ?? [] },
            make: { try make($0.scoped(to: .spanExporter, name)) })
        return RaftModule(name, settings: settings, body: .spanExporter(module))
    }

    /// A trace sink that never blocks, and needs no queue.
    static func directSink(
        _ name: String, settings: [SettingKey] = [],
        make: @escaping @Sendable (ModuleContext) throws -> any TraceSink
    ) -> RaftModule {
        RaftModule(name, settings: settings, body: .sink { try make($0.scoped(to: .sink, name)) })
    }
}

package struct StateMachineModule: Sendable {
    let type: any StateMachine.Type
    private let reader: Any.Type
    fileprivate(set) var make: @Sendable (ModuleContext) throws -> AnyStateMachine
    let json: JSONTranslator

    init<Machine: StateMachine>(_ make: @escaping @Sendable (ModuleContext) throws -> Machine) {
        type = Machine.self
        reader = Machine.Reader.self
        self.make = { AnyStateMachine(try make($0)) }
        json = JSONTranslator(Machine.self, named: Machine.name)
    }

    /// Returns whether a gateway can serve this state machine.
    func suits(_ gateway: GatewayModule) -> Bool { gateway.machine == type || gateway.machine == reader }
}

struct GatewayModule: Sendable {
    /// The function that makes a gateway from the context of its module.
    enum Make: Sendable {
        /// The daemon listens for the gateway.
        case gateway(@Sendable (ModuleContext, Raft<AnyStateMachine>) throws -> any Gateway)
        case service(@Sendable (ModuleContext, Raft<AnyStateMachine>) throws -> any Service)
    }

    let machine: any StateMachine.Type
    /// The port for `run --dev`; nil if the gateway opens its own sockets.
    let developmentPort: UInt16?
    let check: @Sendable (ModuleContext) throws -> Void
    let make: Make
    var importers: [any StateImporter] = []
}

package struct StorageModule: Sendable {
    let name: String
    let make: @Sendable (ModuleContext) throws -> StorageProvider
}

struct SpanExporterModule: Sendable {
    let check: @Sendable (ModuleContext) throws -> Void
    let warnings: @Sendable (ModuleContext) -> [String]
    let make: @Sendable (ModuleContext) throws -> (any SpanExporter)?
}

struct TransportModule: Sendable {
    let supportsDiscovery: Bool
    /// Throws `SettingsProblem` for addresses that the transport cannot use. Opens nothing.
    let check: @Sendable (ModuleContext) throws -> Void
    let make: @Sendable (ModuleContext) throws -> TransportProvider
}
