import RaftBackups
import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing

/// Acts on the digests in the members' reports: runs the `AuditPolicy`, and sets a wrong state aside (rule H4).
struct StateAuditor {
    private let machineName: String
    private let refusals: RefusalHistory
    private let perform: @Sendable (AuditPolicy.Action, _ previous: StateAudit) -> Void
    private let setUrgent: @Sendable (Bool) -> Void
    private let prepareRepair: @Sendable (_ foundAt: LogIndex) async -> Void
    private var policy: AuditPolicy
    /// The last entry at which this node had the digest of the majority.
    private var lastConfirmed = LogIndex.zero
    /// The entry of the last finding for which this process sets its state aside, and the task that does it.
    private var lastSetAside: (index: LogIndex, task: Task<Void, Never>)?
    private var hasIrreproducibleMismatch = false

    init(_ raft: Raft<some StateMachine>) {
        machineName = raft.release.name
        refusals = raft.refusals
        policy = AuditPolicy(scrubInterval: raft.options.scrubInterval)
        perform = { raft.perform($0, under: $1) }
        setUrgent = { raft.setComparisonsUrgent($0) }
        prepareRepair = { await raft.prepareRepair(ofStateAt: $0) }
    }

    /// The warning that digests differ without proving anything; nil if they do not (rule C16).
    var problem: RaftProblem? {
        guard hasIrreproducibleMismatch else { return nil }
        return RaftProblem(
            "the states cannot be compared: the digests of the state machine \(machineName) differ, but are not "
                + "reproducible",
            advice: "sort the sets and dictionaries that its `encode(to:)` or its `SnapshotView` writes, and declare "
                + "`hasReproducibleDigest` in such a view")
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
        hasIrreproducibleMismatch = AuditPolicy.hasIrreproducibleMismatch(own, others: others)
        // A rollout waits for the digests of all members.
        setUrgent(view.reports.contains { $0.status.probationFrom != nil && !$0.status.isQuarantined })
        // Without a majority any state may be the only right one, and a member that falls behind may lose its own.
        let doubted = audit.isUndecided ? audit.decidedAt : nil
        if let index = status.isQuarantined ? audit[status.node]?.foundAt : doubted, index != lastSetAside?.index {
            let task = Task { [earlier = lastSetAside?.task, prepareRepair] in
                await earlier?.value
                await prepareRepair(index)
            }
            lastSetAside = (index, task)
        }
        let confirmed = view.own.digests.map(\.index).last {
            $0 > lastConfirmed && AuditPolicy.isConfirmed(own, at: $0, others: others)
        }
        guard let confirmed else { return false }
        lastConfirmed = confirmed
        refusals.confirm(through: confirmed)
        return true
    }

    /// The end of the name of a state that was set aside while none had a majority.
    static let undecided = "-undecided.backup"

    /// Returns the files of earlier states that are deleted when another state has been set aside.
    ///
    /// The first file shows the cause best, and the latest have the most writes. A state that no majority has found
    /// wrong may be the only right one, so only an operator deletes it.
    static func obsoleteFiles(among names: [String]) -> [String] {
        let wrong = names.filter { !$0.hasSuffix(undecided) }.sorted { ($0.count, $0) < ($1.count, $1) }
        return Array(wrong.dropFirst().dropLast())
    }
}

extension MemberReport {
    fileprivate var evidence: StateEvidence {
        StateEvidence(status, digests: digests, disputedEntry: refusalDivergence?.index)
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
        let status = await status()
        guard let directory = dataDirectory, status.copiedAt ?? .zero < index else { return }
        let earlier = try File.names(in: directory).filter { $0.hasPrefix("diverged-") && $0.hasSuffix(".backup") }
        let name = "diverged-\(index)" + (status.membership.audit.isUndecided ? StateAuditor.undecided : ".backup")
        guard !earlier.contains(name) else { return }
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
        for name in StateAuditor.obsoleteFiles(among: earlier) {
            try? File.remove("\(directory)/\(name)")
        }
    }

    // MARK: Decisions of an operator

    /// Takes the next step towards keeping the state of a node, on the leader.
    /// - Returns: Whether the state is kept. If not, that node leads now, and must be asked.
    func keepState(of node: NodeID, in view: ClusterView) async throws(RaftError) -> Bool {
        let first = view.own.status
        guard first.role == .leader else { throw first.notLeaderError }
        guard first.membership.kind(of: node) == .voter else {
            throw RaftError(.changeRejected, "node \(node) is not a voter, so it cannot repair the others")
        }
        let recorded = first.membership.audit
        let nodes = first.membership.members.map(\.member.id)
        guard recorded.isUndecided || nodes.contains(where: recorded.isQuarantined) else {
            throw RaftError(.changeRejected, "no states are known to diverge: run raftctl verify first")
        }
        if recorded.keeps(node, of: first.membership) { return true }
        if view.reports.contains(where: { $0.status.node == node && $0.status.halt?.cause == .divergence }) {
            throw RaftError(.changeRejected, "node \(node) has halted for its repair: restart it, and retry")
        }
        guard let report = view.reports.first(where: { $0.status.node == node }), report.status.halt == nil,
            !report.isCorrupt, report.state != .snapshot
        else {
            throw RaftError(
                .changeRejected, "node \(node) is offline, halted, corrupt or far behind: see raftctl status")
        }
        // The operator may have inspected a state that a snapshot has replaced since.
        let found = recorded.isQuarantined(node) ? recorded[node]?.foundAt : nil
        let originals = view.reports.map(\.status).filter { $0.copiedAt ?? .zero < found ?? recorded.decidedAt }
            .map(\.node).filter { first.membership.kind(of: $0) == .voter }
        guard originals.isEmpty || originals.contains(node) else {
            throw RaftError(
                .changeRejected,
                "a snapshot has replaced the state of node \(node) since the comparison: name the node that has sent "
                    + "it, or restore the cluster from the file diverged-*.backup of node \(node)")
        }
        try await changeAudit(in: first.term) { audit, status in audit.overrule(node, at: status.lastIndex.next) }
        guard node == first.node else {
            try await transferLeadership(to: node)
            return false
        }
        // A leader on probation does not serve, and would hand over again before its snapshot is written.
        perform(.endProbation, under: recorded)
        // The chosen state must be durable before any other is replaced, because a replay may not lead to it again.
        try await compact()
        let time = WallClock.nanoseconds() / 1_000_000
        try await changeAudit(in: first.term) { audit, status in
            audit.keep(node, of: status.membership, at: status.lastIndex.next, time: time)
        }
        perform(.trustState, under: recorded)
        return true
    }

    /// Removes the warnings about repaired states, on the leader.
    func clearDivergence() async throws(RaftError) {
        try await changeAudit(in: status().term) { audit, status in audit.clear(in: status.membership) }
    }

    /// Changes the audit while this node leads in `term`, and returns when that is committed.
    func changeAudit(in term: Term, _ change: (inout StateAudit, RaftStatus) -> Void) async throws(RaftError) {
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
                // An operator's call submits no further step after its client has left (rule N3).
                guard !Task.isCancelled else { break }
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
