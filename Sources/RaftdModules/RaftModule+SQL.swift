import RaftCore
public import RaftDaemon

#if SQLite
import RaftSQLite
#else
import RaftKeyValue
#endif

extension RaftModule {
    /// The state machine `sql`: an SQLite database whose commands are statements.
    ///
    /// It needs the trait `SQLite`; without it, a node that chooses it does not start.
    public static var sql: RaftModule {
        let settings = [
            SettingKey(
                "queryTimeout", .duration(in: .milliseconds(1) ... .seconds(3600)), default: "30s",
                summary: "The time after which a query is cancelled"),
            SettingKey(
                "maximumMemory", .bytes(in: (64 << 20)...(1 << 40)), default: "1GiB",
                summary: "The memory that SQLite may use for all statements together"),
            SettingKey(
                "maximumResultBytes", .bytes(in: (1 << 20)...(1 << 30)), default: "16MiB",
                summary: "The memory that the results of a query may take; with a cursor, that of one row"),
            SettingKey(
                "maximumCursors", .integer(in: 1...1000), default: 64,
                summary: "The results of more than 1 MiB that clients may stream at once"),
            SettingKey(
                "maximumTransactions", .integer(in: 1...1000), default: 64,
                summary: "The transactions that may read before their first write, without those that wait for the lock"
            ),
            SettingKey(
                "maximumReadOnlyTransactions", .integer(in: 1...1000), default: 64,
                summary: "The open transactions that are READONLY, or of the role read"),
            SettingKey(
                "holdTimeout", .duration(in: .milliseconds(100) ... .seconds(3600)), default: "10s",
                summary:
                    "The time for which a transaction may hold the write lock while others wait; half of it if idle"),
        ]
        #if SQLite
        return .machine("sql", settings: settings) { context in
            var options = SQLiteMachine.Options()
            options.queryTimeout = try context.duration("queryTimeout")
            options.maximumMemory = try context.bytes("maximumMemory")
            options.maximumResultBytes = try context.bytes("maximumResultBytes")
            options.maximumCursors = try context.integer("maximumCursors")
            options.maximumTransactions = try context.integer("maximumTransactions")
            options.maximumReadOnlyTransactions = try context.integer("maximumReadOnlyTransactions")
            options.holdTimeout = try context.duration("holdTimeout")
            return SQLiteMachine(at: try context.dataDirectory() + "/state.sqlite", options: options)
        }
        #else
        return .machine("sql", settings: settings) { context -> KeyValueMachine in
            throw context.error(lackingTrait: "SQLite")
        }.lacking(trait: "SQLite")
        #endif
    }
}
