#if SQLite
import GRDBSQLite

/// The allowlist for clients' statements. Anything that is not listed here is refused.
///
/// A command must have the same effect on every member. A query runs on one member, so it may do a little more.
///
/// A logged entry does the same for ever, also if it was refused. So a rule for commands becomes stricter or looser
/// only at a new version of the state machine (rule C10).
struct StatementRules {
    let isQuery: Bool
    var version = SQLVersion.latest

    /// Functions whose results depend only on their arguments, or on the entry: time, chance and counters.
    private static let functions = words(
        """
        abs char coalesce concat concat_ws format glob hex if ifnull iif instr length like likelihood likely lower \
        ltrim max min nullif octet_length printf quote replace round rtrim sign substr substring trim typeof unhex \
        unicode unistr unistr_quote unlikely upper zeroblob \
        avg count group_concat string_agg sum total \
        cume_dist dense_rank first_value lag last_value lead nth_value ntile percent_rank rank row_number \
        ceil ceiling degrees floor mod pi radians sqrt trunc \
        -> ->> json json_array json_array_length json_error_position json_extract json_group_array \
        json_group_object json_insert json_object json_patch json_pretty json_quote json_remove json_replace \
        json_set json_type json_valid jsonb jsonb_array jsonb_extract jsonb_group_array jsonb_group_object \
        jsonb_insert jsonb_object jsonb_patch jsonb_remove jsonb_replace jsonb_set \
        current_date current_time current_timestamp date datetime julianday strftime time timediff unixepoch \
        random randomblob changes last_insert_rowid total_changes \
        match
        """)
    /// Functions that use the C library, whose last digits differ between hosts.
    private static let roundingFunctions = words(
        "acos acosh asin asinh atan atan2 atanh bm25 cos cosh exp ln log log10 log2 pow power sin sinh tan tanh")
    private static let queryFunctions = words("highlight rtreecheck snippet sqlite_version")
    /// Pragmas for the numbers that the file has for its user. Commands may set them.
    private static let userPragmas = words("application_id user_version")
    private static let pragmas = words("foreign_key_list index_info index_list index_xinfo")
    /// Pragmas whose rows come in an order that depends on the history of the connection, or show random names.
    private static let queryPragmas = words(
        "foreign_key_check integrity_check quick_check table_info table_list table_xinfo")
    /// Pragmas that show the file or the connection of one member. Queries may read them, but not set them.
    private static let memberPragmas = words(
        """
        auto_vacuum automatic_index busy_timeout cache_size collation_list compile_options data_version \
        database_list defer_foreign_keys encoding foreign_keys freelist_count function_list \
        ignore_check_constraints journal_mode journal_size_limit legacy_alter_table locking_mode max_page_count \
        mmap_size module_list page_count page_size pragma_list query_only read_uncommitted recursive_triggers \
        schema_version secure_delete synchronous temp_store trusted_schema wal_autocheckpoint
        """)
    /// Pragmas that only tune a connection or its file. Frameworks set them when they connect; any value is ignored.
    private static let tuningPragmas = words(
        """
        analysis_limit auto_vacuum automatic_index busy_timeout cache_size cache_spill checkpoint_fullfsync fullfsync \
        hard_heap_limit journal_mode journal_size_limit mmap_size page_size soft_heap_limit synchronous temp_store \
        threads wal_autocheckpoint
        """)
    /// Pragmas that change or promise something when they are on, so that only turning them off can be ignored.
    private static let unsupportedPragmas = words(
        """
        case_sensitive_like ignore_check_constraints legacy_alter_table query_only read_uncommitted \
        recursive_triggers secure_delete
        """)

    /// Pragmas that return the value in effect when they are set, also if that is not the requested one.
    private static let reportingPragmas = words(
        """
        analysis_limit busy_timeout hard_heap_limit journal_mode journal_size_limit locking_mode mmap_size \
        secure_delete soft_heap_limit threads wal_autocheckpoint
        """)

    private static let off = words("0 off false no")

    private static func words(_ text: String) -> Set<String> { Set(text.split(separator: " ").map(String.init)) }

    // MARK: The text

