import RaftService
import RaftTracing

/// The name of a daemon and its modules, for its commands.
package struct ModuleRegistry: Sendable {
    /// The name of the program.
    package let daemon: String
    package let version: String
    /// Whether the program bootstraps swift-log itself.
    let bootstrapsLogging: Bool
    /// Whether the node is a part of another program, which owns the process.
    let isEmbedded: Bool
    /// Every module, the built-in ones first.
    package let modules: [RaftModule]
    /// The keys that a configuration may have with these modules.
    package let table: SettingsTable

    /// Creates the registry of a daemon that has the modules `added` beside the built-in ones.
    /// - Parameter embedding: The settings of a program that embeds the node; nil for a daemon.
    /// - Throws: `DaemonError` if two modules have the same name, if a name is not allowed, or if no module
    ///   is a state machine.
    package init(
        daemon: String = "raftd", version: String = "0.2.0", bootstrapsLogging: Bool = false,
        modules added: [RaftModule], embedding: RaftSettings? = nil
    ) throws(DaemonError) {
        self.daemon = daemon
        self.version = version
        self.bootstrapsLogging = bootstrapsLogging
        isEmbedded = embedding != nil
        modules = RaftModule.builtin + added
        try Self.check(name: daemon, of: "daemon")
        for (position, module) in modules.enumerated() {
            try Self.check(name: module.name, of: "\(module.kind) module")
            guard module.kind != .sink || module.name != "auto" else {
                throw DaemonError(
                    .usage, "a trace sink cannot be named auto, because that name selects a sink automatically")
            }
            guard module.kind != .spanExporter || SpanOutput.builtin[module.name] == nil else {
                throw DaemonError(
                    .usage, "a span exporter cannot be named \(module.name), because tracing.spans has that value")
            }
            if modules[..<position].contains(where: { $0.kind == module.kind && $0.name == module.name }) {
                throw DaemonError(.usage, "there are two \(module.kind) modules \(module.name): rename one of them")
            }
        }
        guard modules.contains(where: { $0.kind == .machine }) else {
            throw DaemonError(
                .usage, "daemon \(daemon) has no state machine: add one to its modules, as in .machine(\"counter\")")
        }
        var table = SettingsTable(daemon: daemon, modules: modules)
        if let embedding {
            table.variablePrefix = embedding.variablePrefix ?? table.variablePrefix
            table.commandPrefix = "\(daemon) \(EmbeddedRootCommand.word)"
        }
        self.table = table
        var variables: [String: String] = [:]
        for key in table.keys {
            let variable = table.environmentVariable(of: key)
            if let other = variables.updateValue(key.name, forKey: variable) {
                throw DaemonError(
                    .usage,
                    "settings \(other) and \(key.name) have the same environment variable \(variable): rename one of "
                        + "them"
                )
            }
            if table.isSection(key.name) {
                throw DaemonError(.usage, "\(key.name) cannot be both a setting and a module: rename one of them")
            }
        }
    }

    private static func check(name: String, of what: String) throws(DaemonError) {
        if SettingType.name.problem(name) == nil, !name.contains(".") { return }
        throw DaemonError(
            .usage,
            "“\(name)” is not a valid name for a \(what): use 1 to 64 letters, digits, hyphens and underscores")
    }

    /// Returns the storage module with this name.
    /// - Throws: `DaemonError` if there is none. The functions below do the same for other kinds of modules.
    package func storage(_ name: String) throws(DaemonError) -> StorageModule {
        try find(.storage, name) { if case .storage(let storage) = $0 { storage } else { nil } }
    }

    func transport(_ name: String) throws(DaemonError) -> TransportModule {
        try find(.transport, name) { if case .transport(let transport) = $0 { transport } else { nil } }
    }

    func discovery(_ name: String) throws(DaemonError) -> @Sendable (ModuleContext) throws -> any Discovery {
        try find(.discovery, name) { if case .discovery(let discovery) = $0 { discovery } else { nil } }
    }

    func machine(_ name: String) throws(DaemonError) -> StateMachineModule {
        try find(.machine, name) { if case .machine(let machine) = $0 { machine } else { nil } }
    }

    func gateway(_ name: String) throws(DaemonError) -> GatewayModule {
        try find(.gateway, name) { if case .gateway(let gateway) = $0 { gateway } else { nil } }
    }

    func sink(
        _ name: String
    ) throws(DaemonError) -> @Sendable (ModuleContext) throws -> any TraceSink {
        try find(.sink, name) { if case .sink(let sink) = $0 { sink } else { nil } }
    }

    func spanExporter(_ name: String) throws(DaemonError) -> SpanExporterModule {
        try find(.spanExporter, name) { if case .spanExporter(let exporter) = $0 { exporter } else { nil } }
    }

    /// Returns the importers that the modules provide for a state machine.
    func importers(for machine: StateMachineModule) -> [any StateImporter] {
        modules.flatMap { module -> [any StateImporter] in
            if case .gateway(let gateway) = module.body, machine.suits(gateway) { gateway.importers } else { [] }
        }
    }

    private func find<Body>(
        _ kind: RaftModule.Kind, _ name: String, body: (RaftModule.Body) -> Body?
    ) throws(DaemonError) -> Body {
        for module in modules where module.name == name {
            if let body = body(module.body) { return body }
        }
        let names = modules.filter { $0.kind == kind }.map(\.name).joined(separator: ", ")
        throw DaemonError(.usage, "unknown \(kind) module \(name); accepted: \(names)")
    }
}
