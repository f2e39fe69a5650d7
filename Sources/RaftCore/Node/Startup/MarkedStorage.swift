package import RaftMembership
package import RaftTracing
import Synchronization

/// A storage wrapper that maintains the `NodeMark`, which reveals at the next startup whether the data was lost or
/// rolled back (rule M10).
///
/// The mark must never be ahead of the data. Identity, start counter, term and vote are in it before `commit` returns,
/// so that no peer learns of a vote that the mark does not know. The last durable entry in it may be a second old.
/// Before a commit truncates the log, that entry is lowered, durably.
///
/// `refresh` may run concurrently with all other calls. A commit waits for it only if the commit has to write the mark
/// too. An ordinary commit therefore costs only a comparison.
package final class MarkedStorage: CompleteStorage {
    private struct State {
        /// The mark in the store. While a new one is being written, this is still the old one.
        var mark: NodeMark?
        /// The durable hard state of the data.
        var hardState: HardState?
        /// The last durable entry of the data.
        var last = LogID.zero
        /// The last durable entry that is not known to be a pulse.
        var lastChange = LogIndex.zero
        /// Whether the mark belongs to an earlier incarnation and must stay: the current one is not in any
        /// configuration yet.
        var isSuspended = false
        /// The error that every call throws after a mark could not be written (rule D2).
        var failure: (any Error)?
        var isClosed = false
    }

    private let inner: any LogStorage
    private let store: any MarkStore
    private let node: NodeID
    private let tracer: RaftTracer
    private let state = Mutex(State())
    /// Changed only while `state` is locked.
    private let stale = Atomic(false)
    /// Locked while the mark is written, and always before `state`.
    private let writing = Mutex(())

    /// Creates a storage that keeps a mark for `inner`.
    package init(_ inner: any LogStorage, mark store: any MarkStore, node: NodeID, tracer: RaftTracer = .silent) {
        self.inner = inner
        self.store = store
        self.node = node
        self.tracer = tracer
    }

    package var commitsInstantly: Bool { inner.commitsInstantly }
    package var snapshots: (any SnapshotStore)? { inner.snapshots }
    package var place: StorageLocation? { inner.place }
    package func openCrashCounter() -> CrashCounter? { inner.openCrashCounter() }
    package func makePeerFile() -> (any PeerFile)? { inner.makePeerFile() }
    package func whenCopied(_ action: @escaping @Sendable () -> Void) { inner.whenCopied(action) }

    /// The location of the mark, for messages.
    var markLocation: String { store.location }

    /// Whether the data has something that the mark lacks. Any thread may ask.
    var isStale: Bool { stale.load(ordering: .relaxed) }

    /// Recovers the data and compares it with the mark. If data is missing, the result has an `Amnesia`, and the mark
    /// does not change until `adopt`.
    /// - Throws: `StorageError`, with code `foreign` also for a mark of another node.
    package func recover() throws -> RecoveredLog {
        var recovered = try inner.recover()
        let mark = try readMark()
        let rejection = mark?.rejection(of: recovered, of: node, location: store.location, data: inner.place?.path)
        if let mark, let error = rejection {
            guard error.code == .amnesiac else { throw error }
            recovered.amnesia = Amnesia(mark: mark, error: error)
        }
        if mark == nil, let hardState = recovered.hardState {
            tracer.warning(
                .markMissing,
                "the data of incarnation \(hardState.member.incarnation) has no mark \(store.location), so this node "
                    + "cannot check that the data is complete; it writes a new mark",
                fields: [.path(store.location)])
        }
        // A mark without a cluster protects no old data. It lags if the node crashed as it raised its incarnation.
        let isLaterIncarnation = mark.map {
            $0.cluster != nil && $0.member.incarnation < recovered.hardState?.member.incarnation ?? .unknown
        }
        let isSuspended = isLaterIncarnation ?? false || recovered.amnesia != nil
        if isSuspended {
            recovered.rejoinAdvice = NodeMark.rejoinAdvice(data: inner.place?.path, mark: store.location)
        }
        state.withLock { state in
            state.mark = mark
            state.isSuspended = isSuspended
            state.hardState = recovered.hardState
            state.last = recovered.corruption?.last ?? recovered.terms.last
            state.lastChange = state.last.index
        }
        return recovered
    }

    /// Returns the mark. A corrupt one counts as none: it proves nothing, and the peers still remember this node.
    private func readMark() throws -> NodeMark? {
        do {
            return try store.read()
        } catch let error as StorageError where error.code == .corrupt {
            tracer.warning(.markMissing, error.message, fields: [.path(store.location), .reason(error.message)])
            return nil
        }
    }

    /// Stops updating the mark, because the data now belongs to a later incarnation. An operator who restores the old
    /// data can then continue with it.
    package func suspend() { state.withLock { $0.isSuspended = true } }

    /// Starts updating the mark again, with the next commit, because a configuration now contains the present
    /// incarnation.
    package func adopt() { state.withLock { $0.isSuspended = false } }

    package func commit(_ batches: [StorageBatch]) throws {
        try lower(beforeCutsIn: batches)
        try inner.commit(batches)
        try follow(batches)
    }

    package func hasSpace(forEntries bytes: Int) throws -> Bool { try inner.hasSpace(forEntries: bytes) }

    /// Removes entries from the mark that a truncation is about to remove from the log.
    private func lower(beforeCutsIn batches: [StorageBatch]) throws {
        var lowest: LogIndex?
        var isRepaired = false
        for batch in batches {
            guard let cut = batch.truncateAfter else { continue }
            lowest = min(cut, lowest ?? cut)
            // The entry may be different after the repair.
            isRepaired = isRepaired || !batch.repairs.isEmpty
        }
        guard let cut = lowest else {
            if let failure = state.withLock({ $0.failure }) { throw failure }
            return
        }
        // This waits for a refresh that has begun, because it may be writing an entry that is about to be removed.
        try write { state in
            guard !state.isSuspended, var mark = state.mark else { return nil }
            let isAhead = mark.last.index > cut
            guard isAhead || state.last.index > cut else { return nil }
            // A later refresh must not name it either: if the commit fails, it is unknown which part of it is on disk.
            state.last = isRepaired ? .zero : position(at: cut)
            guard isAhead else { return nil }
            mark.last = state.last
            return mark
        }
    }

    /// Returns the position of the durable entry at `index`, or the position before all entries, which is always valid.
    private func position(at index: LogIndex) -> LogID {
        guard index > .zero, let entry = try? inner.entries(in: index..<index.next, maxBytes: 1),
            !entry.isEmpty
        else { return .zero }
        return entry.id(at: 0)
    }

    private func follow(_ batches: [StorageBatch]) throws {
        let mustRefresh = state.withLock { state in
            for batch in batches {
                if !batch.entries.isEmpty {
                    state.last = batch.entries.id(at: batch.entries.count - 1)
                    if !batch.entries.hasOnlyPulses {
                        state.lastChange = state.last.index
                    }
                } else if batch.truncateAfter != nil, !batch.repairs.isEmpty {
                    state.last = batch.repairs.id(at: batch.repairs.count - 1)
                    state.lastChange = state.last.index
                } else if let cut = batch.truncateAfter, cut < state.last.index {
                    state.last = position(at: cut)
                }
                if let base = batch.purgeThrough, base.index > state.last.index {
                    state.last = base
                    state.lastChange = base.index
                }
                if let hardState = batch.hardState { state.hardState = hardState }
            }
            guard let hardState = state.hardState, !state.isSuspended else { return false }
            var mark = NodeMark(hardState, last: state.last)
            stale.store(mark != state.mark, ordering: .relaxed)
            mark.last = state.mark?.last ?? .zero
            return mark != state.mark
        }
        if mustRefresh { try refresh() }
    }

    /// Updates the mark if it is outdated. Blocks for as long as the disk does. Any thread may call this, also during
    /// other calls.
    package func refresh() throws {
        try write { state in
            guard isStale, !state.isClosed, !state.isSuspended, let hardState = state.hardState else {
                return nil
            }
            stale.store(false, ordering: .relaxed)
            return NodeMark(hardState, last: state.last)
        }
    }

    /// Writes the mark that `next` returns, if it is not nil, after a write that is in progress.
    private func write(_ next: (inout State) -> NodeMark?) throws {
        try writing.withLock { _ in
            let mark = try state.withLock { state in
                if let failure = state.failure { throw failure }
                return next(&state)
            }
            guard let mark else { return }
            do {
                // A pulse is not worth a second sync. The kernel writes the mark back within its usual delay (H5).
                try addsOnlyPulses(mark) ? store.writeWithoutSync(mark) : store.write(mark)
            } catch let error as StorageError where error.code == .full && mayLag(behind: mark) {
                // Some file systems need space also where they overwrite. Either mark may be on disk now. The later one
                // counts, so that a truncation lowers it.
            } catch {
                // A vote that the mark lacks must not be sent, so here a full disk is a final error.
                let full = (error as? StorageError).flatMap { $0.code == .full ? StorageError(.io, $0.message) : nil }
                let failure: any Error = full ?? error
                state.withLock { $0.failure = failure }
                throw failure
            }
            state.withLock { $0.mark = mark }
        }
    }

    /// Returns whether the stored mark stays valid without `next`, which only names a later entry.
    private func mayLag(behind next: NodeMark) -> Bool {
        guard var mark = state.withLock({ $0.mark }), mark.last.index < next.last.index else { return false }
        mark.last = next.last
        return mark == next
    }

    /// Returns whether the stored mark lacks nothing of `next` but pulses.
    private func addsOnlyPulses(_ next: NodeMark) -> Bool {
        mayLag(behind: next) && state.withLock { $0.lastChange <= $0.mark?.last.index ?? .zero }
    }

    package func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try inner.entries(in: range, maxBytes: maxBytes)
    }

    package func close() {
        // Adds the entries of the last second, after a refresh that is in progress. If this fails, the older mark is
        // still valid.
        try? refresh()
        state.withLock { $0.isClosed = true }
        inner.close()
    }
}
