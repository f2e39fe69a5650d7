#if SQLite
/// The checks of one statement that changes the schema, for everything that the authorizer does not see.
///
/// Create it before the statement runs, and call ``finish(summary:)`` afterwards.
struct SchemaChange {
    /// Whether the statement concerns a table with statistics, in a way that can change them.
    let concernsStatistics: Bool
    private let found: StatementRules.Findings
    private let schema: SchemaCache
    private let connection: RawConnection
    /// The last row of `sqlite_master` before the change. New objects come after it.
    private let lastRow: Int64
    private let formerHidingColumns: [String]
    private let formerOrdinaryTables: [String]

    init(_ found: StatementRules.Findings, to schema: SchemaCache, on connection: RawConnection) throws {
        self.found = found
        self.schema = schema
        self.connection = connection
        let virtualTables = schema.virtualTables
        let namesVirtualTable = found.createsVirtualTable || found.alteredTable.map(virtualTables.contains) == true
        lastRow = try connection.run("SELECT max(rowid) FROM sqlite_master")
        concernsStatistics =
            try (found.alteredTable ?? found.indexedTable).map {
                try namesVirtualTable || Statistics.exist(for: $0, on: connection)
            } ?? found.isAnalyze
        formerHidingColumns = try Self.hidingColumns(of: found.alteredTable, on: connection)
        formerOrdinaryTables = namesVirtualTable ? try virtualTables.ordinaryTables(on: connection) : []
    }

    /// Updates the cache, checks the change, and returns its work in steps.
    ///
    /// SQLite does not count its own work on the schema: it scans all rows for each new object, and parses them all
    /// for `ALTER TABLE`. A long script would take quadratic time outside the limit.
    /// - Parameter summary: The summary that the earlier changes of the same call have left.
    func finish(summary: inout Expansion.SchemaSummary?) throws -> Int {
        var steps = try 4 * Int(connection.run("SELECT count(*) FROM sqlite_master"))
        if concernsOlderObjects {
            steps += try Self.stepsOfParsing(on: connection)
        }
        try schema.didChange(found, after: lastRow)
        try checkObjects()
        return try steps + checkExpansion(summary: &summary)
    }

    /// Returns whether SQLite may still use what it has derived from a dropped object, unlike after a restart.
    ///
    /// A view keeps its columns after the drop of an index that it names with `INDEXED BY`. In SQLite 3.37, the action
    /// of a foreign key keeps the columns of a dropped parent.
    func leavesStaleObjects() throws -> Bool {
        if let table = found.droppedTable {
            // The search spares most tables the pragma. A definition has this part of the name however it is quoted.
            let part = String(table.unicodeScalars.prefix { !"\"'`".unicodeScalars.contains($0) })
            let children = """
                SELECT 1 FROM sqlite_master m WHERE type = 'table' AND instr(lower(sql), lower(?2)) AND EXISTS
                    (SELECT 1 FROM pragma_foreign_key_list(m.name) WHERE "table" = ?1 COLLATE NOCASE
                    AND (on_update, on_delete) <> ('NO ACTION', 'NO ACTION')) LIMIT 1
                """
            return try !connection.texts(children, table, part).isEmpty
        }
        guard found.indexedTable != nil, found.createdTable == nil, found.builtIndexes.isEmpty else { return false }
        return try connection.run("SELECT 1 FROM sqlite_master WHERE type = 'view' AND instr(lower(sql), 'indexed')")
            != 0
    }

    /// Returns the steps that count for parsing the whole schema: one for each byte.
    static func stepsOfParsing(on connection: RawConnection) throws -> Int {
        Int(try connection.run("SELECT sum(length(sql)) FROM sqlite_master"))
    }

    /// Whether the statement can make an older object break a rule.
    private var concernsOlderObjects: Bool { found.alteredTable != nil || found.createsVirtualTable }

    /// Returns the columns whose names mean something else in a table without them.
    private static func hidingColumns(of table: String?, on connection: RawConnection) throws -> [String] {
        guard let table else { return [] }
        return try connection.texts("SELECT lower(name) FROM pragma_table_xinfo(?1)", table)
            .filter(["true", "false", "rowid", "oid", "_rowid_"].contains)
    }

    private func checkObjects() throws {
        let checked = concernsOlderObjects ? 0 : lastRow
        let namesTable = concernsOlderObjects || found.createdTable != nil || found.createsView
        if namesTable, let reason = try SchemaFacts.hiddenName(after: checked, on: connection) {
            throw SQLError(.notAllowed, reason)
        }
        guard try Self.hidingColumns(of: found.alteredTable, on: connection).allSatisfy(formerHidingColumns.contains)
        else { throw SQLError(.notAllowed, StatementRules.hidingColumn) }
        // `CREATE TRIGGER temp.name` looks like an ordinary trigger.
        guard try connection.run("SELECT count(*) FROM sqlite_temp_master WHERE name <> '_raft_probe'") == 0 else {
            throw SQLError(.notAllowed, StatementRules.temporary)
        }
        try schema.loadVirtualTables()
        try schema.virtualTables.check(ordinary: formerOrdinaryTables, after: checked, on: connection)
        guard let table = found.createdTable, found.selects else { return }
        // From the sixth column with the same name on, `CREATE TABLE … AS SELECT` appends a random number.
        try connection.withStatement("SELECT 1 FROM sqlite_master WHERE name = ?1 AND sql GLOB '*:[0-9][0-9][0-9]*'") {
            try $0.bind(table, at: 1)
            if try $0.step() { throw SQLError(.notAllowed, StatementRules.randomNames) }
        }
    }

    /// Rejects views and triggers that are too large, or that FTS5 must not read. Returns the work in steps.
    private func checkExpansion(summary: inout Expansion.SchemaSummary?) throws -> Int {
        var steps = 0
        if concernsOlderObjects || found.createsView {
            steps += try schema.virtualTables.checkContent(on: connection)
        }
        if try found.alteredTable != nil || !schema.expansion.addObjects(after: lastRow, to: &summary, on: connection) {
            steps += try schema.expansion.checkSchema(of: connection, into: &summary)
        }
        return steps
    }
}
#endif
