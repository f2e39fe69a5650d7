import RaftBackups
import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing

/// Acts on the digests in the members' reports: runs a leader's `AuditPolicy`, and sets a wrong state aside (rule H4).
struct StateAuditor {
    private let refusals: RefusalHistory
    private let perform: @Sendable (AuditPolicy.Action, _ previous: StateAudit) -> Void
    private let prepareRepair: @Sendable (_ foundAt: LogIndex) -> Void
    private var policy = AuditPolicy()
    /// The last entry at which this node had the digest of the majority.
    private var lastConfirmed = LogIndex.zero
    /// The entry of the last verdict for which this process has set its state aside.
    private var lastSetAside: LogIndex?

    init(_ raft: Raft<some StateMachine>) {
        refusals = raft.refusals
        perform = { action, previous in
            switch action {
            case .record(let audit): raft.proposeAudit(audit, replacing: previous)
            case .compare: raft.beginComparison()
            }
        }
        prepareRepair = { index in Task { await raft.prepareRepair(ofStateAt: index) } }
    }

    /// Acts on a survey, and returns whether a new comparison has confirmed the state of this node.
    mutating func review(_ view: ClusterView, now: Duration, timeOfDay: UInt64) -> Bool {
        let status = view.own.status
        let audit = status.membership.audit
        let own = view.own.evidence
        let others = view.others.map(\.evidence)
        if let action = policy.decide(own, others: others, now: now, timeOfDay: timeOfDay) {
            perform(action, audit)
        }
        if status.isQuarantined, let verdict = audit[status.node], verdict.foundAt != lastSetAside {
            lastSetAside = verdict.foundAt
            prepareRepair(verdict.foundAt)
        }
        let confirmed = view.own.digests.map(\.index).last {
            $0 > lastConfirmed && AuditPolicy.isConfirmed(own, at: $0, others: others)
        }
        guard let confirmed else { return false }
        lastConfirmed = confirmed
        refusals.confirm(through: confirmed)
        return true
    }
}

extension MemberReport {
    fileprivate var evidence: AuditPolicy.Evidence {
        AuditPolicy.Evidence(status, digests: digests, executable: programChecksum)
    }
}

extension Raft {
    // MARK: A wrong state

    /// Sets the state aside if that is possible, and then allows its repair.
    fileprivate func prepareRepair(ofStateAt index: LogIndex) async {
        defer { allowRepair(ofStateAt: index) }
        // A state cannot be read just after a start, or while four backups are open.
        for attemptsLeft in (0..<5).reversed() {
            do {
                return try await setStateAside(foundAt: index)
            } catch is RaftError where attemptsLeft > 0 {
                try? await Task.sleep(for: .seconds(1))
            } catch {
                return tracer.warning(
                    .snapshotFailed, "the diverged state of this node was not kept for diagnosis: \(error)",
                    fields: [.reason("\(error)")])
            }
        }
    }

    /// Writes the state to a backup file in the data directory, unless it is there or has been replaced already.
    private func setStateAside(foundAt index: LogIndex) async throws {
        let name = "diverged-\(index).backup"
        guard let directory = dataDirectory, await status().copiedAt ?? .zero < index,
            try !File.names(in: directory).contains(name)
        else { return }
        let backup = try await openBackup()
        // The repair needs space too: for the leader's snapshot, and for the state that is built from it.
        guard let space = File.diskSpace(at: directory),
            space.available - 2 * space.reserve(atMost: options.diskReserve) >= 3 * backup.fileSize
        else { throw StorageError(.full, "\(directory) has too little free space") }
        let file = try BackupFileWriter(to: "\(directory)/\(name)")
        do {
            _ = try await backup.write(to: file, taken: WallClock.nanoseconds() / 1_000_000) { _, _ in }
        } catch {
            file.discard()
            throw error
        }
    }

    // MARK: Decisions of an operator

    /// Takes the next step towards keeping the state of a node, on the leader.
    /// - Returns: Whether the state is kept. If not, that node leads now, and must be asked.
    func keepState(of node: NodeID) async throws(RaftError) -> Bool {
        let first = await status()
        guard first.role == .leader else { throw first.notLeaderError }
        guard first.membership.kind(of: node) == .voter else {
            throw RaftError(.changeRejected, "node \(node) must lead to repair the others: name a voter with a state")
        }
        let isWorking = first.peers.contains { $0.id == node && ["replicate", "lagging"].contains($0.state) }
        guard node == first.node ? first.halt == nil : isWorking else {
            throw RaftError(.changeRejected, "node \(node) is offline, halted or far behind: see raftctl status")
        }
        try await changeAudit(in: first.term) { audit, status in audit.overrule(node, at: status.lastIndex.next) }
        guard node == first.node else {
            try await transferLeadership(to: node)
            return false
        }
        // The chosen state must be durable before any other is replaced, because a replay may not lead to it again.
        try await compact()
        let time = WallClock.nanoseconds() / 1_000_000
        try await changeAudit(in: first.term) { audit, status in
            // A comparison may have found a majority against this node meanwhile.
            audit.overrule(node, at: status.lastIndex.next)
            audit.keep(node, of: status.membership, at: status.lastIndex.next, time: time)
        }
        return true
    }

    /// Removes the warnings about repaired states, on the leader.
    func clearDivergence() async throws(RaftError) {
        try await changeAudit(in: status().term) { audit, status in audit.clear(in: status.membership) }
    }

    /// Changes the audit while this node leads in `term`, and returns when that is committed.
    private func changeAudit(in term: Term, _ change: (inout StateAudit, RaftStatus) -> Void) async throws(RaftError) {
        var proposed: (audit: StateAudit, isAppended: Bool)?
        for _ in 0..<500 {
            let status = await status()
            let current = status.membership.audit
            guard status.role == .leader, status.term == term else {
                guard proposed == nil else { break }
                throw status.notLeaderError
            }
            if proposed?.isAppended == true || proposed?.audit == current {
                if status.isMembershipCommitted { return }
                proposed?.isAppended = true
            } else {
                var audit = current
                change(&audit, status)
                proposed = (audit, false)
                proposeAudit(audit, replacing: current)
            }
            guard (try? await Task.sleep(for: .milliseconds(20))) != nil else { break }
        }
        throw RaftError(.unknown, "the decision is not known to be committed: see raftctl status, and retry")
    }
}
