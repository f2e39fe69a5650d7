import RaftMembership

/// Builds the errors for calls that a node cannot serve. Each gives the reason, and the node on which to retry.
struct CallErrors {
    let host: NodeHost
    let observer: Observer

    func error(for rejection: Rejection, _ engine: RaftEngine, at now: Instant) -> RaftError {
        let hint = host.directory.leaderHint(engine)
        switch rejection {
        case .notLeader:
            if let hint { return RaftError(.notLeader, "node \(hint.id) leads: ask it", leader: hint) }
            if let why = reasonForNoLeader(engine, at: now) { return RaftError(.notLeader, "no leader: \(why)") }
            return RaftError(.notLeader, "no leader is known at the moment: retry")
        case .notFormed where engine.isRestorePending:
            let cause =
                engine.formation == nil ? "it is bootstrapped with its members" : "all its other members are empty"
            return RaftError(
                .notFormed,
                "node \(host.node) was restored from a backup, and serves nothing until \(cause): see its status")
        case .notFormed where engine.rejectsUntilFormed:
            return RaftError(
                .notFormed,
                "the cluster accepts no commands until it first has \(engine.membership.awaitedVoters ?? 0) voters, "
                    + "and has \(engine.membership.voters.count): start more nodes, or see its status")
        case .notFormed:
            return RaftError(
                .notFormed,
                "this node belongs to no cluster yet: start and bootstrap all first members, or add it to a cluster")
        case .transferring(let target):
            let hint = LeaderHint(id: target.id, clientAddresses: host.directory.clientAddresses[target.id] ?? [])
            return RaftError(
                .notLeader, "leadership is being transferred to node \(target.id): retry there shortly", leader: hint)
        case .removed: return .removed
        case .unconfirmed:
            if hint == nil, let why = reasonForNoLeader(engine, at: now) {
                return RaftError(.unconfirmed, "no leader confirms the read: \(why)")
            }
            return RaftError(
                .unconfirmed,
                "the leader did not confirm the read in time, or this node is too far behind: retry, or ask "
                    + "another node"
            )
        case .receivingSnapshot:
            return RaftError(
                .unconfirmed, "node \(host.node) is receiving a snapshot, and answers no reads yet: ask another node",
                leader: hint)
        case .tooStale(let age): return .tooStale(age: age)
        case .fenced: return RaftError(.stopped, "this node stopped after an error")
        }
    }

    /// Returns the error for calls on a node whose state machine has halted (rule C11) or is quarantined (rule H4).
    func halted(_ engine: RaftEngine) -> RaftError {
        let leader = engine.leader == engine.member ? nil : host.directory.leaderHint(engine)
        let place = engine.halt.map { " before entry \($0.index) (\($0.reason))" } ?? ""
        let advice = leader.map { "ask node \($0.id), the leader" } ?? "ask another node"
        if engine.isQuarantined {
            let message = "node \(host.node) is quarantined, because its state has diverged: \(advice)"
            return RaftError(.halted, message, leader: leader)
        }
        return RaftError(
            .halted, "the state machine of node \(host.node) has halted\(place): \(advice)", leader: leader)
    }

    /// The error for a read of any age on a node that does not know the state yet (rule R8).
    var notCaughtUp: RaftError {
        RaftError(
            .tooStale,
            "node \(host.node) has not caught up with its cluster since it joined or lost data, so it does not know "
                + "the state: retry, or ask another node")
    }

    /// Returns the reason why no leader can be elected; nil if enough voters may be running and answer in time.
    private func reasonForNoLeader(_ engine: RaftEngine, at now: Instant) -> String? {
        // Without a leader, a voter hears from all other running voters. A node that does not vote may hear from none
        // of them.
        guard engine.mayCampaign else { return nil }
        return host.directory.missingQuorum(engine, at: now)
            ?? observer.slowness.distantVoter.map {
                SlownessDetector.Finding.describeRoundTrip(to: $0.id, of: $0.time, engine.options)
            }
    }

    /// Returns the error for a command that needs a later version of the state machine than the one in use (rule C9).
    func error(forVersion needed: Int, _ engine: RaftEngine) -> RaftError {
        let used = engine.lastingVersion
        let missing = engine.members(without: needed)
        var reason = "all members know it, so it will be used soon: retry"
        if engine.options.holdsVersion { reason = "all members know it, but it is held: run `raftctl raise-version`" }
        if !missing.isEmpty { reason = "\(missing.subjectWithHave) an older release, or no connection to this node" }
        return RaftError(
            .notSupported,
            "the command needs version \(needed) of the state machine, and the cluster uses \(used): "
                + reason)
    }

