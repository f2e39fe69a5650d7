#if SQLite
    import GRDBSQLite

    /// The decision which statements of clients may run. Whatever is not on a list here is refused.
    ///
    /// A command must have the same effect on every member. A query runs on one member, so it may do a little more.
    struct StatementRules {
        let isQuery: Bool

        /// The virtual tables that statements may read, beside those of the allowed pragmas.
        static let virtualTables = ["json_each", "json_tree", "jsonb_each", "jsonb_tree"]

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
            random randomblob changes last_insert_rowid total_changes
            """)
        /// Functions of the C library, whose last digits differ between hosts.
        private static let roundingFunctions = words(
            "acos acosh asin asinh atan atan2 atanh cos cosh exp ln log log10 log2 pow power sin sinh tan tanh")
        private static let pragmas = words("foreign_key_list index_info index_list index_xinfo")
        /// Pragmas whose rows come in an order that depends on the history of the connection, or show random names.
        private static let queryPragmas = words(
            "foreign_key_check integrity_check quick_check table_info table_list table_xinfo")

        private static func words(_ text: String) -> Set<String> { Set(text.split(separator: " ").map(String.init)) }

        // MARK: The text

        /// Refuses a text that names a table of the framework, or a command that names one of SQLite's own tables.
        ///
        /// The authorizer cannot do this. It does not see the parent of a foreign key, the new name of a table, or the
        /// source of `INSERT INTO a SELECT * FROM b`. A name cannot be computed, so each use shows in the text.
        func check(text: String) throws(SQLError) {
            guard !text.utf8.contains(0) else { throw SQLError(.invalid, "the text has a zero byte: use a parameter") }
            let advice = "if this is only a text, pass it as a parameter"
            let bytes = text.utf8.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }
            for word in bytes.split(whereSeparator: { !Self.isPartOfName($0) }) {
                var name: String { String(decoding: word, as: UTF8.self) }
                if word.starts(with: RecordTable.name.utf8) {
                    throw SQLError(.notAllowed, "the name \(name) belongs to the framework; \(advice)")
                }
                if !isQuery, word.starts(with: "sqlite_".utf8), Self.ownTables.contains(name) {
                    throw SQLError(
                        .notAllowed,
                        "a command must not use SQLite's own table \(name): read it with a query; \(advice)")
                }
            }
        }

        /// Bytes beyond ASCII do not count, because SQLite takes a byte order mark for a space.
        private static func isPartOfName(_ byte: UInt8) -> Bool {
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte) || byte == UInt8(ascii: "_")
                || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
        }

        private static let ownTables = words(
            "sqlite_master sqlite_schema sqlite_sequence sqlite_temp_master sqlite_temp_schema")

        // MARK: The authorizer

        /// The facts about one statement that the authorizer has seen.
        struct Findings {
            var changesSchema = false
            var alteredTable: String?
            var changesViewOrTrigger = false
            var createdTable: String?
            var selects = false
            var usesPragma = false
            /// The inserts, deletes and updated columns, with those of triggers and of the actions of foreign keys.
            var writes = 0
            /// The first reason to refuse the statement.
            var refusal: SQLError?
        }

        /// Decides about one action of a statement, as `sqlite3_set_authorizer` asks.
        func authorize(_ action: Int32, names: (first: String, second: String), _ found: inout Findings) -> Int32 {
            let reason: String?
            switch action {
            case SQLITE_READ:
                // The numbers of pages differ between members, so they are shown as NULL.
                return isQuery && names == ("sqlite_master", "rootpage") ? SQLITE_IGNORE : SQLITE_OK
            case SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE:
                // SQLite compiles a chain of triggers by recursion, without a limit. It reports writes to its own table
                // when a connection first uses a virtual table, and members do that at different times.
                if names.first != "sqlite_master" { found.writes += 1 }
                guard found.writes > 2500 else { return SQLITE_OK }
                found.refusal = found.refusal ?? SQLError(.limit, Self.manyWrites)
                return SQLITE_DENY
            case SQLITE_RECURSIVE:
                return SQLITE_OK
            case SQLITE_SELECT:
                found.selects = true
                return SQLITE_OK
            case SQLITE_CREATE_TABLE, SQLITE_CREATE_INDEX, SQLITE_CREATE_TRIGGER, SQLITE_CREATE_VIEW, SQLITE_DROP_TABLE,
                SQLITE_DROP_INDEX, SQLITE_DROP_TRIGGER, SQLITE_DROP_VIEW, SQLITE_ALTER_TABLE, SQLITE_REINDEX:
                found.changesSchema = true
                if action == SQLITE_ALTER_TABLE { found.alteredTable = names.second }
                if [SQLITE_CREATE_VIEW, SQLITE_CREATE_TRIGGER, SQLITE_ALTER_TABLE].contains(action) {
                    found.changesViewOrTrigger = true
                }
                if action == SQLITE_CREATE_TABLE { found.createdTable = names.first }
                return SQLITE_OK
            case SQLITE_FUNCTION:
                // `ALTER TABLE` calls internal functions, which statements cannot call.
                if found.alteredTable != nil, names.second.hasPrefix("sqlite_") { return SQLITE_OK }
                reason = obstacle(toFunction: names.second)
            case SQLITE_PRAGMA:
                found.usesPragma = true
                // `ALTER TABLE` checks the constraints of a new column with a pragma.
                if found.alteredTable != nil, names.first == "quick_check" { return SQLITE_OK }
                reason = obstacle(toPragma: names.first.lowercased())
            case SQLITE_TRANSACTION, SQLITE_SAVEPOINT:
                reason = "each call is one transaction: leave out BEGIN, COMMIT, ROLLBACK and savepoints"
            case SQLITE_ATTACH, SQLITE_DETACH:
                reason = "ATTACH and DETACH are not allowed, because other files are not replicated"
            case SQLITE_CREATE_TEMP_TABLE, SQLITE_CREATE_TEMP_INDEX, SQLITE_CREATE_TEMP_TRIGGER,
                SQLITE_CREATE_TEMP_VIEW:
                reason = Self.temporary
            case SQLITE_CREATE_VTABLE:
                reason = "virtual tables are not allowed, because what they store may depend on where a batch ends"
            case SQLITE_ANALYZE:
                reason = "ANALYZE is not allowed, because plans would depend on when a member has read the statistics"
            default:
                reason = "action \(action) of SQLite's authorizer is not known to be the same on every member"
            }
            guard let reason else { return SQLITE_OK }
            found.refusal = found.refusal ?? SQLError(.notAllowed, reason)
            return SQLITE_DENY
        }

        /// Returns the reason why statements must not call a function; nil if they may.
        func obstacle(toFunction name: String) -> String? {
            let name = name.lowercased()
            if Self.functions.contains(name) || isQuery && name == "sqlite_version" { return nil }
            guard Self.roundingFunctions.contains(name) else {
                return "the function \(name)() is not allowed, because it is not known to be the same on every member"
            }
            return isQuery ? nil : "\(name)() is allowed only in a query, because hosts round its result differently"
        }

        private func obstacle(toPragma name: String) -> String? {
            if Self.pragmas.contains(name) { return nil }
            guard Self.queryPragmas.contains(name) else {
                return "PRAGMA \(name) is not allowed, because it concerns the file or the connection of one member"
            }
            return isQuery ? nil : "PRAGMA \(name) is allowed only in a query, because its rows differ between members"
        }

        // MARK: Reasons for what the authorizer does not see

        /// Returns the rule behind an error of SQLite; nil for an ordinary error.
        func reason(behind message: String, droppedModules: [String]) -> String? {
            switch message {
            case "local time unavailable":
                return "the modifiers localtime and utc are not allowed, because hosts have different time zones"
            case "cannot VACUUM from within a transaction":
                return "VACUUM is not allowed, because it cannot run in a transaction; free pages are used again"
            default:
                return droppedModules.first { message == "no such table: \($0)" }
                    .map { "the virtual table \($0) is not allowed, because it is not the same on every member" }
            }
        }

        static let temporary = "temporary tables, views and triggers are not allowed, because a restart loses them"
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
