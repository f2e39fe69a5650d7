import RaftMembership

// A follower's side of InstallSnapshot (§7, rules S1, S2, S3, S4, S6).
extension RaftEngine {
    /// Whether this node receives or installs a snapshot that it needs. It gets no entries meanwhile.
    var isReceivingSnapshot: Bool {
        guard snapshots.installing == nil else { return true }
        guard let snapshot = snapshots.receiving?.snapshot else { return false }
        return snapshot.last.index > commitIndex || role != .leader && needsSnapshot(snapshot)
    }

    mutating func receive(_ request: InstallSnapshot, from sender: Member) {
        guard acknowledgeLeader(sender, term: request.term) else {
            if !hasFailed {
                answer(sender, attempt: 0, snapshot: request.snapshot.id, .wants(0))
            }
            return
        }
        let snapshot = request.snapshot
        // The body of a snapshot that can be sent has a header, so it is never empty.
        guard snapshot.cluster == hard.cluster, snapshot.last.term <= term, snapshot.size > 0 else {
            effects.append(
                .trace(.protocolViolation("the leader of term \(term) sent a snapshot that is impossible for its term"))
            )
            return
        }
        snapshots.attempt = request.attempt
        if let installing = snapshots.installing {
            // Only one snapshot is installed at a time. This one has arrived completely, and the installation may take
            // any time.
            if installing.snapshot.id == snapshot.id {
                answer(sender, attempt: request.attempt, snapshot: snapshot.id, .wants(snapshot.size))
            }
            return
        }
        if let corruption = log.corruption, snapshot.last.index < corruption.lostSnapshot {
            reportCorruption(to: sender, attempt: request.attempt)
            return
        }
        if !needsSnapshot(snapshot), isCovered(snapshot) {
            // Storage first checks that a snapshot of this size fits (rule C18).
            return mustHaltForSnapshot ? acceptChunk(request, from: sender) : skip(snapshot, from: sender)
        }
        guard !deferUntilStateIsSetAside(snapshot) else { return }
        acceptChunk(request, from: sender)
    }

    /// Acknowledges a snapshot whose entries this node already has, without receiving it.
    private mutating func skip(_ snapshot: Snapshot, from leader: Member) {
        if snapshots.receiving != nil {
            dropReceiving()
        }
        // Acknowledge only durable entries, and never fewer than were applied (rule S3).
        let durable = min(commitIndex, log.flushed)
        // After a start, the state machine may still be restoring this very snapshot (rule S2). A halted one may
        // never do so (rule C12).
        if durable >= snapshot.last.index, appliedIndex >= newestSnapshot || halt != nil {
            acknowledge(snapshot, through: durable, to: leader)
        }
    }

    /// Returns whether this node already has everything that the snapshot contains. Commits the entries that the
    /// snapshot covers if they match.
    private mutating func isCovered(_ snapshot: Snapshot) -> Bool {
        if snapshot.last.index <= commitIndex { return true }
        guard log.terms.term(at: snapshot.last.index) == snapshot.last.term else { return false }
        // A snapshot contains only committed entries, and equal positions mean equal logs (§5.3).
        following.verify(through: snapshot.last.index)
        commit(upTo: snapshot.last.index)
        return true
    }

    private mutating func acceptChunk(_ request: InstallSnapshot, from sender: Member) {
        let snapshot = request.snapshot
        guard let receiving = snapshots.receiving,
            receiving.snapshot.id == snapshot.id
        else {
            // Chunks of a body that was not offered are ignored (rule S1).
            guard request.bytes.isEmpty else { return }
            snapshots.receiving = SnapshotState.Receiving(snapshot: snapshot)
            effects.append(.receiveSnapshot(snapshot, offset: 0, []))
            return
        }
        guard let accepted = receiving.accepted else { return }
        if request.bytes.isEmpty || request.offset > accepted {
            // The leader offered the snapshot again, or a chunk was lost.
            answer(sender, attempt: request.attempt, snapshot: snapshot.id, .wants(receiving.written))
            return
        }
        guard request.offset == accepted, UInt64(request.bytes.count) <= snapshot.size - accepted else { return }
        snapshots.receiving?.accepted = accepted + UInt64(request.bytes.count)
        effects.append(.receiveSnapshot(receiving.snapshot, offset: accepted, request.bytes))
    }

    /// Records how much of the body storage has written, and installs the snapshot once the body is complete and
    /// verified.
    mutating func snapshotReceived(
        _ id: SnapshotID, written: UInt64, isWhole: Bool
    ) {
        guard let receiving = snapshots.receiving, receiving.snapshot.id == id else { return }
        if mustHaltForSnapshot, let leader, role == .follower, isCovered(receiving.snapshot) {
            effects.append(.haltForCorruption)
            return skip(receiving.snapshot, from: leader)
        }
        snapshots.receiving?.written = written
        // Storage restarted this body, so earlier offsets are void.
        if receiving.accepted == nil || written < receiving.written {
            snapshots.receiving?.accepted = written
        }
        if let leader, role == .follower {
            answer(leader, attempt: snapshots.attempt, snapshot: id, .wants(written))
        }
        guard isWhole else { return }
        snapshots.receiving = nil
        if role != .leader, needsSnapshot(receiving.snapshot), isCovered(receiving.snapshot) {
            return installWithinLog(receiving.snapshot)
        }
        // The missing entries may have arrived in another way, or this node may lead by now.
        guard role == .follower || role == .preCandidate, !isCovered(receiving.snapshot) else { return }
        install(receiving.snapshot)
    }

