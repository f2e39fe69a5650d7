package import RaftMembership
import RaftTracing

// Detects a node that has lost data (rule M10): with a mark file apart from the data, and with the runs that members
// remember of one another.
extension Driver {
    /// Shows a new term to peers that connect, once the term is durable.
    func announceTerm() {
        guard !engine.log.isHardStatePending else { return }
        greetings.term = engine.term
        runs.reached(engine.term)
    }

    /// Handles a member's answer to the greeting of this node. The member may remember a later state of this node than
    /// the node has on disk.
    ///
    /// A single objection may be wrong (rule N6). So this node does not participate until another member has accepted
    /// it. When two members object, the node stops.
    /// - Parameter objection: the reason why the member refuses this node; nil if the member has accepted it.
    func greetingAnswered(by peer: NodeID, objection: String?) {
        guard failure == nil, engine.mayBeToldOfAmnesia(by: peer) else { return }
        greetings.record(peer, objects: objection != nil)
        if let objection, greetings.objections > 1 { return becameAmnesiac(peer, objection) }
        if greetings.isDoubted != engine.isDoubted { step(.doubted(greetings.isDoubted)) }
    }

    /// Stops this node, because it has lost data that other members remember.
    ///
    /// Before that, it writes a new identity, so that the other members accept the node after its next start.
    private func becameAmnesiac(_ peer: NodeID, _ reason: String) {
        // Two nodes may run on copies of this data. Their nonces differ, and so do their next incarnations.
        let incarnation = engine.member.incarnation.next(random: runs.own.nonce)
        // This uses the hard state on disk. Writes that have not reached the disk are dropped.
        let writer = IdentityWriter(storage: storage.log, group: engine.group, as: incarnation) {
            [storage, recovered = greetings.recoveredHardState] in storage.lastHardState() ?? recovered
        }
        if storage.isInline { writer.run() } else { storage.serialQueue.schedule(writer) }
        fail(
            NodeFailure(
                "node \(peer) refuses this node: “\(reason)”; \(NodeMark.consequence); started again, it joins "
                    + "as incarnation \(incarnation), and the cluster takes it in as a learner", as: .nodeDisowned,
                code: .amnesiac))
    }

    /// Updates a mark that is older than this node's identity, once the configuration contains this node.
    func adoptMark() {
        guard engine.membership.slot(of: engine.member) != nil else { return }
        (storage.log as? MarkedStorage)?.adopt()
    }

    package var processRun: ProcessRun { runs.own }

    package func objection(to member: Member, processRun: ProcessRun) -> String? {
        runs.objection(to: member, processRun)
    }

    /// Returns the last run of `member` that this node has seen.
    package func lastSeen(of member: Member) -> ProcessRun? { runs.lastSeen(of: member) }

    package func reached(_ member: Member, processRun: ProcessRun) {
        runs.remember(member, processRun)
        post(.peer(.greeted(by: member.id, objection: nil)))
        post(.input(.reached(member, processRun.versions)))
    }

    package func refusedAsAmnesiac(by peer: NodeID, _ reason: String) {
        post(.peer(.greeted(by: peer, objection: reason)))
    }
}

/// A job that writes the new identity of this node, after all writes of the former one.
private final class IdentityWriter: Job {
    private let storage: any LogStorage
    private let group: GroupID
    private let incarnation: Incarnation
    private let durable: @Sendable () -> HardState

    init(
        storage: any LogStorage, group: GroupID, as incarnation: Incarnation,
        after durable: @escaping @Sendable () -> HardState
    ) {
        self.storage = storage
        self.group = group
        self.incarnation = incarnation
        self.durable = durable
    }

    func run() {
        var hard = durable()
        hard.beginNewIncarnation(as: incarnation)
        (storage as? MarkedStorage)?.suspend()
        // If this write fails, other members refuse the node again after its next start.
        try? storage.commit([StorageBatch(group: group, hardState: hard)])
    }
}
