import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing

/// Copies commits from the write-ahead log to LMDB, many in one transaction (rule D9).
///
/// A thread of its own copies when enough has gathered, and after a second without commits (rule D11). A commit that
/// needs space waits for that, or copies itself. Pulses only gather, so that each costs one sync (rule H5).
final class LogCopier: Sendable {
    private struct Waiting: Sendable {
        /// The changes that are not in LMDB yet, for readers.
        var changes: PendingChanges
        /// Commits that are in the write-ahead log and not in LMDB yet, oldest first.
        var batches: [StorageBatch] = []
        /// The commits before them, which are being copied, or for which LMDB had no space.
        var copying: [StorageBatch] = []
        /// The number of the last commit in `batches`, of the last in `copying`, and of the last in LMDB.
        var last: UInt64
        var lastCopying: UInt64
        var lastCopied: UInt64
        /// The number of the last commit that must be copied after an idle second. Later ones are pulses.
        var lastDue: UInt64 = 0
        /// The space in LMDB that `batches` and `copying` need, in bytes.
        var space = 0
        var spaceCopying = 0
        /// Each is called when the commit with that number is in LMDB. Ascending.
        var actions: [(record: UInt64, run: @Sendable () -> Void)] = []
        /// The number of write-ahead log blocks that `batches` fill.
        var blocks = 0
        /// Whether a thread is copying.
        var isCopying = false
        /// Whether the last copy found no space.
        var lacksSpace = false
        /// Whether the thread waits for a first commit.
        var isIdle = false
        var isStopping = false
        /// The error that stopped the thread.
        var failure: (any Error)?

        var isEmpty: Bool { batches.isEmpty && copying.isEmpty }

        init(_ state: LogState, after record: UInt64) {
            changes = PendingChanges(state)
            last = record
            lastCopying = record
            lastCopied = record
        }
    }

    private let lmdb: LMDBStorage
    private let note: WriteAheadLogMarker
    private let step: Int
    private let waiting: Monitor<Waiting>

    /// - Parameters:
    ///   - note: The note about the write-ahead log that is in LMDB.
    ///   - step: The number of write-ahead log blocks that are enough for a transaction.
    init(to lmdb: LMDBStorage, _ note: WriteAheadLogMarker, step: Int) throws(StorageError) {
        self.lmdb = lmdb
        self.note = note
        self.step = step
        waiting = Monitor(Waiting(try lmdb.usable().log, after: note.record))
    }

    /// The number of the last commit.
    var last: UInt64 { waiting.withLock { $0.last } }
    /// The number of the last commit that is in LMDB.
    var lastCopied: UInt64 { waiting.withLock { $0.lastCopied } }
    /// The space in LMDB that all waiting commits need, in bytes.
    var space: Int { waiting.withLock { $0.space + $0.spaceCopying } }
    /// Whether commits wait because LMDB has no space for them.
    var lacksSpace: Bool { waiting.withLock { $0.lacksSpace } }

    /// Returns the result of `body` for the changes that are not in LMDB yet.
    func read<Result>(_ body: (PendingChanges) -> Result) -> Result {
        waiting.withLock { body($0.changes) }
    }

    /// Adds a commit that is durable in the write-ahead log.
    /// - Parameters:
    ///   - states: The state of the log after each batch.
    ///   - space: The space in LMDB that the commit needs.
    ///   - blocks: The number of write-ahead log blocks that it fills.
    func add(_ batches: [StorageBatch], leadingTo states: [LogState], space: Int, blocks: Int) {
        let mustWake = waiting.withLock { waiting in
            waiting.last += 1
            for (batch, state) in zip(batches, states) {
                waiting.changes.add(batch, of: waiting.last, leadingTo: state)
                if !batch.entries.hasOnlyPulses {
                    waiting.lastDue = waiting.last
                }
            }
            waiting.batches += batches
            waiting.space += space
            let wasUrgent = waiting.blocks >= step
            waiting.blocks += blocks
            defer { waiting.isIdle = false }
            return waiting.isIdle || waiting.blocks >= step && !wasUrgent && !waiting.isCopying
        }
        if mustWake { waiting.signal() }
    }

    /// Calls `action` when all commits so far are in LMDB.
    func whenCopied(_ action: @escaping @Sendable () -> Void) {
        let isCopied = waiting.withLock { waiting in
            if !waiting.isEmpty { waiting.actions.append((waiting.last, action)) }
            waiting.lastDue = waiting.last
            return waiting.isEmpty
        }
        if isCopied {
            action()
        } else if waiting.withLock({ $0.isIdle }) {
            waiting.signal()
        }
    }

    // MARK: Copying

