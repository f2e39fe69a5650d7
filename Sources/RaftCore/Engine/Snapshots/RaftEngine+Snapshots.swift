import RaftMembership

// Taking snapshots and compacting the log, which every node does for itself (§7, rules S1, S5, S7, S9, S10).
extension RaftEngine {
    /// Orders a snapshot of everything that was ordered to be applied so far. If no snapshot can be taken now, the
    /// request is dropped, and the next one is not delayed by it (rule S9).
    /// - Returns: whether it was ordered.
    @discardableResult
    mutating func takeSnapshot() -> Bool {
        // The write that records a snapshot removes all other bodies of its position.
        if snapshots.isStored, applySubmitted == newestSnapshot, snapshots.recordingWrite != nil { return false }
        guard snapshots.taking == nil, !snapshots.isImpossible,
            isBetterSnapshot(at: applySubmitted, isInState: snapshots.isStored), var snapshot = appliedPosition
        else { return false }
        snapshot.isInState = snapshots.isStored
        snapshot.copiedAt = copiedAt
        orderSnapshot(snapshot, bytes: log.appendedBytes)
        return true
    }

    /// The description of a snapshot of everything that was ordered to be applied; nil if none can be taken now.
    var appliedPosition: Snapshot? {
        guard snapshots.installing == nil, !hasFailed, halt == nil, applySubmitted >= snapshots.lost,
            let cluster = hard.cluster, let term = log.terms.term(at: applySubmitted),
            // The configuration at that position, unless a later committed one has already replaced it.
            let logged = configurations.all.last(where: { $0.id.index <= applySubmitted }), !logged.membership.isEmpty
        else { return nil }
        return Snapshot(last: LogID(term: term, index: applySubmitted), cluster: cluster, configuration: logged)
    }

    /// Orders this snapshot.
    /// - Parameter bytes: The value of `EngineLog.appendedBytes` at its position.
    mutating func orderSnapshot(_ snapshot: Snapshot, bytes: UInt64) {
        snapshots.lastOrder += 1
        snapshots.taking = SnapshotState.Taking(order: snapshots.lastOrder, last: snapshot.last, bytes: bytes)
        effects.append(.takeSnapshot(snapshots.lastOrder, snapshot))
    }

    /// The last index that the newest snapshot covers.
    var newestSnapshot: LogIndex { snapshots.newest?.last.index ?? .zero }

    /// The newest snapshot, if it covers everything that is applied. A call for a snapshot then takes no other.
    var currentSnapshot: Snapshot? {
        let isOutdated = applySubmitted > newestSnapshot || applySubmitted == newestSnapshot && snapshots.isCorrupt
        return isOutdated || snapshots.installing != nil ? nil : snapshots.newest
    }

    /// Returns whether a snapshot that ends at `index` would replace the newest one.
    private func isBetterSnapshot(at index: LogIndex, isInState: Bool) -> Bool {
        guard index == newestSnapshot else { return index > newestSnapshot }
        return snapshots.isCorrupt || snapshots.newest?.isInState == !isInState
    }

    /// Returns the index up to `target` at which the next snapshot by number of entries is due; nil if none is.
    /// Snapshots are taken at multiples of the setting, so that all nodes take them at the same positions, and a new
    /// leader can continue a transfer that another began (rule S6).
    func snapshotDue(through target: LogIndex) -> LogIndex? {
        let step = UInt64(options.snapshotEntries)
        guard step > 0, snapshots.taking == nil, !snapshots.isImpossible, isLogLargeEnough else { return nil }
        let due = LogIndex(target.rawValue / step * step)
        return due > max(applySubmitted, newestSnapshot) && due >= snapshots.lost ? due : nil
    }

    /// The size of the newest snapshot, limited so that its multiples cannot overflow.
    private var stateBytes: UInt64 { min(snapshots.newest?.size ?? 0, 1 << 56) }

    /// Whether writing the state costs enough to slow down writes.
    private var isStateLarge: Bool { stateBytes >= 4 << 20 }

