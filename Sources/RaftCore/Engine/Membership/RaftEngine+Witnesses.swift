package import RaftMembership

/// Whether a leader holds entries back from witnesses until one full voter has them (rule X4).
///
/// The voter's delay is measured in rounds, as for a learner (D§4.2.1): a round ends when the voter has all entries
/// that the log had at its start.
struct WitnessHold: Hashable, Sendable {
    enum State: Hashable, Sendable {
        /// Witnesses wait for the voter, unless a quorum of other full voters has the entry.
        case current
        /// The voter is out, and witnesses do not wait for it.
        case overdue
        /// The voter is still out, but keeps up. Witnesses wait for it, because under steady writes it would otherwise
        /// never have all that they were sent. Each voter begins a leadership in this state.
        case returning
    }

    struct Round: Hashable, Sendable {
        var end: LogIndex
        var start: Instant
    }

    var state = State.returning
    /// The round in progress; nil while the voter has the whole log.
    var round: Round?

    /// Times the acknowledgements of a voter that has the entries up to `match`, of a log that ends at `last`.
    mutating func measure(match: LogIndex, last: LogIndex, timeout: UInt64, at now: Instant) {
        if let round, match < round.end {
            if now - round.start > timeout {
                state = .overdue
            }
            return
        }
        let keepsUp = match >= last || round.map { now - $0.start <= timeout } ?? false
        if state == .overdue, keepsUp {
            state = .returning
        }
        round = match < last ? Round(end: last, start: now) : nil
    }
}

// Witnesses, which vote and keep only the positions of entries (rules X2, X4).
extension RaftEngine {
    /// Whether this node is a witness, which stores only the positions of entries. The content of the log decides;
    /// while the log is empty, the configuration does.
    package var isWitness: Bool {
        log.replicaKind == .positions
            || (log.replicaKind == nil && ownSlot.map { membership.members[$0].isWitness } ?? false)
    }

    /// Returns whether the log may accept `batch`. From its first command on, a log has either all bodies or none (rule
    /// X2). If the leader sends the other kind, the configuration has the wrong kind of membership for this node. The
    /// node then stops before it writes anything, and the result is false.
    mutating func admits(_ batch: EntryBatch) -> Bool {
        // The usual case.
        if batch.isPlain, log.replicaKind == .whole { return true }
        guard let theirs = batch.replicaKind else { return true }
        let own = log.replicaKind ?? theirs
        if let other = batch.firstEntry(notOf: own) {
            fail(
                because: "entry \(other) comes \(own == .whole ? "without its body" : "with its body"), and "
                    + Self.otherReplicaKind(own))
            return false
        }
        log.decide(own)
        return true
    }

    /// Returns whether a snapshot may replace the log. Both must have bodies, or neither (rule X2). If not, the node
    /// stops.
    mutating func admits(_ snapshot: Snapshot) -> Bool {
        guard let replicaKind = log.replicaKind, replicaKind != snapshot.replicaKind else { return true }
        let body = replicaKind == .whole ? "without its body" : "with its body"
        fail(because: "snapshot \(snapshot.last) comes \(body), and " + Self.otherReplicaKind(replicaKind))
        return false
    }

    /// Stops the node if the configuration has it as a witness but its data are a full member's, or the reverse (rule
    /// X2).
    mutating func checkOwnReplicaKind() {
        guard let replicaKind = log.replicaKind, let slot = ownSlot,
            membership.members[slot].isWitness != (replicaKind == .positions)
        else {
            return
        }
        fail(
            because: "the configuration has this node as a \(replicaKind == .whole ? "witness" : "full member"), and "
                + Self.otherReplicaKind(replicaKind))
    }

    private static func otherReplicaKind(_ replicaKind: ReplicaKind) -> String {
        "its data is that of a \(replicaKind == .whole ? "full member" : "witness"): empty its data directory, "
            + "and start it again"
    }

    /// Whether this node knows if it is a witness. Before its first command, and before a configuration names it, it
    /// does not, and a snapshot would decide it permanently (rule X2).
    var knowsOwnReplicaKind: Bool { log.replicaKind != nil || ownSlot != nil }

    // MARK: The leader

    /// Returns the last entry that a peer may receive.
    ///
    /// A witness rejects candidates that lack its entries, and can neither lead nor send them. So it gets an entry only
    /// when the loss of a minority leaves a full voter that has it, unless a full voter is out (rule X4).
    func lastToSend(_ slot: Int) -> LogIndex {
        guard peers[slot].isWitness else { return log.last.index }
        return min(lastForWitnesses(in: quorum.incoming), quorum.outgoing.map(lastForWitnesses) ?? log.last.index)
    }

    /// Returns the last entry that is durable on enough full voters of one half of the configuration.
    private func lastForWitnesses(in half: [Int]) -> LogIndex {
        let full = half.filter { !peers[$0].isWitness }
        func durable(_ slot: Int) -> LogIndex {
            if slot == ownSlot { return log.flushed }
            return peers[slot].isWitness || peers[slot].isSuspect ? .zero : peers[slot].matchIndex
        }
        func state(_ slot: Int) -> WitnessHold.State { slot == ownSlot ? .current : peers[slot].witnessHold.state }
        let onQuorum = Quorum(incoming: half).greatestReached(lowest: LogIndex.zero, durable)
        let onAwaited = full.filter { state($0) != .overdue }.map(durable).min()
        let onReturning = full.filter { state($0) == .returning }.map(durable).min()
        // If all full voters are out, one of them must have the entry.
        let last = max(onQuorum, onAwaited ?? full.map(durable).max() ?? .zero)
        return min(last, onReturning ?? last)
    }

    /// Decides which full voters are out, and sends witnesses the entries that they may have now.
    mutating func replicateToWitnesses() {
        guard leadership.hasWitnesses else { return }
        for slot in membership.members.indices where slot != ownSlot && !peers[slot].isWitness {
            reviewWitnessHold(of: slot)
        }
        for slot in progress.indices where peers[slot].isWitness {
            replicate(to: slot)
        }
    }

    private mutating func reviewWitnessHold(of slot: Int) {
        var hold = peers[slot].witnessHold
        let match = peers[slot].matchIndex
        if !quorum.contains(slot) {
            hold = WitnessHold()
        } else if peers[slot].mode == .snapshot || peers[slot].isSuspect {
            hold = WitnessHold(state: .overdue)
        } else {
            hold.measure(match: match, last: log.last.index, timeout: options.electionTimeout.upperBound, at: now)
            // A voter that has reported a corrupt log no longer has what it had (rule D3).
            if hold.state == .current, match == .zero {
                hold.state = .returning
            }
            if hold.state == .returning, match >= leadership.sentToWitnesses {
                hold.state = .current
            }
        }
        peers[slot].witnessHold = hold
    }

    /// The full voters that may lack entries which a witness has, so that they could not succeed the leader (rule X4).
    /// A follower knows them from the last heartbeat.
    package var outVoters: [NodeID] {
        guard role == .leader else { return following.outVoters }
        guard leadership.hasWitnesses, membership.members.contains(where: \.isWitness) else { return [] }
        return membership.members.indices.filter { slot in
            slot != ownSlot && quorum.contains(slot) && !peers[slot].isWitness
                && peers[slot].witnessHold.state != .current
        }.map { peers[$0].member.id }
    }

    /// Returns whether the peer stores the bodies of commands and snapshots. Witnesses do not (rule X2).
    func getsBodies(_ slot: Int) -> Bool { !peers[slot].isWitness }
}