    /// Copies until `stop`. For the copying thread.
    func run() {
        var seen: UInt64?
        var isQuiet = false
        while true {
            let goesOn = waiting.wait { waiting -> WaitStep<Bool> in
                if waiting.isStopping { return .done(false) }
                if waiting.isCopying { return .wait }
                if waiting.lastDue <= waiting.lastCopied, waiting.copying.isEmpty, waiting.blocks < step {
                    waiting.isIdle = true
                    return .wait
                }
                // If the last copy found no space, another one at once would fail too.
                guard waiting.blocks >= step && waiting.copying.isEmpty || seen == waiting.lastDue else {
                    seen = waiting.lastDue
                    return .waitAtMost(1_000_000_000)
                }
                isQuiet = waiting.blocks < step
                waiting.isCopying = true
                return .done(true)
            }
            guard goesOn else { return }
            do {
                // Under load, the write-ahead log could fill up during a compaction.
                try copy { try isQuiet ? lmdb.compactIfUseful() : lmdb.growAhead() }
            } catch let error as StorageError where error.code == .full {
                // Retries a second after the last commit. Until then, commits continue while the write-ahead log has
                // space.
                seen = nil
            } catch {
                return waiting.withLock { $0.failure = error }
            }
        }
    }

    /// Throws the error with which copying has stopped, so that a node without commits stops too.
    func check() throws {
        if let failure = waiting.withLock({ $0.failure }) { throw failure }
    }

    func stop() {
        waiting.withLock { $0.isStopping = true }
        waiting.signal()
    }

    /// Copies everything that waits, before it returns.
    func copyAll() throws {
        while true {
            let mustCopy = waiting.wait { waiting -> WaitStep<Bool> in
                if waiting.isCopying { return .wait }
                waiting.isCopying = !waiting.isEmpty
                return .done(waiting.isCopying)
            }
            guard mustCopy else { return }
            try copy()
        }
    }

    /// Copies everything that waits, and then writes `batches` to LMDB, without the write-ahead log.
    func commitDirectly(_ batches: [StorageBatch]) throws {
        try copyAll()
        let next = last + 1
        try lmdb.commit(batches, noting: note(through: next))
        let state = try lmdb.usable().log
        waiting.withLock { waiting in
            waiting.changes = PendingChanges(state)
            waiting.last = next
            waiting.lastCopying = next
            waiting.lastCopied = next
        }
    }

    /// Notes in LMDB that the write-ahead log is not in use any more. Everything must have been copied.
    func finish() throws {
        var note = note(through: last)
        note.isInUse = false
        try lmdb.commit([], noting: note)
    }

    private func note(through record: UInt64) -> WriteAheadLogMarker {
        var note = note
        note.record = record
        return note
    }

    /// Copies what has gathered. The caller has set `isCopying`.
    /// - Parameter upkeep: Runs afterwards, while no other thread writes to LMDB.
    private func copy(then upkeep: () throws -> Void = {}) throws {
        let (batches, last) = waiting.withLock { waiting in
            if waiting.copying.isEmpty {
                swap(&waiting.copying, &waiting.batches)
                waiting.lastCopying = waiting.last
                waiting.spaceCopying = waiting.space
                waiting.space = 0
                waiting.blocks = 0
            }
            return (waiting.copying, waiting.lastCopying)
        }
        do {
            try lmdb.commit(batches, noting: note(through: last), isPromised: true)
        } catch {
            let isFull = (error as? StorageError)?.code == .full
            let wasFull = waiting.withLock { waiting in
                defer { waiting.lacksSpace = isFull }
                waiting.isCopying = false
                return waiting.lacksSpace
            }
            waiting.signal()
            if isFull, !wasFull {
                lmdb.tracer.error(
                    .diskFull,
                    "acknowledged writes stay in the write-ahead log until disk space is available: \(error); free "
                        + "space on that disk, and do not remove \(lmdb.directory.writeAheadLog)",
                    fields: [.reason("\(error)")])
            }
            guard let error = error as? StorageError, !isFull, lmdb.isUsable else { throw error }
            // The commits were checked before they went to the write-ahead log, so this cannot be mended here.
            throw lmdb.fail(with: error)
        }
        let actions = waiting.withLock { waiting in
            waiting.copying = []
            waiting.lacksSpace = false
            waiting.spaceCopying = 0
            waiting.lastCopied = last
            waiting.changes.drop(through: last)
            let due = waiting.actions.prefix { $0.record <= last }
            waiting.actions.removeFirst(due.count)
            return due
        }
        for action in actions { action.run() }
        defer {
            waiting.withLock { $0.isCopying = false }
            waiting.signal()
        }
        try upkeep()
    }
}
