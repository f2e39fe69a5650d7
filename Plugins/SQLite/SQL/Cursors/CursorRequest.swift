#if SQLite
public import RaftCore

/// A query that opens, reads or closes a cursor.
///
/// It is an ordinary query of one statement, with a named parameter that no SQL can have. Release 0.1.0 ignores that
/// parameter, and so answers a request to open a cursor with all rows.
enum CursorRequest {
    /// Runs a statement. If a result has pages, the answer ends with a further result that lists them.
    case open(SQLStatement)
    /// Gets a page, as the only value of the answer.
    case fetch(page: Int, of: SQLCursor.ID)
    case close(SQLCursor.ID)

    /// The name of the parameter, and of the first column of the list of pages. No name in SQL has a zero byte.
    fileprivate static let key = "\0cursor"

    /// Reads a query; nil if it does not concern a cursor.
    init?(_ query: [SQLStatement]) {
        guard query.count == 1 else { return nil }
        var statement = query[0]
        switch (statement.named.removeValue(forKey: Self.key), statement.parameters.first) {
        case (.null, _): self = .open(statement)
        case (.text(let id), .integer(let page)): self = .fetch(page: Int(clamping: page), of: id)
        case (.text(let id), nil): self = .close(id)
        default: return nil
        }
    }

    var query: [SQLStatement] {
        switch self {
        case .open(var statement):
            statement.named[Self.key] = .null
            return [statement]
        case .fetch(let page, let id): return [SQLStatement("", [.integer(Int64(page))], named: [Self.key: .text(id)])]
        case .close(let id): return [SQLStatement("", named: [Self.key: .text(id)])]
        }
    }

    /// Returns the answer of a member.
    func answer(from machine: SQLiteMachine) throws -> [SQLResult] {
        switch self {
        case .open(let statement):
            let cursor = SQLCursor()
            let results = try machine.withReader { reader in
                try machine.cursors.fill(cursor, on: reader.connection) { try reader.query([statement]) }
            }
            guard let id = cursor.finish() else { return results }
            let counts = results.map { [SQLValue.text(id), .integer(Int64($0.pages.count))] }
            return results + [SQLResult(columns: [Self.key, "pages"], rows: counts)]
        case .fetch(let page, let id):
            return [SQLResult(columns: ["page"], rows: [[.blob(try machine.cursors.page(page, of: id))]])]
        case .close(let id):
            machine.cursors.close(id)
            return []
        }
    }
}

extension Replicated where Machine == SQLiteMachine {
    /// Runs statements that only read, and leaves their rows beyond the first 1 MiB in an ``SQLCursor`` of the member.
    ///
    /// - Returns: A result for each statement, and the cursor that has their ``SQLResult/pages``; nil if none has any.
    public func openCursor(
        _ statement: SQLStatement, guarantee: ReadGuarantee = .linearizable
    ) async throws(RaftError) -> (results: [SQLResult], cursor: SQLCursor.ID?) {
        var results = try await query(CursorRequest.open(statement).query, guarantee)
        guard results.last?.columns.first == CursorRequest.key else { return (results, nil) }
        var cursor: SQLCursor.ID?
        var start = 0
        for (row, position) in zip(results.removeLast().rows, results.indices) {
            guard case .text(let id) = row.first, case .integer(let count) = row.last else { continue }
            results[position].pages = start..<start + Int(UInt32(clamping: count))
            start = results[position].pages.upperBound
            cursor = id
        }
        return (results, cursor)
    }

    /// Returns the rows on one page of a cursor.
    ///
    /// Only one member has the cursor. Through a client, pass the guarantee of the query, which leads to that member.
    /// - Throws: A refusal with an ``SQLError`` of code `aborted` if the member that answers does not have the cursor.
    public func rows(
        onPage page: Int, ofCursor cursor: SQLCursor.ID, guarantee: ReadGuarantee = .linearizable
    ) async throws(RaftError) -> [[SQLValue]] {
        let answer = try await query(CursorRequest.fetch(page: page, of: cursor).query, guarantee)
        do throws(SQLError) {
            guard case .blob(let bytes) = answer.first?.rows.first?.first else { throw OpenCursors.missing }
            return try SQLFormat.rows(inPage: bytes)
        } catch {
            throw RaftError(.refused, error.message, outcome: .rejected)
        }
    }

    /// Releases the pages of a cursor. If this call fails, they expire.
    public func closeCursor(_ cursor: SQLCursor.ID, guarantee: ReadGuarantee = .linearizable) async {
        _ = try? await query(CursorRequest.close(cursor).query, guarantee)
    }
}
#endif