    /// Whether enough was appended since the last snapshot to write the state again (D§5.1.2).
    ///
    /// The snapshot of a large state is deferred until the log has the same size, so snapshots write no more than the
    /// log does. It is deferred until four times that size as long as that is well below `snapshotBytes`.
    private var isLogLargeEnough: Bool {
        let preferred = min(4 * stateBytes, UInt64(options.snapshotBytes) / 4 * 3)
        return log.appendedBytes - snapshots.bytesAtLast >= (isStateLarge ? max(stateBytes, preferred) : stateBytes / 2)
    }

    /// The share of a small disk that the entries between two snapshots may fill (rule D14). Older entries may fill as
    /// much. The rest is for entries that come while a snapshot is written, and for pages that are not filled.
    var logShare: UInt64 { (condition.logCapacity ?? .max) / 8 }

    /// Takes a snapshot if enough bytes were appended since the last one.
    mutating func takeSnapshotIfLogIsLarge() {
        let appended = log.appendedBytes - snapshots.bytesAtLast
        guard options.snapshotBytes > 0, appended >= min(UInt64(options.snapshotBytes), logShare) else { return }
        // Later than `isLogLargeEnough`, so that the next multiple of `snapshotEntries` usually comes first (rule S6).
        let least = isStateLarge ? stateBytes + stateBytes / 4 : stateBytes / 2
        // A disk may have no space for a log of the size of a large state.
        guard appended >= min(least, 2 * logShare) else { return }
        takeSnapshot()
    }

    /// Purges the entries that the newest snapshot covers, and takes another snapshot for the rest, because the disk is
    /// full or low on space (rules D14, D15).
    /// - Parameter most: The greatest number of entries that are retained for peers which are catching up.
    mutating func compactLog(keepingAtMost most: Int) {
        if snapshots.installing == nil, !snapshots.isCorrupt, let newest = snapshots.newest,
            let position = purgePosition(within: newest, retaining: 0, atMost: most)
        {
            log.purge(through: position)
            persist(purgeThrough: position)
        }
        takeSnapshot()
    }

    mutating func snapshotDeadlineReached() {
        times.snapshot =
            options.snapshotInterval > 0 ? now + options.snapshotInterval : .distantFuture
        if snapshots.isCorrupt {
            replaceCorruptSnapshot(snapshots.taking == nil ? "no other snapshot could be taken yet" : nil)
        } else if hasSnapshotFile {
            removeBody()
        } else if options.snapshotInterval > 0, !log.hasOnlyPulses(after: newestSnapshot, through: applySubmitted) {
            // After pulses alone, the same state would be written again and again (H5).
            takeSnapshot()
        }
    }

    mutating func requestSnapshot(_ id: CallID, compacts: Bool, notAfter: LogIndex?) {
        var call = SnapshotState.Call(id: id, through: applySubmitted, compacts: compacts, notAfter: notAfter)
        if let newest = currentSnapshot {
            var write = snapshots.recordingWrite
            if compacts, let position = purgePosition(within: newest, retaining: 0, notAfter: notAfter) {
                log.purge(through: position)
                write = persist(purgeThrough: position)
            }
            let outcome = CallOutcome.snapshotTaken(newest, purged: log.base.index)
            guard let write else { return effects.append(.callEnded(id, outcome)) }
            call.wait(for: write, thenReporting: outcome)
            snapshots.calls.append(call)
            return
        }
        if let obstacle = obstacleToSnapshot {
            return effects.append(.callEnded(id, .failed(obstacle)))
        }
        snapshots.calls.append(call)
        // A snapshot that is already being taken may cover less than the caller wants. The next one then follows it.
        takeSnapshot()
    }

    /// The reason why a call for a snapshot fails at once; nil if there is none.
    private var obstacleToSnapshot: String? {
        if applySubmitted == .zero || membership.isEmpty { return "there is nothing to take a snapshot of yet" }
        if snapshots.isImpossible { return "the state machine or the storage does not support snapshots" }
        return halt.map(Self.noSnapshot)
    }

