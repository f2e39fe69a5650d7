import RaftCore
// One import is enough for a daemon, also if it chooses single modules.
@_documentation(visibility: internal) @_exported public import RaftDaemon
@_documentation(visibility: internal) @_exported public import RaftDaemonWebSocket
@_documentation(visibility: internal) @_exported public import RaftEtcd
@_documentation(visibility: internal) @_exported public import RaftHrana
import RaftKeyValue
import RaftStorageSQLite
@_documentation(visibility: internal) @_exported public import RaftTracingOTLP

extension RaftModule {
    /// The modules of `raftd`, to which a daemon can add its own.
    ///
    /// ```swift
    /// @main struct MyDaemon: Daemon {
    ///     static let name = "raftd"
    ///     static let modules = RaftModule.raftd + [.sink("mine") { _ in MySink() }]
    /// }
    /// ```
    ///
    /// Such a daemon runs with the settings and the data of `raftd`, if it is built with the same package traits.
    public static var raftd: [RaftModule] { [.keyValue, .sql, .etcd, .hrana, .sqliteStorage, .webSocket, .otlp] }

    /// The state machine `keyvalue`: the key-value store, on disk unless the storage is `memory`.
    public static var keyValue: RaftModule {
        .machine("keyvalue", inMemory: KeyValueMachine()) { context in
            KeyValueDatabase(at: try context.dataDirectory() + "/keyvalue")
        }
    }

    /// The storage `sqlite`. It needs the trait `SQLite`; without it, a node that chooses it does not start.
    public static var sqliteStorage: RaftModule {
        #if SQLite
        .storage("sqlite") { .sqlite(at: try $0.dataDirectory(), tracer: $0.tracer) }
        #else
        .storage("sqlite") { throw $0.error(lackingTrait: "SQLite") }.lacking(trait: "SQLite")
        #endif
    }
}
