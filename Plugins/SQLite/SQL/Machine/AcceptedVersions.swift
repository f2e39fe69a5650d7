#if SQLite
    import GRDBSQLite

    /// The versions of SQLite with which members may apply commands. They are a part of the replicated state.
    ///
    /// Syntax, steps and the order of rows differ between versions. So an operator decides that a version may be used.
    struct AcceptedVersions {
        static let table = "_raft_sqlite"
        /// The version of the library that this process has loaded.
        static let own = String(cString: sqlite3_libversion())

        /// The versions, in the order in which they were accepted.
        private(set) var all: [String] = []

        init(in connection: RawConnection) throws {
            guard try connection.run("SELECT count(*) FROM sqlite_master WHERE name = '\(Self.table)'") > 0 else {
                return
            }
            try connection.withStatement("SELECT version FROM \(Self.table) ORDER BY rowid") { rows in
                while try rows.step() { all.append(rows.text(at: 0)) }
            }
        }

        /// Stores another version.
        /// - Throws: ``SQLError`` if it is not a valid version.
        mutating func add(_ version: String, in connection: RawConnection) throws {
            let parts = version.split(separator: ".", omittingEmptySubsequences: false)
            guard parts.count == 3, parts.allSatisfy({ part in UInt16(part).map { "\($0)" == part } ?? false }) else {
                throw SQLError(.invalid, "'\(version)' is not a valid version of SQLite: write it like 3.45.1")
            }
            guard !all.contains(version) else { return }
            guard all.count < 1000 else { throw SQLError(.limit, "1000 versions of SQLite are accepted already") }
            try connection.execute(
                """
                CREATE TABLE IF NOT EXISTS \(Self.table) (version TEXT NOT NULL);
                INSERT INTO \(Self.table) VALUES ('\(version)')
                """)
            all.append(version)
        }

        /// Throws an error that halts the state machine, unless `version` is accepted or none is yet.
        func require(_ version: String) throws {
            guard !all.isEmpty, !all.contains(version) else { return }
            throw NotAccepted(
                description: "this node has SQLite \(version), but the cluster had accepted only "
                    + "\(all.joined(separator: ", ")) at this entry: go back, or restart this node with "
                    + "machine.sql.acceptVersion: \(version) and run raftctl sql --accept-version \(version)")
        }

        private struct NotAccepted: Error, CustomStringConvertible { let description: String }
    }
#endif