    mutating func snapshotTaken(_ order: UInt64, _ result: SnapshotResult) {
        guard let taking = snapshots.taking, taking.order == order else { return }
        snapshots.taking = nil
        switch result {
        case .taken(let snapshot):
            guard snapshot.last == taking.last else { return }
            // A newer snapshot from the leader may have been installed meanwhile.
            if isBetterSnapshot(at: snapshot.last.index, isInState: snapshot.isInState) {
                adopt(snapshot, bytes: taking.bytes)
            }
        case .failed(let reason), .impossible(let reason):
            if case .impossible = result {
                snapshots.isImpossible = true
            } else if taking.last.index >= newestSnapshot {
                snapshots.failure = reason
            }
            // Without space for it, a large snapshot must not be retried for each entry.
            snapshots.bytesAtLast = max(snapshots.bytesAtLast, taking.bytes)
            effects.append(.trace(.snapshotFailed(reason)))
            failSnapshotCalls(reason)
        }
        resumeSnapshotCalls()
    }

    /// Makes a snapshot with a durable body the newest one, and purges the log behind it in the same transaction (rule
    /// L7).
    private mutating func adopt(_ snapshot: Snapshot, bytes: UInt64) {
        // The number of older entries that fit into their share, judged by the size of those since the last snapshot.
        let size = (bytes - min(bytes, snapshots.bytesAtLast)) / UInt64(max(1, snapshot.last.index - newestSnapshot))
        var most = Int(clamping: logShare / (size + 1))
        if logSpace.isFull {
            most = min(most, options.logRetained)
        }
        if snapshots.isCorrupt {
            // The new body may have the same identity, but a transfer still reads the old file.
            let corrupt = snapshots.newest?.id
            leadership.transfers.removeAll { $0.snapshot.id == corrupt }
            snapshots.isCorrupt = false
        }
        let awaited = retainForOfflineMembers(before: snapshot, bytes: bytes)
        snapshots.newest = snapshot
        snapshots.bytesAtLast = bytes
        let served = snapshots.calls.indices.filter { snapshots.calls[$0].isServed(by: snapshot) }
        let compacts = logSpace.isFull || served.contains { snapshots.calls[$0].compacts }
        let limit = logSpace.isFull ? nil : served.compactMap { snapshots.calls[$0].notAfter }.min()
        let position = purgePosition(
            within: snapshot, retaining: compacts ? 0 : options.logRetained, atMost: most,
            notAfter: compacts ? limit : awaited)
        if let position {
            log.purge(through: position)
        }
        let write = persist(snapshot: snapshot, purgeThrough: position)
        snapshots.recordingWrite = write
        for call in served {
            snapshots.calls[call].wait(for: write, thenReporting: .snapshotTaken(snapshot, purged: log.base.index))
        }
        effects.append(.trace(.snapshotTaken(snapshot.id, purged: log.base.index)))
        scheduleEarlySpaceProbe()
    }

    /// Returns the position up to which the log can be purged; nil if nothing can. Some entries before the snapshot are
    /// retained. A leader also retains the entries that active peers still need, within limits (rules S5, S13).
    /// - Parameters:
    ///   - tail: The number of entries before the snapshot to keep in any case.
    ///   - most: The greatest number of entries before the snapshot to keep.
    ///   - awaited: The index after which the log is retained for offline members or an archiver, whatever `most` is.
    private func purgePosition(
        within snapshot: Snapshot, retaining tail: Int, atMost most: Int = .max, notAfter awaited: LogIndex? = nil
    ) -> LogID? {
        guard let least = entriesRetainedInQuarantine else { return nil }
        let end = snapshot.last.index
        var index = LogIndex(end.rawValue - min(end.rawValue, UInt64(min(max(tail, least), most))))
        for slot in progress.indices where peers[slot].member != member && peers[slot].departure == nil {
            let needed = position(of: slot)
            let isNear = retainsLog(for: slot) && end - needed <= min(options.logPinned, most)
            if isNear || pinsLog(slot) {
                index = min(index, needed)
            }
        }
        if let awaited {
            index = min(index, awaited)
        }
        guard index > log.base.index, let term = log.terms.term(at: index) else { return nil }
        return LogID(term: term, index: index)
    }

