#if SQLite
import GRDBSQLite
public import RaftCore
import RaftFiles

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

extension ReplicatedDatabase {
    /// Returns whether a file begins like an SQLite database.
    public static func canImport(_ file: String) -> Bool {
        var header = [UInt8](repeating: 0, count: 16)
        let count = try? header.withUnsafeMutableBytes { try File(opening: file).read(into: $0, at: 0) }
        return count == 16 && header.elementsEqual("SQLite format 3\0".utf8)
    }

    /// Checks an ordinary SQLite database, and returns a copy of it as a state. The file is not changed.
    ///
    /// The notes of the state list the actions of foreign keys, which the previous owner may not have enforced.
    /// - Parameters:
    ///   - file: The path of the database.
    ///   - problems: Returns everything in `source` that the state machine cannot use. `trial` is an empty
    ///     database, in which it can try statements.
    ///   - finish: Returns the statements that add what the state machine needs to the copy.
    /// - Throws: `StorageError`, which has a line for each problem.
    public func importedState(
        from file: String, problems: (_ source: Connection, _ trial: ReplicatedDatabase) throws -> [String],
        finish: () -> String = { "" }
    ) throws -> ImportedState {
        try Self.requireWholePages(in: file)
        // The file may be that of a node.
        let checked = try CheckedDatabase(at: DatabaseFiles.resolve(file) ?? file, isOwn: false) {}
        let trial = makeTemporary()
        _ = try trial.open()
        // Closing the trial deletes these files.
        let scratch = trial.path + "-recv"
        let copy = trial.path + "-copy"
        var notes: [String] = []
        try withStorageErrors(at: file) {
            try Self.requireIntactPages(of: checked) {
                try Self.use(try openSource(file, checked)) { connection, source in
                    try Self.require(none: try Self.problems(ofFormat: source), in: file)
                    let keys = try ImportedKeys(of: source)
                    try Self.require(none: try problems(connection, trial) + keys.problems, in: file)
                    notes = keys.notes
                    try Self.copyPages(of: source, to: scratch)
                }
            }
            defer { unlink(scratch) }
            try Self.use(try connect(ScratchFiles.uri(of: scratch), false)) { _, source in
                try source.execute("PRAGMA ignore_check_constraints = ON")
                try Self.require(none: try Self.problems(ofRows: source), in: file)
                try source.vacuum(into: copy)
            }
        }
        return try withStorageErrors(at: copy) {
            let connection = try RawConnection(DatabaseFiles.uri(of: copy), isReadOnly: false)
            defer { connection.close() }
            try Statistics.prune(on: connection)
            // The file may be that of a node whose log is lost.
            try RecordTable.drop(in: connection)
            try RecordTable.create(in: connection)
            try connection.execute(finish())
            let view = ImportedView(
                view: try DatabaseView(of: FileIntegrity(of: copy), countedIn: ViewCounter()), owner: trial)
            return ImportedState(view, notes: notes)
        }
    }

    /// Runs `body`, and throws if a checksum was wrong before it or in it. The copy would get valid ones (rule C18).
    private static func requireIntactPages(of checked: CheckedDatabase?, during body: () throws -> Void) throws {
        let result = Result { if checked?.findings.first == nil { try body() } }
        guard let corruption = checked?.findings.first else { return try result.get() }
        throw StorageError(
            .corrupt,
            "\(corruption); if sqlite3 has changed the file, or if you have no better one and accept wrong values, "
                + "copy its folder, run \"REINDEX; VACUUM INTO 'FILE'\" with sqlite3 on that copy, and restore FILE")
    }

    /// Throws if a file ends within a page. SQLite would fill that page with zeros, and its checks would not notice.
    private static func requireWholePages(in path: String) throws {
        let file = try File(opening: path)
        var field: UInt16 = 0
        _ = try withUnsafeMutableBytes(of: &field) { try file.read(into: $0, at: 16) }
        let pageSize = field.bigEndian == 1 ? 65_536 : Int(field.bigEndian)
        guard try pageSize == 0 || file.size().isMultiple(of: pageSize) else {
            throw StorageError(.corrupt, "\(path) is truncated: it ends within a page; copy it again")
        }
    }

    /// Runs `body` on a deep stack, and closes the connection.
    static func use(_ connection: Connection, _ body: (Connection, RawConnection) throws -> Void) throws {
        let raw = RawConnection(borrowing: connection.handle)
        defer {
            raw.close()
            connection.close()
        }
        try DeepStack().run { try body(connection, raw) }
    }

    private static func copyPages(of source: RawConnection, to path: String) throws {
        _ = try File(creating: path)
        try withStorageErrors(at: path) {
            let target = try RawConnection(DatabaseFiles.uri(of: path), isReadOnly: false)
            defer { target.close() }
            try target.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
            let backup = sqlite3_backup_init(target.handle, "main", source.handle, "main")
            let code = backup == nil ? SQLITE_ERROR : sqlite3_backup_step(backup, -1)
            sqlite3_backup_finish(backup)
            guard code == SQLITE_DONE else {
                throw SQLiteFailure(code: code, message: String(cString: sqlite3_errstr(code)), of: target.handle)
            }
        }
    }