    /// Discards a snapshot that could not be received: the disk is full, or the body was corrupted in transit. The
    /// leader will offer it again.
    mutating func snapshotNotReceived(_ id: SnapshotID, _ reason: String) {
        guard snapshots.receiving?.snapshot.id == id else { return }
        snapshots.receiving = nil
        effects.append(.trace(.snapshotFailed(reason)))
    }

    /// Rejects a snapshot for which the disk is too small, before the leader sends any of it (rule S13).
    mutating func snapshotDoesNotFit(_ id: SnapshotID, missingBytes: UInt64) {
        guard snapshots.receiving?.snapshot.id == id else { return }
        snapshotNotReceived(id, "snapshot \(id) needs \((missingBytes >> 20) + 1) MiB more disk space: grow the volume")
        guard let leader, role == .follower else { return }
        answer(leader, attempt: snapshots.attempt, snapshot: id, .lacksSpace(missingBytes))
    }

    private mutating func dropReceiving() {
        snapshots.receiving = nil
        effects.append(.dropReceived)
    }

    /// Installs a snapshot: stores position, configuration and log in one transaction, and restores the state machine
    /// afterwards (rule S2). The log does not have the snapshot's last entry, so it is discarded, except for entries
    /// behind corrupt ones (rule D3).
    private mutating func install(_ snapshot: Snapshot) {
        let base = max(log.base.index, log.corruption?.base ?? .zero)
        let isWhole = replacesTail(by: snapshot.last)
        log.reset(to: snapshot)
        following.reset(to: snapshot.last.index)
        snapshots.newest = snapshot
        snapshots.isCorrupt = false
        snapshots.bytesAtLast = log.appendedBytes
        let wasRemoved = isRemoved
        commitIndex = snapshot.last.index
        let before = effective.id
        configurations.reset(to: snapshot, for: member)
        if before != effective.id {
            effects.append(.trace(.configurationAdopted(effective.id, membership)))
        }
        configurationChanged()
        if isRemoved, !wasRemoved {
            becameRemoved(by: committed.id)
        }
        let write = persist(
            truncateAfter: isWhole ? base : nil, snapshot: snapshot, purgeThrough: snapshot.last, replacesLog: true
        )
        snapshots.installing = SnapshotState.Installing(snapshot: snapshot, write: write)
        snapshots.recordingWrite = write
        effects.append(.trace(.snapshotInstalling(snapshot.id)))
    }

    /// Installs a snapshot whose last entry the log has, for a state machine that cannot apply the log (rules C17,
    /// C18). The entries after it stay, because this node may have acknowledged them.
    private mutating func installWithinLog(_ snapshot: Snapshot) {
        // Its last entries are not durable here yet. The leader offers it again.
        guard snapshot.last.index <= applySubmitted else { return }
        // Purging through a position that the log does not have would remove all of it (L2).
        guard log.terms.term(at: snapshot.last.index) == snapshot.last.term else {
            return ignoreMessage(
                because: "the leader of term \(term) sent snapshot \(snapshot.last), which contradicts this log")
        }
        snapshots.newest = snapshot
        snapshots.isCorrupt = false
        snapshots.bytesAtLast = log.appendedBytes
        // The node sends no snapshot until a comparison has ended its quarantine. That comparison may need a quorum
        // with a voter that lacks these entries (H4).
        let position = entriesRetainedInQuarantine == 0 ? snapshot.last : nil
        if let position {
            log.purge(through: position)
        }
        let write = persist(snapshot: snapshot, purgeThrough: position)
        snapshots.installing = SnapshotState.Installing(snapshot: snapshot, write: write)
        snapshots.recordingWrite = write
        effects.append(.trace(.snapshotInstalling(snapshot.id)))
    }

    /// Restores the state machine, now that the transaction is durable.
    mutating func installationBecameDurable(_ write: WriteID) {
        guard let installing = snapshots.installing, installing.write == write else { return }
        snapshots.installing?.isRestoring = true
        applySubmitted = max(applySubmitted, installing.snapshot.last.index)
        effects.append(.restore(installing.snapshot))
        releaseReads()
    }

    /// Acknowledges the snapshot as installed, now that the state machine has its state (rule S2).
    ///
    /// It also deletes a partial snapshot that the log has overtaken, as happens when a new leader has the entries.
    mutating func stateMachineReached(_ index: LogIndex) {
        if snapshots.hasIncoming {
            completeIncomingSnapshot(after: index)
        }
    }

    @inline(never)
    private mutating func completeIncomingSnapshot(after index: LogIndex) {
        if let end = snapshots.receiving?.snapshot.last.index, index >= end, requestedSnapshot == nil {
            dropReceiving()
        }
        guard let installing = snapshots.installing, installing.isRestoring,
            index >= installing.snapshot.last.index
        else { return }
        snapshots.installing = nil
        effects.append(.trace(.snapshotInstalled(installing.snapshot.id)))
        resumeSnapshotCalls()
        removeBody()
        guard let leader, role == .follower else { return }
        acknowledge(installing.snapshot, through: installing.snapshot.last.index, to: leader)
    }

    /// Tells the leader that a snapshot is installed. If the current term is not durable yet, nothing is sent, and the
    /// leader retries (rule V14).
    private mutating func acknowledge(_ snapshot: Snapshot, through index: LogIndex, to leader: Member) {
        guard !isTermPending else { return }
        answer(leader, attempt: snapshots.attempt, snapshot: snapshot.id, .installed(index))
    }

    private mutating func answer(
        _ leader: Member, attempt: UInt32, snapshot id: SnapshotID, _ outcome: InstallSnapshotReply.Outcome
    ) {
        send(
            .installSnapshotReply(
                InstallSnapshotReply(term: term, attempt: attempt, snapshot: id, outcome: outcome)), to: leader)
    }
}