    /// Returns whether the log is retained for a peer. With an on-disk state that lasts through a restart of the peer,
    /// because the log is purged often and a transfer is expensive, unless this node is low on disk space.
    private func retainsLog(for slot: Int) -> Bool {
        let timeouts: UInt64 = snapshots.isStored && !isLowOnSpace ? Self.restartTimeouts : 1
        return peers[slot].times.wasHeard(within: timeouts * options.electionTimeout.upperBound, at: now)
    }

    /// Returns the last entry that a peer has, or gets with the snapshot that it is receiving; zero if none is known.
    func position(of slot: Int) -> LogIndex {
        let sent = transfers.first { $0.member == peers[slot].member }?.snapshot.last.index
        return max(sent ?? .zero, peers[slot].matchIndex)
    }

    // MARK: Calls

    /// Continues with the waiting calls when no snapshot is being taken or installed. A call completes if the newest
    /// snapshot covers it, for example one from the leader; for the others a new snapshot is taken (rule W1).
    mutating func resumeSnapshotCalls() {
        guard !snapshots.calls.isEmpty, snapshots.taking == nil, snapshots.installing == nil else { return }
        if let newest = snapshots.newest, !snapshots.isCorrupt {
            completeSnapshotCalls(.snapshotTaken(newest, purged: log.base.index)) { $0.isServed(by: newest) }
        }
        if snapshots.calls.contains(where: { $0.write == nil }) {
            takeSnapshot()
        }
    }

    /// Completes the calls that wait for this write, which records a snapshot or purges the log.
    mutating func completeSnapshotCalls(of write: WriteID) {
        if snapshots.recordingWrite == write {
            snapshots.recordingWrite = nil
        }
        guard !snapshots.calls.isEmpty, let outcome = snapshots.calls.last(where: { $0.write == write })?.outcome
        else { return }
        completeSnapshotCalls(outcome) { $0.write == write }
    }

    mutating func failSnapshotCalls(_ reason: String) { completeSnapshotCalls(.failed(reason)) { $0.write == nil } }

    private mutating func completeSnapshotCalls(_ outcome: CallOutcome, where isEnded: (SnapshotState.Call) -> Bool) {
        for call in snapshots.calls where isEnded(call) {
            effects.append(.callEnded(call.id, outcome))
        }
        snapshots.calls.removeAll(where: isEnded)
    }

    // MARK: A corrupt snapshot

    /// Stops sending a snapshot whose body is missing or corrupt, whichever reader has found that (rule D3). The
    /// state machine still has its state, so a new snapshot replaces the newest one. It is offered to peers after the
    /// backoff.
    mutating func snapshotCorrupt(_ id: SnapshotID, _ reason: String) {
        let isSent = transfers.contains { $0.snapshot.id == id }
        leadership.transfers.removeAll { $0.snapshot.id == id }
        if snapshots.newest?.id != id {
            if isSent {
                effects.append(.trace(.snapshotFailed(reason)))
            }
        } else if !snapshots.isCorrupt {
            snapshots.isCorrupt = true
            replaceCorruptSnapshot(reason)
        }
    }

    /// Orders a snapshot in place of the corrupt one, and sets the time for the next attempt.
    /// - Parameter reason: The reason for a warning; nil for none.
    private mutating func replaceCorruptSnapshot(_ reason: String?) {
        if let reason {
            let warning =
                "the snapshot at entry \(newestSnapshot) cannot be read: \(reason); this node writes a new one from "
                + "its state machine: check the disk, and do not stop the node until that is done"
            effects.append(.trace(.snapshotFailed(warning)))
        }
        times.snapshot = min(times.snapshot, now + 32 * options.electionTimeout.upperBound)
        takeSnapshot()
    }
}
