#if SQLite
import GRDBSQLite
import RaftCore

/// Finds everything in an existing database that the rules of the state machine `sql` refuse.
///
/// It creates the schema in an empty database with ordinary commands, so the rules exist only once. SQLite looks
/// into defaults, views and triggers only when they are used, so it also uses each.
struct SchemaTrial {
    private struct Object {
        let type: String
        let name: String
        let table: String
        let sql: String
    }

    let source: RawConnection
    let trial: ReplicatedDatabase<SQLConnection>

    /// Returns a line for each table, index, view or trigger that is refused.
    func problems(valueBytes: Int32) throws -> [String] {
        var problems: [String] = []
        var refused: [Object] = []
        var created: [Object] = []
        for object in try objects() where try !isPart(object, of: refused) {
            if let reason = try run(object.sql) {
                problems.append("\(object.type) \(object.name): \(reason.message)")
                refused.append(object)
                continue
            }
            created.append(object)
            // A trigger is tried alone, so that its errors are its own.
            guard object.type == "trigger" else { continue }
            problems += try refusal(ofUsing: object).map { ["trigger \(object.name): \($0)"] } ?? []
            _ = try run("DROP TRIGGER \(object.name.asSQLName)")
        }
        for object in created where object.type != "trigger" {
            problems += try refusal(ofUsing: object).map { ["\(object.type) \(object.name): \($0)"] } ?? []
        }
        guard problems.isEmpty else { return problems }
        return try created.filter { try $0.type == "table" && hasValue(over: valueBytes, in: $0.name) }
            .map { "table \($0.name): a value has more than \(valueBytes) bytes, so it could not be read" }
    }

    /// Returns the objects in an order in which they can be created. Virtual tables come before their shadows.
    private func objects() throws -> [Object] {
        let all = """
            SELECT iif(type = 'table' AND rootpage = 0, 'virtual table', type), name, tbl_name, sql
            FROM sqlite_master WHERE sql IS NOT NULL AND name NOT GLOB 'sqlite_*'
            ORDER BY instr('table index view trigger', type), rootpage > 0, rowid
            """
        return try source.withStatement(all) { rows in
            var objects: [Object] = []
            while try rows.step() {
                objects.append(
                    Object(
                        type: rows.text(at: 0), name: rows.text(at: 1), table: rows.text(at: 2),
                        sql: rows.text(at: 3)))
            }
            return objects
        }
    }

    /// Returns whether an object belongs to a refused one, or is a shadow table that its module has created.
    private func isPart(_ object: Object, of refused: [Object]) throws -> Bool {
        if refused.contains(where: { $0.name == object.table }) { return true }
        guard object.type == "table" else { return false }
        if refused.contains(where: { $0.type == "virtual table" && object.name.hasPrefix("\($0.name)_") }) {
            return true
        }
        return try trial.inspect {
            try !$0.raw.texts("SELECT 1 FROM sqlite_master WHERE name = ?1", object.name).isEmpty
        }
    }

    /// Returns the rule that a use of the object breaks. Errors that plain SQLite has too do not count.
    private func refusal(ofUsing object: Object) throws -> String? {
        let table = object.table.asSQLName
        var errors: [SQLError?] = []
        switch object.type {
        case "table":
            let defaults = "SELECT dflt_value FROM pragma_table_xinfo(?1) WHERE dflt_value IS NOT NULL"
            errors = try trial.inspect { try $0.raw.texts(defaults, object.name) }.map {
                try run("SELECT 1 WHERE (\($0)\n)")
            }
        case "view":
            errors = [try query("EXPLAIN QUERY PLAN SELECT * FROM \(table)")]
        case "trigger":
            let names = try? trial.inspect {
                try $0.raw.texts("SELECT name FROM pragma_table_info(?1)", object.table)
            }
            let columns = (names ?? []).map(\.asSQLName)
            errors = try [
                "INSERT INTO \(table) (\(columns.first ?? "")) SELECT NULL WHERE 0", "DELETE FROM \(table) WHERE 0",
                "UPDATE \(table) SET \(columns.map { "\($0) = NULL" }.joined(separator: ", ")) WHERE 0",
            ].map(run)
        default: return nil
        }
        let lacking = ["no such function", "unknown function", "no such collation"]
        let error = errors.compactMap(\.self).first { error in
            error.code != .invalid || lacking.contains { error.message.hasPrefix($0) }
        }
        return error?.message
            ?? (object.type != "table" && usesLocalTime(object.sql) ? StatementRules.localTime : nil)
    }

    /// Returns whether `'localtime'` or `'utc'` stands shortly after a date function.
    private func usesLocalTime(_ sql: String) -> Bool {
        let names = sql.withCString { StatementOutline($0, isOneStatement: false).names }
        let words = names.map { String(decoding: $0.key, as: UTF8.self) }
        let functions = ["date", "time", "datetime", "julianday", "strftime", "unixepoch"]
        return words.indices.contains { position in
            ["localtime", "utc"].contains(words[position])
                && words[..<position].suffix(8).contains(where: functions.contains)
        }
    }

    private func hasValue(over limit: Int32, in table: String) throws -> Bool {
        let rows = try RawStatement("SELECT * FROM \(table.asSQLName)", on: source.handle)
        let former = sqlite3_limit(source.handle, SQLITE_LIMIT_LENGTH, limit)
        defer { sqlite3_limit(source.handle, SQLITE_LIMIT_LENGTH, former) }
        do { while try rows.step() {} } catch let failure as SQLiteFailure {
            // The check of the pages comes next, and reports other errors.
            return failure.code == SQLITE_TOOBIG
        }
        return false
    }

    private func run(_ sql: String) throws -> SQLError? {
        var refusal: SQLError?
        do {
            try trial.runCommand(at: .zero, randomKey: nil, wallClock: .zero) { connection in
                do { _ = try connection.run([SQLStatement(sql)]) } catch let error as SQLError {
                    refusal = error
                    throw error
                }
            }
            try trial.commit([])
        } catch {
            trial.rollback()
            if refusal == nil { throw error }
        }
        return refusal
    }

    private func query(_ sql: String) throws -> SQLError? {
        do { _ = try trial.read { try $0.run([SQLStatement(sql)]) } } catch let error as SQLError { return error }
        return nil
    }
}
#endif
