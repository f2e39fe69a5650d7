import ArgumentParser
import RaftPlatform

#if SQLite
import RaftBackups
import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftSQLite
#endif

/// The command `raftctl sql`.
struct RunSQLCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sql", abstract: "Runs SQL statements as one transaction, and prints their rows.",
        discussion: """
            The cluster must run the state machine sql. Statements that only read are a query, whose rows are \
            streamed, and which may take 60s by default. Others are a command, which is applied exactly once. \
            If a statement fails, nothing is changed, and the exit code is 4. \
            Scripts with BEGIN, COMMIT and PRAGMA foreign_keys work unchanged, such as dumps and migrations. \
            If every line of a script ends in CRLF, that is read as LF.

            A parameter is NULL, a number, a blob such as x'00ff', or else a text. Single quotes around it, inside \
            those for the shell, make it a text in any case: "'36'".
            """,
        example: "raftctl sql 'INSERT INTO user VALUES (?, ?)' Ada 36")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: ArgumentHelp(
            "The statements, or - to read them from standard input; then a value for each ?. Write -- first if one "
                + "begins with a dash.", valueName: "sql"))
    var words: [String] = []

    @Option(
        help: ArgumentHelp("Read the statements from a file. All arguments are values then.", valueName: "file"),
        transform: ValueText.path)
    var file: String?

    @Option(help: ArgumentHelp("The value of the parameter :NAME. May be repeated.", valueName: "name=value"))
    var named: [String] = []

    @OptionGroup var freshness: FreshnessOptions

    @Option(
        help: ArgumentHelp("Write the database to a new file that sqlite3 can open.", valueName: "file"),
        transform: ValueText.path)
    var export: String?

    func validate() throws {
        let tasks = [!words.isEmpty || file != nil, export != nil]
        guard tasks.count(where: { $0 }) == 1 else {
            throw ValidationError("give either statements, --file or --export")
        }
        if file == nil, let word = words.first, !word.contains(where: \.isWhitespace), word.hasSuffix(".sql") {
            throw ValidationError("\(word) is the name of a file, and not a statement: write --file \(word)")
        }
    }
}

#if !SQLite
extension RunSQLCommand {
    func run() async throws {
        throw Failure(.usage, "this raftctl was built without SQLite: build it with --traits default,SQLite")
    }
}
#else
extension RunSQLCommand {
    func run() async throws {
        if let export { return try await write(to: export) }
        let statement = try statement()
        let client = try makeClient()
        do {
            if try await !showQuery(statement, watchedBy: client) {
                let (results, index) = try await apply(SQLBatch([statement]), with: client)
                try await SQLOutput(format: global.output).show(results, index: index?.rawValue)
                if global.output == .text { try StandardOutput.write(Self.summary(of: results)) }
            }
        } catch var failure as Failure {
            guard let error = failure.refusal as? SQLError else { throw failure }
            if readsScript, let line = error.line(in: statement.sql) {
                failure.message = "line \(line) of \(file ?? "standard input"): \(failure.message)"
            }
            throw failure
        }
        await client.close()
    }

    // MARK: Arguments

    private func statement() throws(Failure) -> SQLStatement {
        var statement = SQLStatement(try text(), words.dropFirst(file == nil ? 1 : 0).map(Self.value))
        for pair in named {
            guard let sign = pair.firstIndex(of: "=") else {
                throw Failure(.usage, "--named \(pair) has no value: write NAME=VALUE")
            }
            statement.named[String(pair[..<sign])] = Self.value(String(pair[sign...].dropFirst()))
        }
        return statement
    }

    private var readsScript: Bool { file != nil || words[0] == "-" }

    private func text() throws(Failure) -> String {
        guard readsScript else {
            try SQLScript.check(words[0], of: "the statements")
            return words[0]
        }
        let script = try SQLScript(reading: file)
        if let notice = script.notice {
            StandardOutput.writeError("raftctl: \(notice)\n")
        }
        return script.text
    }

    /// Returns the value of a parameter. It is a number only if that loses nothing, so `007` stays a text.
    static func value(_ word: String) -> SQLValue {
        if word == "NULL" { return .null }
        if let number = Int64(word), "\(number)" == word { return .integer(number) }
        if let number = Double(word), number.isFinite, "\(number)" == word { return .real(number) }
        guard word.count >= 2, word.hasSuffix("'") else { return .text(word) }
        if word.hasPrefix("'") { return .text(String(word.dropFirst().dropLast())) }
        guard word.count >= 3, word.hasPrefix("x'") else { return .text(word) }
        return SQLValue(hex: word.dropFirst(2).dropLast()) ?? .text(word)
    }

    // MARK: Calls

    private func makeClient(defaultTimeout: Duration = .seconds(5)) throws(Failure) -> RaftClient {
        try global.client(
            defaultTimeout: defaultTimeout, isOperator: false, machine: SQLiteMachine.name, expectsSlowCalls: true)
    }

