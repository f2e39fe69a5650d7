import RaftCore
import RaftMembership

// Properties of witnesses (rules X1 to X4).
extension SafetyProperties {
    /// Returns whether the engine's log lists its node as a witness.
    private func isWitness(_ engine: RaftEngine) -> Bool {
        let membership = configuration(in: engine.log.terms, through: engine.log.last.index).membership
        return membership.slot(of: engine.member).map { membership.members[$0].isWitness } ?? false
    }

    /// Checks that every quorum of either half has a full voter (rule X1).
    func checkReplicaKinds(in logged: LoggedMembership) {
        let membership = logged.membership
        for half in [membership.voters, membership.outgoingVoters ?? []] {
            let witnesses = half.count { membership.kind(of: $0) == .witness }
            guard witnesses > 0, 2 * witnesses > half.count else { continue }
            fail("X1", "\(witnesses) of the voters \(half) of configuration \(logged.id) are witnesses, a majority")
        }
    }

    /// Checks that a witness's log has no commands and a full member's log has all of them (rule X2).
    func checkReplicaKind(_ batch: StorageBatch, on node: SimulatedNode) {
        guard let engine = node.process?.driver?.engine else { return }
        for entries in [batch.entries, batch.repairs] where !entries.isEmpty {
            for position in 0..<entries.count where entries.kind(at: position).hasBody {
                let isThin = entries.isWithoutBody(at: position)
                if let replicaKind = node.disk.image.replicaKind, (replicaKind == .positions) != isThin {
                    fail("X2", "\(node.id) mixes entries with and without bodies: \(entries.id(at: position))")
                    return
                }
                let isNamed = engine.membership.slot(of: engine.member) != nil
                if isNamed, isThin != isWitness(engine) {
                    fail(
                        "X2",
                        "\(node.id) is \(isThin ? "not " : "")a witness, but writes \(entries.id(at: position)) "
                            + (isThin ? "without its body" : "with its body"))
                    return
                }
            }
        }
    }

    /// Checks that a witness holds only entries that were on the disk of a full member. With another entry, the cluster
    /// could wait for a command that no node has, although no disk was lost (rule X4).
    func noteReplicas(in batches: [StorageBatch], on node: SimulatedNode) {
        let isWitness = node.disk.image.replicaKind == .positions
        for batch in batches {
            for entries in [batch.repairs, batch.entries] {
                for position in 0..<entries.count {
                    let id = entries.id(at: position)
                    if !isWitness {
                        known[id]?.wasWhole = true
                    } else if known[id]?.wasWhole == false {
                        fail("X4", "witness \(node.id) holds \(id), which no full member has ever had on its disk")
                        return
                    }
                }
            }
        }
    }

    /// Records the entries of a process that died. They may be more than it reported as written.
    func noteReplicas(of node: SimulatedNode) {
        let image = node.disk.image
        guard image.replicaKind != .positions else { return }
        for index in image.base.index.rawValue..<image.last.index.rawValue {
            let index = LogIndex(index + 1)
            guard let term = image.term(at: index) else { continue }
            known[LogID(term: term, index: index)]?.wasWhole = true
        }
    }

    /// Checks that a witness never campaigns (rule X3).
    func checkWitness(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        guard engine.role != seen.role, engine.role != .follower, isWitness(engine) else { return }
        fail("X3", "witness \(node.id) is \(engine.role) of term \(engine.term)")
    }

    func noteWitness(_ message: Message, of node: SimulatedNode) {
        guard let engine = node.process?.driver?.engine, engine.isWitness else { return }
        switch message {
        case .voteReply(let reply) where reply.isGranted && !reply.isPreVote: world.coverage.add(.witnessVoted)
        case .appendReply(let reply):
            if case .matched = reply.outcome { world.coverage.add(.witnessAcknowledged) }
        case .installSnapshotReply(let reply):
            if case .installed = reply.outcome { world.coverage.add(.witnessInstalled) }
        default: break
        }
    }

    func checkSuccessor(_ successor: Member, of node: SimulatedNode) {
        guard let engine = node.process?.driver?.engine, engine.membership.kind(of: successor.id) == .witness else {
            return
        }
        fail("X3", "\(node.id) hands leadership over to witness \(successor.id)")
    }

    func answeredRead(_ node: SimulatedNode) {
        // The reader of a state on disk may have begun before the failure.
        if let failed = node.process?.watch?.failedAt, !options.isStored {
            fail("C11", "node \(node.id) answers a read, though its state machine failed at entry \(failed)")
        }
        guard let engine = node.process?.driver?.engine, isWitness(engine) else { return }
        fail("X3", "a read is answered by witness \(node.id)")
    }

    /// Returns the committed entry with its command from some disk, which must have it (rule X1).
    func wholeEntry(at index: LogIndex, _ term: Term) -> EntryBatch? {
        let entries = nodes.lazy.compactMap { $0.disk.entry(at: index, term) }
        if let whole = entries.first(where: { !$0.isWithoutBody(at: 0) }) { return whole }
        if !entries.isEmpty { fail("X1", "entry \(index)@\(term) is committed, but no disk has it with its body") }
        return nil
    }

    /// Returns whether the process stopped because it was added as another kind of member than its data allows. An
    /// administrator then empties the data (rule X2).
    func isOtherReplicaKind(_ node: SimulatedNode, _ reason: String) -> Bool {
        guard reason.contains("empty its data directory"), let member = node.member else { return false }
        let kinds = configurations.compactMap { logged -> ReplicaKind? in
            logged.membership.slot(of: member).map { logged.membership.members[$0].isWitness ? .positions : .whole }
        }
        // A node without commands stops at a snapshot whose configuration still has it as the other kind.
        let own = node.disk.image.replicaKind ?? kinds.first
        let says = kinds.contains { $0 != own }
        if says { world.coverage.add(.otherCopy) }
        return says
    }
}

extension DiskImage {
    /// Whether the log and the snapshot hold commands.
    var replicaKind: ReplicaKind? {
        if let snapshot { return snapshot.isWithoutBody ? .positions : .whole }
        for index in base.index.rawValue..<last.index.rawValue {
            guard let entry = entry(at: LogIndex(index + 1)) else { continue }
            if entry.kind(at: 0).hasBody {
                return entry.isWithoutBody(at: 0) ? .positions : .whole
            }
        }
        return nil
    }
}