    private func openSource(_ file: String, _ checked: CheckedDatabase?) throws -> Connection {
        let uri = checked.map { ScratchFiles.uri(of: DatabaseFiles.resolve(file) ?? file) + $0.parameter }
        func open(_ option: String) throws -> Connection {
            let connection = try connect((uri.map { $0 + "&" } ?? DatabaseFiles.uri(of: file) + "?") + option, true)
            try RawConnection(borrowing: connection.handle).execute("SELECT 1 FROM sqlite_master WHERE 0")
            return connection
        }
        do { return try open("immutable=0") } catch let failure as SQLiteFailure {
            let needsWrite = [SQLITE_CANTOPEN, SQLITE_READONLY].contains(failure.code & 0xff)
            if needsWrite, access(file + "-journal", F_OK) == 0 {
                throw StorageError(
                    .corrupt,
                    "\(file) has an unfinished transaction in \(file)-journal: keep both files together, roll it back "
                        + "with \"sqlite3 FILE 'PRAGMA integrity_check'\", and restore again")
            }
            // SQLite wants to create a write-ahead log beside the file, but the folder may be read-only.
            guard needsWrite, access(file + "-wal", F_OK) != 0 else {
                throw StorageError(.corrupt, "\(file) cannot be read: \(failure)")
            }
            return try open("immutable=1")
        }
    }

    private static func require(none problems: [String], in file: String) throws {
        guard !problems.isEmpty else { return }
        let head = "\(file) cannot be replicated as it is; change this in a copy, with sqlite3:"
        // The semicolons keep the problems apart where an error is printed on one line.
        throw StorageError(.foreign, head + "\n  " + problems.joined(separator: ";\n  "))
    }

    private static func problems(ofFormat source: RawConnection) throws -> [String] {
        guard try source.texts("PRAGMA encoding") != ["UTF-8"] else { return [] }
        return ["its texts are in UTF-16: load its .dump into a new file"]
    }

    /// A wrong index would later halt every member.
    private static func problems(ofRows source: RawConnection) throws -> [String] {
        if let reason = try SchemaFacts.hiddenName(on: source) { return [reason] }
        var problems: [String]
        do {
            problems = try source.texts("PRAGMA integrity_check(20)").filter { $0 != "ok" }
        } catch let failure as SQLiteFailure where failure.isRefusal || failure.code & 0xff == SQLITE_CORRUPT {
            problems = [failure.description]
        }
        guard problems.isEmpty else {
            return problems.map { "PRAGMA integrity_check: " + $0.split(separator: "\n").joined(separator: " ") }
        }
        for table in try source.texts(
            "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'table' AND NOT wr")
        {
            guard let rowID = try source.rowIDName(of: table) else { continue }
            if try source.run("SELECT max(\(rowID)) FROM \(table.asSQLName)") == .max {
                problems.append("table \(table): \(StatementRules.largestRowID)")
            }
        }
        return problems
    }
}

/// The foreign keys of an imported database. SQLite's default is not to enforce them, but a cluster does.
private struct ImportedKeys {
    /// The keys with which each write to their table would fail.
    private(set) var problems: [String] = []
    /// The changes of behaviour that are reported to the operator.
    private(set) var notes: [String] = []

    init(of source: RawConnection) throws {
        var hasKeys = false
        for table in try source.childTables() {
            let keys = """
                SELECT "table", on_update, on_delete,
                    EXISTS (SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = k."table" COLLATE NOCASE)
                FROM pragma_foreign_key_list(?1) k WHERE seq = 0 ORDER BY id DESC
                """
            try source.withStatement(keys) { rows in
                try rows.bind(table, at: 1)
                while try rows.step() {
                    hasKeys = true
                    let key = "table \(table): its foreign key to \(rows.text(at: 0))"
                    if rows.integer(at: 3) == 0 {
                        problems.append("\(key) cannot work, because there is no such table: remove the key")
                    }
                    let actions = ["ON UPDATE \(rows.text(at: 1))", "ON DELETE \(rows.text(at: 2))"]
                        .filter { !$0.hasSuffix("NO ACTION") }
                    if !actions.isEmpty { notes.append("\(key) will run \(actions.joined(separator: " and "))") }
                }
            }
            try checkParentKeys(of: table, on: source)
        }
        guard hasKeys else { return }
        let enforced = "foreign keys are enforced from now on, also if the program that wrote the file had them off"
        notes.insert(notes.isEmpty ? enforced : "\(enforced); REPLACE counts as a DELETE for these actions:", at: 0)
    }

    private mutating func checkParentKeys(of table: String, on source: RawConnection) throws {
        do {
            _ = try RawStatement("PRAGMA main.foreign_key_check(\(table.asSQLName))", on: source.handle)
        } catch let failure as SQLiteFailure where failure.isRefusal {
            // The check of the schema reports other errors, such as a missing collation.
            guard failure.description.hasPrefix("foreign key mismatch") else { return }
            problems.append("table \(table): \(failure): give the parent columns a unique index, or remove the key")
        }
    }
}

/// The view of an imported copy. Its files are deleted with their owner, when the view is released.
private struct ImportedView: SnapshotView {
    let view: DatabaseView
    let owner: any Sendable

    func write(to sink: SnapshotSink) throws { try view.write(to: sink) }
}
#endif
