#if SQLite
/// The compiled statements of one connection, and the facts that it has derived from its schema.
///
/// Members restart, undo commands and complete batches at different times. So each part must equal what a new
/// connection would derive, or an outcome would depend on the history of its member.
///
/// Reading a schema of a thousand objects costs several times as much as creating a table. So a change that succeeds
/// updates these parts, and only an undo or another connection's change discards them.
final class SchemaCache {
    var statements = StatementCache()
    var expansion = Expansion()
    /// The virtual tables from before the statement that runs.
    private(set) var virtualTables = VirtualTables()
    /// Whether a statement has changed the schema or the statistics since the last commit or rollback.
    private(set) var hasChanged = false
    private let connection: RawConnection
    private var knowsVirtualTables = false
    /// Whether SQLite must reload the schema after the open transaction, as when a change may have been undone in it.
    private var needsReload = false
    /// The version of the schema at the last ``refresh()``.
    private var version: Int64?
    private var indexes = IndexCounts()
    /// The row of `sqlite_master` after which `indexes` lacks new ones; nil if it lacks none, and 0 if it is invalid.
    private var lastKnownRow: Int64? = 0
    /// The rows of the indexes that were taken out of `indexes`, because their table was altered.
    private var alteredRows: [Int64] = []

    init(of connection: RawConnection) { self.connection = connection }

    /// Whether the transaction has changed the schema, or there may be virtual tables, which an undo reconnects.
    var isVolatile: Bool { hasChanged || mayHaveVirtualTables }
    var mayHaveVirtualTables: Bool { !knowsVirtualTables || !virtualTables.isEmpty }

    func loadVirtualTables() throws {
        guard !knowsVirtualTables else { return }
        virtualTables = try VirtualTables(on: connection)
        knowsVirtualTables = true
    }

    /// Returns the indexes of each table. It reads only the definitions that have changed since the last call.
    func indexCounts() throws -> IndexCounts {
        let last = lastKnownRow ?? .max
        let altered = alteredRows.filter { $0 <= last }
        alteredRows = []
        if last == 0 {
            indexes = IndexCounts()
        }
        // After an error, the next call reads all again.
        lastKnownRow = 0
        for row in altered {
            try indexes.addIndexes(inRows: row...row, on: connection)
        }
        if last < .max {
            try indexes.addIndexes(inRows: (last + 1)...Int64.max, on: connection)
        }
        lastKnownRow = nil
        return indexes
    }

    // MARK: Changes on this connection

    /// Records that a statement is about to change the schema or the statistics.
    func willChange(under version: SQLVersion) {
        hasChanged = true
        needsReload = needsReload || !version.reloadsAfterDrops
    }

    /// Follows a change that has succeeded.
    /// - Parameter lastRow: The last row of `sqlite_master` before the change. New objects come after it.
    func didChange(_ found: StatementRules.Findings, after lastRow: Int64) throws {
        if let table = found.alteredTable {
            // It may have rewritten any view or trigger, but no index of another table.
            alteredRows += indexes.removeIndexes(of: table)
            return discard(keepingIndexes: true)
        }
        if found.createsVirtualTable || found.dropsVirtualTable {
            knowsVirtualTables = false
        }
        if let table = found.droppedTable ?? found.indexedTable {
            try indexes.removeDroppedIndexes(of: table, on: connection)
        }
        // SQLite also reports the indexes of constraints. The shadow tables of a virtual table have none.
        if found.indexedTable != nil {
            lastKnownRow = min(lastKnownRow ?? .max, lastRow)
        }
        if let view = found.droppedView {
            expansion.removeView(named: view)
        }
    }

    /// Makes the committed changes a part of the schema that later undos leave alone.
    func didCommit() {
        if needsReload {
            clear()
        } else {
            hasChanged = false
        }
    }

    // MARK: Discarding

    /// Discards everything if another connection has changed the schema. Needs an open transaction.
    func refresh() throws {
        // SQLite would compile a cached statement again, with views that `expansion` has not seen.
        let present = try connection.run("PRAGMA schema_version")
        if present != version {
            discard(keepingIndexes: false)
        }
        version = present
    }

    /// Discards what an undo may have outdated. The indexes stay unless the schema has changed.
    func clear() {
        discard(keepingIndexes: !hasChanged)
        guard hasChanged else { return }
        // SQLite keeps a schema and statistics that it has reloaded within a transaction, also after the rollback. It
        // would take them for current once another connection has committed the same version number.
        hasChanged = connection.isInTransaction || (try? connection.forgetSchema()) == nil
        needsReload = hasChanged
    }

    /// Finalizes the statements, before the connection is closed.
    func close() {
        hasChanged = false
        discard(keepingIndexes: false)
    }

    private func discard(keepingIndexes: Bool) {
        statements = StatementCache()
        expansion = Expansion()
        knowsVirtualTables = false
        if !keepingIndexes {
            lastKnownRow = 0
        }
    }
}
#endif