    /// Runs statements as a query, and prints their rows. Returns false if they may write, which only SQLite can tell.
    ///
    /// A large query takes longer than the default timeout, so it gets a client with a longer one. If it is not
    /// answered soon, `watchdog` asks too, so that a cluster that is down is still reported within seconds.
    private func showQuery(_ statement: SQLStatement, watchedBy watchdog: RaftClient) async throws -> Bool {
        let client = try makeClient(defaultTimeout: .seconds(60))
        let database = client.machine(SQLiteMachine.self)
        let guarantee = freshness.guarantee
        let answer: (results: [SQLResult], cursor: SQLCursor.ID?)
        do {
            answer = try await withThrowingTaskGroup { group in
                group.addTask { try await database.openCursor(statement, guarantee: guarantee) }
                group.addTask { [isWatching = global.givenTimeout == nil] in
                    while true {
                        try await Task.sleep(for: .seconds(1))
                        if isWatching { _ = try await watchdog.machine(SQLiteMachine.self).query([], guarantee) }
                    }
                }
                defer { group.cancelAll() }
                return try await group.next() ?? ([], nil)
            }
        } catch let error as RaftError {
            if error.refusal(as: SQLError.self)?.code == .notReadOnly { return false }
            throw Self.failure(error, isChange: false)
        }
        var output = SQLOutput(format: global.output)
        output.fetch = { page throws(Failure) in
            do throws(RaftError) {
                return try await database.rows(onPage: page, ofCursor: answer.cursor ?? "", guarantee: guarantee)
            } catch {
                throw Self.failure(error, isChange: false)
            }
        }
        var failure: Failure?
        do { try await output.show(answer.results) } catch { failure = error }
        // Also after a broken pipe, as from `head`. But after a timeout, this would wait for another one.
        if let cursor = answer.cursor, failure?.isTemporary != true {
            await database.closeCursor(cursor, guarantee: guarantee)
        }
        await client.close()
        if let failure { throw failure }
        return true
    }

    private func apply(_ command: SQLBatch, with client: RaftClient) async throws -> ([SQLResult], LogIndex?) {
        var bytes: [UInt8] = []
        SQLiteMachine.encodeCommand(command, into: &bytes)
        let session = client.makeSession()
        let applied: (output: [UInt8], index: LogIndex?)
        do {
            applied = try await session.proposeForIndex(bytes)
        } catch {
            let failure = Self.failure(error, isChange: true)
            // Closing the session would wait for another timeout.
            if !failure.isTemporary { await session.close() }
            throw failure
        }
        await session.close()
        return (try applied.output.withUnsafeBytes { try SQLiteMachine.decodeOutput($0) }, applied.index)
    }

    private static func failure(_ error: RaftError, isChange: Bool) -> Failure {
        if let refusal = error.refusal(as: SQLError.self) {
            var failure = Failure(.refused, "\(refusal)")
            failure.refusal = refusal
            return failure
        }
        if error.code == .tooLarge, error.outcome == .rejected {
            return Failure(.refused, "\(error.message); to load a whole database, give its file to raftd restore")
        }
        guard error.code == .wrongMachine else { return Failure(error, isChange: isChange) }
        return Failure(.refused, "\(error.message): raftctl sql needs nodes with machine.module: sql")
    }

    // MARK: Output

    private static func summary(of results: [SQLResult]) -> String {
        let changes = results.reduce(0) { $0 + $1.changes }
        let last = results.last?.lastRowID ?? 0
        return "\(changes) \(changes == 1 ? "row" : "rows") changed\(last == 0 ? "" : ", last row id \(last)")\n"
    }

    // MARK: Export

    /// Takes a backup, and makes a database of it. The file gets its name, durably, only when it is complete.
    private func write(to path: String) async throws {
        if let reason = SQLiteSnapshot.obstacle(toExportTo: path) { throw Failure(.refused, reason) }
        let backup = "\(path).\(getpid()).backup"
        let partial = "\(path).\(getpid()).partial"
        defer { for file in [backup, partial] { unlink(file) } }
        let client = try global.client(defaultTimeout: .seconds(60), machine: SQLiteMachine.name)
        let index: LogIndex
        do {
            let isStale = freshness.guarantee == .stale
            _ = try await client.backup(to: BackupFileWriter(to: backup), stale: isStale, taken: 0)
            await client.close()
            let reader = try BackupFileReader(backup)
            index = reader.header.snapshot.last.index
            try SnapshotBody.read(reader.header.snapshot, from: reader, isCancelled: { false }) {
                try SQLiteSnapshot.export($0, to: partial)
            }
            let directory = try StorageFile(directoryOf: path)
            try File.rename(partial, to: path)
            try directory.synchronize(ifPossible: true)
        } catch let error as RaftError {
            throw Self.failure(error, isChange: false)
        } catch {
            throw Failure(.failed, "\(path) cannot be written: \(error)")
        }
        try global.show("\(path) has the database as of entry \(index)\n", ["file": path, "index": index.rawValue])
    }
}
#endif
