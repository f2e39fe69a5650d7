#if SQLite
/// The statements that scripts put around their work: `BEGIN`, `COMMIT` and the pragmas for foreign keys.
///
/// A call is one transaction in any case, so SQLite does not run them. This type checks that they come in pairs,
/// and decides when foreign keys are off.
///
/// For a ``ReplicatedConnection`` they are on or off as its pragma says, as in SQLite. A plain command has no
/// connection whose mode could outlast it, so it must not leave a new violation in any case.
///
/// Switching foreign keys makes SQLite compile all statements again. So a command sets them at its start, and does not
/// restore them. After a successful command they are off only if they were off throughout; `BatchWriter` relies on it.
struct Frame {
    enum Statement: Equatable {
        case begin, commit
        case foreignKeys(Bool)
        case deferForeignKeys(Bool)

        /// Returns the meaning of a Boolean value of a pragma, which is in lower case.
        static func isOn(_ value: String, of pragma: String) throws(SQLError) -> Bool {
            guard let position = ["0", "off", "false", "no", "1", "on", "true", "yes"].firstIndex(of: value) else {
                throw SQLError(.invalid, "'\(value)' is not a valid value of PRAGMA \(pragma): use ON or OFF")
            }
            return position >= 4
        }
    }

    /// Whether the last of `BEGIN` and `COMMIT` was `BEGIN`.
    private(set) var isOpen = false
    /// The value of `PRAGMA foreign_keys`; nil if the client has not set it.
    private var foreignKeys: Bool?
    private(set) var isOfConnection = false
    /// The pause that is in effect. A connection whose foreign keys are off from the start needs none.
    private var pause: ForeignKeyPause?
    /// The first pause of a plain command since the last check. It knows the violations that may stay.
    private var uncheckedPause: ForeignKeyPause?

    /// Creates the frame of a plain command, or of a query.
    init() {}

    /// Creates the frame for the writes of a connection, and turns foreign keys on or off as its pragma says.
    init(foreignKeys: Bool?, on writer: RawConnection) {
        self.foreignKeys = foreignKeys
        isOfConnection = true
        writer.enforcesForeignKeys = foreignKeys != false
    }

    var areForeignKeysOff: Bool { foreignKeys == false || pause != nil }

    /// Whether `DROP TABLE` must leave other tables unchanged.
    ///
    /// Migration tools that do not set the pragma assume SQLite's default, which is off. Their rebuild of a parent
    /// would delete its child rows.
    var protectsChildRows: Bool { isOfConnection && foreignKeys == nil }

    /// - Parameter writer: The connection of a command; nil for a query, to which foreign keys do not matter.
    mutating func run(_ statement: Statement, on writer: RawConnection?) throws {
        switch statement {
        case .begin:
            guard !isOpen else { throw Self.unpaired }
            isOpen = true
        case .commit:
            guard isOpen else { throw Self.unpaired }
            isOpen = false
        // SQLite ignores it there too. Otherwise a later rebuild in the same frame would delete child rows.
        case .foreignKeys(true) where isOpen: break
        case .foreignKeys(true):
            try checkForeignKeys()
            writer?.enforcesForeignKeys = true
            foreignKeys = true
        case .foreignKeys(false):
            if !areForeignKeysOff, let writer {
                try beginPause(on: writer)
            }
            foreignKeys = false
        // The flag belongs to SQLite's transaction, which outlasts the frame.
        case .deferForeignKeys: break
        }
    }

    /// Turns foreign keys off for one statement, if it drops a parent in a plain command without the pragma.
    ///
    /// That is all that the rebuild of a table needs. Call ``didDrop()`` after the statement.
    mutating func willDrop(_ table: String, on connection: RawConnection) throws {
        guard !isOfConnection, foreignKeys == nil, try connection.isParent(table) else { return }
        try beginPause(on: connection)
    }

    mutating func didDrop() {
        guard foreignKeys == nil else { return }
        pause.take()?.end()
    }

    /// Throws if the call must not end here.
    mutating func finish() throws {
        guard !isOpen else { throw Self.unpaired }
        try checkForeignKeys()
    }

    private mutating func beginPause(on connection: RawConnection) throws {
        pause = try ForeignKeyPause(on: connection, willCheck: uncheckedPause == nil)
        uncheckedPause = uncheckedPause ?? pause
    }

    /// Closes the pause, and throws if a plain command has left a new violation.
    private mutating func checkForeignKeys() throws {
        pause.take()?.end()
        guard let reason = try uncheckedPause.take()?.firstNewViolation() else { return }
        let cause = "foreign keys were off during DROP TABLE of the parent"
        throw SQLError(.constraint, foreignKeys == nil ? "\(reason); \(cause)" : reason)
    }

    private static var unpaired: SQLError {
        SQLError(.notAllowed, "each call is one transaction: BEGIN and COMMIT must come in pairs within it")
    }
}
#endif