    /// Returns the reason why a statement must not use a name; nil if it may.
    ///
    /// The authorizer cannot decide this. It does not see the parent of a foreign key, the new name of a table, or
    /// the source of `INSERT INTO a SELECT * FROM b`. A name cannot be computed, so each use shows in the text.
    func obstacle(toName key: [UInt8]) -> String? {
        // Most names have no underscore, and each reserved one has.
        guard !isQuery, key.contains(UInt8(ascii: "_")) else { return nil }
        var name: String { String(decoding: key, as: UTF8.self) }
        if key.elementsEqual(RecordTable.name.utf8) || key.starts(with: "_raft_".utf8) {
            return "the name \(name) belongs to the framework"
        }
        if key.starts(with: "sqlite_stat".utf8), Statistics.tables.contains(name) {
            return "a command must not use SQLite's own table \(name): change it with ANALYZE, and read it with a query"
        }
        guard key.starts(with: "sqlite_".utf8) || key.starts(with: "pragma_".utf8), Self.ownTables.contains(name)
        else { return nil }
        return "a command must not use SQLite's own table \(name): read it with a query"
    }

    private static let ownTables = words("sqlite_master sqlite_schema sqlite_temp_master sqlite_temp_schema")
        .union(VirtualTables.pragmas.map { "pragma_\($0)" })

    /// The column of the framework's records that queries must not read, because it has the results of other clients.
    private static let secretColumn = "value"

    /// Returns the reason why a query must not join its tables as it does; nil if it may.
    ///
    /// Before 3.54, SQLite does not report the columns of `USING` and `NATURAL JOIN` to the authorizer, which so cannot
    /// deny them. The text of the query suffices, because no command can create a view that names such a table.
    func obstacle(toJoinsOf statement: StatementOutline) -> String? {
        guard isQuery else { return nil }
        let isNatural = statement.names.contains { !$0.isText && $0.key.elementsEqual("natural".utf8) }
        let (table, column) = (RecordTable.name, Self.secretColumn)
        guard isNatural || statement.joinColumns.contains([UInt8](column.utf8)),
            statement.names.contains(where: { $0.key.elementsEqual(table.utf8) })
        else { return nil }
        return "a query that names \(table) must not use NATURAL JOIN or USING (\(column)): join with ON"
    }

    /// Returns whether a statement writes, by its first word. Such a query fails before it is compiled: this member
    /// may not have the schema for it yet.
    static func writes(_ statement: StatementOutline) -> Bool {
        ["insert", "update", "delete", "replace", "create", "drop", "alter", "analyze"].contains {
            statement.begins(with: $0)
        }
    }

    /// Returns whether a statement is one of those with which a dump restores the statistics of `ANALYZE`.
    /// - Parameter hasBegun: Whether an earlier statement of the call was one. Inserts count only then.
    static func restoresStatistics(_ statement: StatementOutline, hasBegun: Bool) -> Bool {
        ["sqlite_master", "sqlite_schema"].contains { statement.begins(with: "analyze", $0) }
            || hasBegun && Statistics.tables.contains { statement.begins(with: "insert", "into", $0) }
    }

    /// Returns whether a statement is one of those with which the dump of a recent `sqlite3` defines `sqlite_sequence`.
    ///
    /// That table exists already, because the dump has created a table with `AUTOINCREMENT`. For any other purpose,
    /// such as a virtual table, `writable_schema` is still refused.
    /// - Parameter text: The start of the statement in its script.
    static func definesSequences(_ statement: StatementOutline, at text: UnsafePointer<CChar>) -> Bool {
        func isDefinition(_ statement: StatementOutline) -> Bool {
            statement.begins(with: "create", "table", "if", "not", "exists", "sqlite_sequence")
        }
        if statement.begins(with: "pragma", "writable_schema", "on") {
            return isDefinition(StatementOutline(text + statement.length, isOneStatement: true))
        }
        return isDefinition(statement) || statement.begins(with: "pragma", "writable_schema", "off")
    }

    // MARK: The authorizer

    /// The facts about one statement that the authorizer has seen.
    struct Findings {
        var changesSchema = false
        var alteredTable: String?
        /// The table of an index that is created or dropped.
        var indexedTable: String?
        var isAnalyze = false
        var createsView = false
        var droppedView: String?
        var createdTable: String?
        var droppedTable: String?
        /// The reported deletes from `droppedTable`: one for the drop, and one if SQLite deletes its rows first.
        var deletesFromDroppedTable = 0
        var createsVirtualTable = false
        var builtIndexes: Set<String> = []
        var dropsVirtualTable = false
        /// Whether the statement, or one of its triggers, may write, create, rename or drop a virtual table.
        var changesVirtualTable = false
        /// Whether the statement names the column of a virtual table that has the name of a virtual table.
        var namesTableColumn = false
        var selects = false
        var callsChanges = false
        var usesPragma = false
        var emulatedPragma: EmulatedPragma?
        /// Whether the statement itself is a pragma. Other statements may run one through a virtual table.
        var isPragma = false
        /// The meaning of the statement, if SQLite does not run it.
        var frame: Frame.Statement?
        /// The value of `PRAGMA limit_factor`, which SQLite does not run either.
        var limitFactor: Int?
        /// The inserts, deletes and updated columns, with those of triggers and of the actions of foreign keys.
        var writes = 0
        /// The first reason to refuse the statement.
        var refusal: SQLError?

