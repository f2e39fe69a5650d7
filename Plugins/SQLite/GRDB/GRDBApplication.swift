#if SQLite
public import Foundation
@_documentation(visibility: internal) @_exported public import GRDB
@_documentation(visibility: internal) @_exported public import RaftCore

/// A state machine whose state is an SQLite database, written with GRDB. A ``GRDBMachine`` runs it.
///
/// ```swift
/// struct Notes: GRDBApplication {
///     static func migrate(_ db: Database, to version: Int) throws {
///         try db.execute(sql: "CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT NOT NULL UNIQUE)")
///     }
///
///     func apply(_ text: String, in db: Database, at entry: EntryPosition) throws -> Int64 {
///         try db.execute(sql: "INSERT INTO note (text) VALUES (?)", arguments: [text])
///         return db.lastInsertedRowID
///     }
/// }
/// ```
///
/// Every node runs each command on its own database, so the result must depend only on the command, the entry and
/// the database. Keep no state elsewhere. `StateInADatabase.md` lists what the code must not do.
public protocol GRDBApplication: Sendable {
    /// The type of a change that clients propose.
    associatedtype Command: Codable & Sendable
    /// The type of a command's result. It reaches remote clients and client sessions if it is `Codable` or `Void`.
    associatedtype Output: Sendable
    /// The type of a question that remote clients ask. Code in the node's process reads with closures instead.
    associatedtype Query: Codable & Sendable = Never
    /// The type of the answer to a query.
    associatedtype Answer: Codable & Sendable = Never

    /// Changes the schema from `version - 1` to `version`, when the cluster raises its version (rule C10).
    ///
    /// It is called once for each version from 1 on, in order. A node that starts first tries the new
    /// migrations on its schema with empty tables. If one fails there, the cluster does not raise its version.
    /// - Throws: any error. If only the real rows cause it, the state machine halts, on every node.
    static func migrate(_ db: Database, to version: Int) throws

    /// Returns whether foreign keys are on during a migration. Default: true, unlike in GRDB's `DatabaseMigrator`.
    ///
    /// While they are on, a migration fails if it violates one, or drops a table to which another table refers. The
    /// drop fails even without rows, so the dry run finds it.
    ///
    /// While they are off, a table can be rebuilt without losing the rows of its children, and no `ON DELETE`
    /// action runs. The migration stays even if it leaves violations; `raftctl status` names them.
    static func checksForeignKeys(inMigrationTo version: Int) -> Bool

    /// Applies the next committed command, all or nothing, and returns its output.
    /// - Throws: `CommandRefused` to refuse the command; its changes are undone. A `DatabaseError` that every node
    ///   gets, such as a violated constraint, does the same. If the disk is full, the command is applied again
    ///   later. At any other error the state machine halts, also at a statement that does not fit the schema.
    func apply(_ command: Command, in db: Database, at entry: EntryPosition) throws -> Output

    /// Returns whether foreign keys are on during a command. Default: true.
    ///
    /// Return false for a command that rebuilds a table: as in SQLite, `DROP TABLE` runs `ON DELETE` actions otherwise.
    /// A command that runs without them is refused if it leaves a new violation. All child tables are read twice
    /// for that check, while other commands wait.
    static func checksForeignKeys(in command: Command) -> Bool

    /// Returns the answer to a query. Runs on a read-only connection, beside commands and other queries.
    func answer(_ query: Query, in db: Database) throws -> Answer

    /// Returns the command that the leader proposes at a deadline in the log's time (rule K4). Default: nil.
    ///
    /// It runs after each batch, so it must be fast, and must not write.
    /// - Throws: any error; the state machine halts then.
    func nextTimer(in db: Database) throws -> CommandTimer<Command>?

    /// Returns the time that `'now'` and `CURRENT_TIMESTAMP` mean while a command is applied. Default: nil.
    ///
    /// The proposer reads its clock, and puts the date in the command. A command without one is refused if it needs
    /// it.
    static func date(of command: Command) -> Date?

    /// Returns what a node must know about a command before it is in the log. Default: `CommandTraits()`.
    ///
    /// Set `freesSpace` for commands that delete, so that they are accepted while the disks are nearly full.
    ///
    /// Nothing else bounds what a command writes, and one that does not fit on the disks halts every member. So limit
    /// the rows that each command changes, also those that it deletes, and set `maximumGrowth` to its worst case:
    /// 16 KiB for each row and each index entry, plus the values.
    static func traits(of command: Command) -> CommandTraits

    /// Changes the state with which a new cluster begins, after a restore or a recovery (rule Q1). Default: does
    /// nothing.
    ///
    /// Later commands of the old cluster may be lost. Raise here the numbers that must not be given out twice.
    func beginNewCluster(in db: Database, at date: Date) throws

    /// Adds functions and collations to a new connection. It must not read or write. Default: does nothing.
    static func prepare(_ db: Database) throws

    /// The name that tells this state machine from others (rule C10). Default: the name of its type.
    static var name: String { get }
    /// The highest version that the program knows. Each migration needs a new one. Default: 1.
    static var version: Int { get }
}

extension GRDBApplication {
    public func nextTimer(in db: Database) throws -> CommandTimer<Command>? { nil }
    public static func date(of command: Command) -> Date? { nil }
    public static func traits(of command: Command) -> CommandTraits { CommandTraits() }
    public static func checksForeignKeys(inMigrationTo version: Int) -> Bool { true }
    public static func checksForeignKeys(in command: Command) -> Bool { true }
    public func beginNewCluster(in db: Database, at date: Date) throws {}
    public static func prepare(_ db: Database) throws {}
    public static var name: String { String(describing: Self.self) }
    public static var version: Int { 1 }
}

extension GRDBApplication where Query == Never {
    public func answer(_ query: Never, in db: Database) -> Answer {}
}
#endif