    /// Returns the error for commands that are not forwarded, because the leader's heartbeats name an obstacle.
    func error(forLeaders obstacle: ForwardingObstacle, _ engine: RaftEngine) -> RaftError {
        let (code, reason): (RaftError.Code, String) =
            switch obstacle {
            case .undialled:
                (.unlinked, "it cannot connect to this node; open this node's address for it, or ask the leader")
            case .unheard:
                (.unlinked, "it gets no messages from this node; check the network, or ask the leader")
            case .diskFull: (.diskFull, "it has no space for entries; its log says why")
            case .quorumFull: (.diskFull, "too many voters have no space for entries; their logs say why")
            case .quorumLowOnSpace: (.diskFull, "voters are low on space; free space there")
            case .transferring: (.notLeader, "it is transferring leadership; retry")
            case .writeLocked: (.overloaded, "its write lock is held; retry later")
            case .halted: (.halted, "its state machine has halted; see its log")
            }
        let hint = host.directory.leaderHint(engine)
        let leader = hint.map { "node \($0.id)" } ?? "another node"
        return RaftError(
            code, "\(leader) is the leader, but accepts no commands from node \(host.node): \(reason)", leader: hint)
    }

    /// Returns the error for a proposal whose entry is certainly lost, and that this node does not forward (rule W2).
    func error(forLost proposal: Proposal, _ engine: RaftEngine, at now: Instant) -> RaftError {
        if let term = proposal.requiredTerm { return .termChanged(from: term, to: engine.term) }
        let cause = error(for: engine.isRemoved ? .removed : .notLeader(engine.leader), engine, at: now)
        return RaftError(
            cause.code, "the command was lost with the leadership, and is not applied; \(cause.message)",
            leader: cause.leader)
    }

    /// Returns the error for proposals whose outcome this node can no longer determine.
    func abandoned(_ engine: RaftEngine) -> RaftError {
        guard engine.role == .leader else { return .leadershipLost }
        let why =
            engine.logSpace.isFull
            ? "node \(host.node) had no space for entries" : "the disk of node \(host.node) did not finish a write"
        return RaftError(.unknown, "\(why) before the command was committed: it may or may not be applied")
    }
}

extension RaftError {
    /// The error for a stream or a backup of a quarantined state (rule H4).
    static let quarantined = RaftError(
        .halted, "this node is quarantined, because its state has diverged: ask another node")
    /// The error for a command that was under way when the quarantine began.
    static let outputQuarantined = RaftError(
        .unknown, "this node was quarantined, because its state has diverged: other nodes may apply the command")

    /// Returns the error for a proposal that may only be appended in an earlier term.
    package static func termChanged(from required: Term, to term: Term) -> RaftError {
        RaftError(
            .termChanged, "the term is \(term) and not \(required): the leader may have changed; read the state again")
    }

    /// Returns the error for commands while these members have no space for entries (rule D4).
    ///
    /// It must not blame their disks: a limit on the size of files has the same effect, and peers report no cause.
    static func disksFull(_ nodes: [NodeID]) -> RaftError {
        let names = nodes.map(\.description).joined(separator: ", ")
        let subject = nodes.count == 1 ? "node \(names) has" : "nodes \(names) have"
        return RaftError(
            .diskFull,
            "write rejected: \(subject) no space for entries (check free disk space and any file size limit); "
                + "writes resume when there is space")
    }

    /// Returns the error for a lock holder's command that does not fit on the disk of a voter (rule C21).
    static func exceedsSpace(of node: NodeID, _ needed: Int, available: Int) -> RaftError {
        RaftError(
            .diskFull,
            "write rejected: it needs \(needed) bytes of disk space, and node \(node) has \(available) available; "
                + "free space there, or write in smaller parts")
    }

    static let heldTooLong = RaftError(
        .overloaded, "write rejected: it has waited too long for the leader's write lock; retry later")

    package static let quorumLowOnSpace = RaftError(
        .diskFull,
        "write rejected: voters are low on disk space or memory, so only commands that free space are "
            + "accepted; delete data in small batches, or add disk space or memory")

    package static let spaceReserved = RaftError(
        .overloaded,
        "write rejected: the writes in flight may need all spare disk space; retry, send fewer at a time, or free space"
    )

    static let leadershipLost = RaftError(
        .unknown, "leadership was lost before the command was committed: it may or may not be applied")

    static let coveredBySnapshot = RaftError(
        .unknown, "a snapshot from the next leader has replaced the command's entry: it may or may not be applied")
}