        /// Whether the statement can run again without these findings.
        var isReusable: Bool { !changesSchema && !usesPragma && frame == nil }

        /// Whether a change of the schema only adds a definition. All others may copy or free any number of pages.
        var onlyDefines: Bool {
            guard createdTable == nil else { return !selects }
            let table = alteredTable ?? droppedTable ?? indexedTable
            return table == nil && !isAnalyze && builtIndexes.isEmpty && !dropsVirtualTable
        }

        fileprivate mutating func deny(_ code: SQLError.Code, _ reason: String) -> Int32 {
            refusal = refusal ?? SQLError(code, reason)
            return SQLITE_DENY
        }
    }

    /// One action of a statement, with the arguments that `sqlite3_set_authorizer` describes.
    struct Action {
        let code: Int32
        let first: String
        let second: String?
        let isOnMain: Bool
    }

    /// Decides about one action of a statement.
    func authorize(_ action: Action, among virtual: VirtualTables, _ found: inout Findings) -> Int32 {
        let names = (first: action.first, second: action.second ?? "")
        let reason: String?
        switch action.code {
        case SQLITE_READ:
            // SQLite does not report every read, so `obstacle(toJoinsOf:)` and `checkHiddenColumns` complete this.
            if isQuery, names == (RecordTable.name, Self.secretColumn) { return found.deny(.notAllowed, Self.records) }
            if isQuery, sqlite3_stricmp(names.first, "pragma_data_version") == 0 {
                return found.deny(.notAllowed, Self.dataVersion)
            }
            if virtual.contains(names.first), virtual.contains(names.second) {
                found.namesTableColumn = true
            }
            guard !isQuery, names.second == "rank", virtual.contains(names.first) else { return SQLITE_OK }
            reason = Self.rank
        case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE:
            // SQLite compiles a chain of triggers by recursion, without a limit. It reports writes to its own table
            // and to shadow tables when a connection first uses a virtual table, and members do that at different
            // times.
            if names.first != "sqlite_master", !virtual.isShadow(names.first) { found.writes += 1 }
            if virtual.contains(names.first) { found.changesVirtualTable = true }
            if action.code == SQLITE_DELETE, names.first == found.droppedTable { found.deletesFromDroppedTable += 1 }
            guard found.writes > 2500 else { return SQLITE_OK }
            return found.deny(.limit, Self.manyWrites)
        case SQLITE_RECURSIVE, SQLITE_ANALYZE:
            return SQLITE_OK
        case SQLITE_SELECT:
            found.selects = true
            return SQLITE_OK
        case SQLITE_CREATE_TABLE, SQLITE_CREATE_INDEX, SQLITE_CREATE_TRIGGER, SQLITE_CREATE_VIEW, SQLITE_DROP_TABLE,
            SQLITE_DROP_INDEX, SQLITE_DROP_TRIGGER, SQLITE_DROP_VIEW, SQLITE_ALTER_TABLE, SQLITE_REINDEX,
            SQLITE_DROP_VTABLE:
            found.changesSchema = true
            if action.code == SQLITE_REINDEX { found.builtIndexes.insert(names.first) }
            if action.code == SQLITE_DROP_TABLE { found.droppedTable = names.first }
            if action.code == SQLITE_ALTER_TABLE { found.alteredTable = names.second }
            if action.code == SQLITE_CREATE_VIEW { found.createsView = true }
            if action.code == SQLITE_DROP_VIEW { found.droppedView = names.first }
            if action.code == SQLITE_DROP_VTABLE { found.dropsVirtualTable = true }
            if found.dropsVirtualTable || found.alteredTable.map(virtual.contains) == true {
                found.changesVirtualTable = true
            }
            if action.code == SQLITE_CREATE_INDEX || action.code == SQLITE_DROP_INDEX {
                found.indexedTable = names.second
            }
            if action.code == SQLITE_CREATE_TABLE, !found.isAnalyze { found.createdTable = names.first }
            return SQLITE_OK
        case SQLITE_FUNCTION:
            // `ALTER TABLE` calls internal functions, which statements cannot call.
            if found.alteredTable != nil, names.second.hasPrefix("sqlite_") { return SQLITE_OK }
            if sqlite3_stricmp(names.second, "changes") == 0 { found.callsChanges = true }
            reason = obstacle(toFunction: names.second)
        case SQLITE_PRAGMA:
            found.usesPragma = true
            // `ALTER TABLE` checks the constraints of a new column with a pragma.
            if found.alteredTable != nil, names.first == "quick_check" { return SQLITE_OK }
            return authorize(pragma: action, &found)
        case SQLITE_TRANSACTION where names.first != "ROLLBACK":
            found.frame = names.first == "BEGIN" ? .begin : .commit
            return SQLITE_IGNORE
        case SQLITE_TRANSACTION, SQLITE_SAVEPOINT:
            reason = "each call is one transaction: leave out ROLLBACK and savepoints"
        case SQLITE_ATTACH, SQLITE_DETACH:
            reason = "ATTACH and DETACH are not allowed, because other files are not replicated"
        case SQLITE_CREATE_TEMP_TABLE, SQLITE_CREATE_TEMP_INDEX, SQLITE_CREATE_TEMP_TRIGGER,
            SQLITE_CREATE_TEMP_VIEW:
            reason = Self.temporary
        case SQLITE_CREATE_VTABLE:
            found.changesSchema = true
            found.createsVirtualTable = true
            found.changesVirtualTable = true
            if VirtualTables.modules.contains(names.second.lowercased()) { return SQLITE_OK }
            reason = "the module \(names.second) is not known to be the same on every member: use fts5 or rtree"
        default:
            reason = "action \(action.code) of SQLite's authorizer is not known to be the same on every member"
        }
        return reason.map { found.deny(.notAllowed, $0) } ?? SQLITE_OK
    }

