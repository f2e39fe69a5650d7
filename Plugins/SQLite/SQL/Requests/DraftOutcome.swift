#if SQLite
import RaftCore

/// The part that the leader adds to a command that exceeds the small budget, or has run in a ``Draft``.
///
/// `base` is the number of successful commands in the state that the draft saw. The command applies only to that state.
indirect enum DraftOutcome: Hashable, Sendable {
    /// A heavy command gets the large budget without a draft, because every voter has the space for its worst case.
    case enlarged
    /// A heavy command fits on the disks of the voters. `seed` and `key` replace the index and the key of its entry,
    /// which the draft cannot know.
    case fits(base: Int64, seed: UInt64, key: RandomKey? = nil)
    /// A heavy command has failed. The log makes that result final.
    case rejected(SQLError)
    /// The statements are the writes of an interactive transaction.
    case transaction(SQLTransaction)
}

/// The facts with which every member repeats the writes of an interactive transaction as its client has seen them.
struct SQLTransaction: Hashable, Sendable {
    /// The values that a statement can observe beside the database.
    struct Inputs: Hashable, Sendable {
        var time: Int64
        /// Selects the statement's sequence of the transaction's key.
        var seed: UInt64
        /// The values of `last_insert_rowid()` and `changes()` before the statement.
        var lastRowID: Int64
        var changes: Int64
        /// The value of `PRAGMA defer_foreign_keys`.
        var defersForeignKeys = false
    }

    var base: Int64
    /// The digest of the results of all writes.
    var digest = ResultDigest()
    /// The value of `PRAGMA foreign_keys`; nil if the client has not set it.
    var foreignKeys: Bool?
    /// The inputs of each statement of the command.
    var inputs: [Inputs] = []
    /// The key of the random values that the client has seen; nil below feature level 2 (rule C23).
    var key: RandomKey?
}

/// The FNV-1a hash of a sequence of results. It is the same in every process.
struct ResultDigest: Hashable, Sendable {
    var value: UInt64 = 0xcbf2_9ce4_8422_2325

    mutating func add(_ result: SQLResult) {
        var bytes: [UInt8] = []
        SQLFormat.append(to: &bytes) { $0.write([result]) }
        add(bytes: bytes)
    }

    mutating func add(bytes: some Sequence<UInt8>) {
        for byte in bytes { value = (value ^ UInt64(byte)) &* 0x100_0000_01b3 }
    }
}

extension ResultDigest {
    init(of result: SQLResult) { add(result) }
}

extension SQLTransaction.Inputs {
    /// Creates the inputs of a statement that runs now.
    init(_ state: ReplicatedConnection.State) {
        self.init(
            time: SQLBatch.now, seed: .random(in: 0 ... .max), lastRowID: state.lastRowID, changes: state.changes,
            defersForeignKeys: state.defersForeignKeys)
    }
}
#endif
