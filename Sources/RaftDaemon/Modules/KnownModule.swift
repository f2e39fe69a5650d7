/// A module of swift-raft that a program has only if it asks for it.
///
/// Guides name these modules in settings. If a program lacks one, the error says how to add it.
struct KnownModule: Sendable {
    let kind: RaftModule.Kind
    let name: String
    /// The Swift module to import.
    let library: String
    /// The static property of `RaftModule`.
    let property: String

    /// The modules of `raftd` without its state machines, which a program with its own has no use for.
    static let all = [
        KnownModule(kind: .transport, name: "websocket", library: "RaftDaemonWebSocket", property: "webSocket"),
        KnownModule(kind: .storage, name: "sqlite", library: "RaftdModules", property: "sqliteStorage"),
        KnownModule(kind: .spanExporter, name: "otlp", library: "RaftTracingOTLP", property: "otlp"),
        KnownModule(kind: .gateway, name: "etcd", library: "RaftEtcd", property: "etcd"),
        KnownModule(kind: .gateway, name: "hrana", library: "RaftHrana", property: "hrana"),
    ]

    /// The section of its settings.
    var section: String { "\(kind.section).\(name)" }

    /// The change that adds it to a program.
    var advice: String { "import \(library), and add .\(property) to the program's modules" }

    /// Returns whether a key or a section is in this module's section, or contains it.
    func overlaps(_ setting: String) -> Bool {
        (setting + ".").hasPrefix(section + ".") || section.hasPrefix(setting + ".")
    }
}