    /// Returns the reason why statements must not call a function; nil if they may.
    func obstacle(toFunction name: String) -> String? {
        let name = name.lowercased()
        if Self.functions.contains(name) { return nil }
        if Self.queryFunctions.contains(name) { return isQuery ? nil : "\(name)() is allowed only in a query" }
        guard Self.roundingFunctions.contains(name) else {
            return "the function \(name)() is not allowed, because it is not known to be the same on every member"
        }
        return isQuery ? nil : "\(name)() is allowed only in a query, because hosts round its result differently"
    }

    private func authorize(pragma: Action, _ found: inout Findings) -> Int32 {
        let name = pragma.first.lowercased()
        switch (name, pragma.second?.lowercased()) {
        case ("foreign_keys", let value?), ("defer_foreign_keys", let value?):
            do {
                let isOn = try Frame.Statement.isOn(value, of: name)
                found.frame = name == "foreign_keys" ? .foreignKeys(isOn) : .deferForeignKeys(isOn)
            } catch {
                return found.deny(error.code, error.message)
            }
            return SQLITE_IGNORE
        case ("foreign_keys", nil) where isQuery, ("defer_foreign_keys", nil) where isQuery:
            guard found.isPragma else {
                let reason = "the table pragma_\(name) does not know your connection: use the statement PRAGMA \(name)"
                return found.deny(.notAllowed, reason)
            }
            found.emulatedPragma = name == "foreign_keys" ? .foreignKeys : .deferForeignKeys
            return SQLITE_IGNORE
        case ("data_version", _) where found.isPragma && isQuery:
            return found.deny(.notAllowed, Self.dataVersion)
        case ("foreign_key_check", _) where found.isPragma && !isQuery:
            // A rebuild ends with it. SQLite visits the tables in an order that differs between members.
            if version.checksForeignKeysOnRequest, pragma.isOnMain {
                found.emulatedPragma = .foreignKeyCheck(table: pragma.second)
            }
            return SQLITE_IGNORE
        case (_, let value?) where Self.isIgnored(name, setTo: value):
            // Only the mode is certain to be the same on every member.
            let reports = isQuery || name == "journal_mode" && version.reportsJournalMode
            if reports, Self.reportingPragmas.contains(name) { found.emulatedPragma = .ignored(name: name) }
            return SQLITE_IGNORE
        case ("optimize", _) where found.isPragma:
            // It would analyse the tables that this member's connection has used, so the statistics would diverge.
            return SQLITE_IGNORE
        case ("limit_factor", let value):
            guard let factor = value.flatMap({ Int($0) }), (1...100).contains(factor) else {
                return found.deny(.invalid, "PRAGMA limit_factor needs a number from 1 to 100")
            }
            found.limitFactor = factor
            return SQLITE_IGNORE
        case (_, let value) where Self.userPragmas.contains(name) && pragma.isOnMain:
            return isQuery && value != nil ? found.deny(.notReadOnly, Self.queryWrites) : SQLITE_OK
        case _ where Self.pragmas.contains(name):
            return SQLITE_OK
        case (_, let value)
        where Self.queryPragmas.contains(name) || Self.memberPragmas.contains(name) && value == nil:
            if isQuery || !found.isPragma && VirtualTables.pragmas.contains(name) { return SQLITE_OK }
            return found.deny(
                .notAllowed, "PRAGMA \(name) is allowed only in a query, because its rows differ between members")
        case (_, _?) where Self.unsupportedPragmas.contains(name):
            return found.deny(.notAllowed, "PRAGMA \(name) is not allowed, except to turn it off")
        case ("writable_schema", _):
            return found.deny(.notAllowed, "PRAGMA writable_schema is not allowed; \(Self.loadAdvice)")
        default:
            return found.deny(
                .notAllowed,
                "PRAGMA \(name) is not allowed, because it concerns the file or the connection of one member")
        }
    }

