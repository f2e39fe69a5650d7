#if SQLite
/// The statements that scripts put around their work: `BEGIN`, `COMMIT` and `PRAGMA foreign_keys`.
///
/// A call is one transaction in any case, so SQLite does not run them. This type checks that they come in pairs,
/// and decides when foreign keys are off.
struct Frame {
    enum Statement: Equatable {
        case begin, commit
        case foreignKeys(Bool)

        /// Returns the meaning of a value of `PRAGMA foreign_keys`, which is in lower case.
        static func areForeignKeysOn(_ value: String) throws(SQLError) -> Bool {
            guard let position = ["0", "off", "false", "no", "1", "on", "true", "yes"].firstIndex(of: value) else {
                throw SQLError(.invalid, "'\(value)' is not a valid value of PRAGMA foreign_keys: use ON or OFF")
            }
            return position >= 4
        }
    }

    /// Whether the last of `BEGIN` and `COMMIT` was `BEGIN`.
    private(set) var isOpen = false
    /// Whether the call has set `PRAGMA foreign_keys`.
    private var hasPragma = false
    private var pause: ForeignKeyPause?

    var areForeignKeysOff: Bool { pause != nil }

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
        case .foreignKeys(let areOn):
            if areOn { try resumeForeignKeys() }
            if !areOn, pause == nil { pause = try writer.map { try ForeignKeyPause(on: $0) } }
            hasPragma = true
        }
    }

    /// Turns foreign keys off if the next statement needs that.
    ///
    /// Scripts without the pragma are made for SQLite's default, which is off. That matters to a rebuild, whose
    /// `DROP TABLE` would delete the child rows, and to a dump, which may fill a child before its parent.
    mutating func pauseForeignKeys(before next: StatementRules.Findings, on connection: RawConnection) throws {
        guard pause == nil, !hasPragma else { return }
        let definesTable = next.createdTable != nil || next.alteredTable != nil
        guard try isOpen && definesTable || next.droppedTable.map(connection.isParent) == true else { return }
        pause = try ForeignKeyPause(on: connection)
    }

    /// Throws if the call must not end here.
    mutating func finish() throws {
        guard !isOpen else { throw Self.unpaired }
        try resumeForeignKeys()
    }

    /// Turns foreign keys on again, after a call that has failed.
    mutating func abandon() { pause.take()?.end() }

    private mutating func resumeForeignKeys() throws {
        guard let pause = pause.take() else { return }
        pause.end()
        guard let reason = try pause.firstNewViolation() else { return }
        let cause = "foreign keys were off, as after DROP TABLE of a parent, and after BEGIN and CREATE or ALTER TABLE"
        throw SQLError(.constraint, hasPragma ? reason : "\(reason); \(cause)")
    }

    private static var unpaired: SQLError {
        SQLError(.notAllowed, "each call is one transaction: BEGIN and COMMIT must come in pairs within it")
    }
}
#endif