    /// Returns whether a setting can be ignored, because it only tunes the connection or is in effect already.
    private static func isIgnored(_ pragma: String, setTo value: String) -> Bool {
        switch (pragma, value) {
        case ("locking_mode", "normal"), ("encoding", "utf-8"), ("encoding", "utf8"): true
        default: tuningPragmas.contains(pragma) || unsupportedPragmas.contains(pragma) && off.contains(value)
        }
    }

    // MARK: Reasons for what the authorizer does not see

    /// Returns the rule behind an error of SQLite; nil for an ordinary error.
    func reason(behind message: String, droppedModules: [String]) -> String? {
        switch message {
        case "local time unavailable":
            return Self.localTime
        case "cannot VACUUM from within a transaction":
            return "VACUUM is not allowed, because it cannot run in a transaction; free pages are used again"
        default:
            return droppedModules.first { message == "no such table: \($0)" }
                .map { "the virtual table \($0) is not allowed, because it is not the same on every member" }
        }
    }

    static let queryWrites = "a query must not write: send the statement as a command"
    static let records =
        "the values of \(RecordTable.name) belong to the framework: skip the tables whose names begin with sqlite_"
    static let dataVersion =
        "data_version would not show changes, because each query may get another connection: keep a counter in a table"
    static let loadAdvice = "to load a whole database, give its file to the command restore, as in raftd restore"
    static let localTime =
        "the modifiers localtime and utc are not allowed, because hosts have different time zones"
    static let rebuildAdvice =
        "to rebuild a parent table, run PRAGMA foreign_keys = OFF first, outside a transaction"
    static let dropCascades =
        "DROP TABLE would delete or change rows that refer to the table: \(rebuildAdvice); to cascade, set it to ON"
    static let temporary = "temporary tables, views and triggers are not allowed, because a restart loses them"
    static let rank = "rank is allowed only in a query, because hosts round its result differently"
    static let tableColumn =
        "a command can use the name of an FTS5 table as a column only before MATCH, because its value differs between "
        + "members"
    static let explain = "EXPLAIN shows details of one member: use EXPLAIN QUERY PLAN, in a query"
    static let largestRowID =
        "the row id \(Int64.max) is not allowed, because SQLite chooses the next ones at random"
    static let randomNames = "SQLite names repeated columns at random: give each column its own name"
    static let manyWrites =
        "the statement has more than 2500 writes, with those of triggers and foreign keys: use fewer of them"
    static let hidingColumn =
        "ALTER TABLE must not name a column true, false, rowid, oid or _rowid_, because an index may use that word"

    /// Returns whether SQLite has drawn the name of a column, as it does from the sixth with the same name on.
    static func isRandom(column name: String) -> Bool {
        let digits = name.utf8.reversed().prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }.count
        return digits >= 3 && name.utf8.dropLast(digits).last == UInt8(ascii: ":")
    }
}
#endif
