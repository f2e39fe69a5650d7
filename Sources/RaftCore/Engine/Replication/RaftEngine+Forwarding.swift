import RaftMembership

/// The last forwarded command of a peer that this leader has appended. Commands up to it are duplicates.
struct LastForwarded: Hashable, Sendable {
    /// The `MemberRun.start` of the peer's process, which numbers its commands from 1.
    var start: UInt64 = 0
    var serial: UInt64 = 0
    var index = LogIndex.zero
}

/// The leader's signal, in its heartbeats, of whether it accepts the commands that this node forwards (rule W9).
struct ForwardingPermit: Sendable {
    /// The term of the last heartbeat.
    private(set) var term = Term.zero
    /// The reason why the leader appends none of them.
    private(set) var obstacle: ForwardingObstacle?
    /// Whether this node may forward only commands that free space (rule D15).
    private(set) var isQuorumLowOnSpace = false
    /// The arrival of the last heartbeat that said that the write lock is held; nil if none has.
    private(set) var lastLocked: Instant?
    /// The arrival of the first and of the last heartbeat in a row that named an obstacle.
    private var first = Instant.origin
    private var last = Instant.origin

    /// The time for which the leader has named an obstacle, in nanoseconds.
    var duration: UInt64 { last - first }

    /// - Parameter span: The time without heartbeats after which an obstacle counts as a new one.
    mutating func recordHeartbeat(_ heartbeat: Heartbeat, at now: Instant, afterSilence span: UInt64) {
        if obstacle == nil || term != heartbeat.term || now - last > span { first = now }
        isQuorumLowOnSpace = heartbeat.obstacle == .quorumLowOnSpace
        term = heartbeat.term
        if heartbeat.obstacle == .writeLocked { lastLocked = now }
        obstacle = isQuorumLowOnSpace || heartbeat.obstacle == .writeLocked ? nil : heartbeat.obstacle
        last = now
    }
}

// Commands that members forward to their leader. The driver of the member sends them, because it has the callers.
extension RaftEngine {
    /// Whether this node knows a leader, or an election may still be under way. Otherwise other nodes may have a leader
    /// that this node does not reach, so its callers should ask one of them.
    package var expectsLeader: Bool { leader != nil || times.electionTimeouts < 6 }

    /// Whether this node will soon apply the commands that it forwards (rule W9).
    package var appliesSoon: Bool {
        ownSlot != nil && !isWitness && canServe && expectsLeader && !configurations.awaitsVoters
            && max(commitIndex, times.leaderCommit) - appliedIndex < options.windowEntries
    }

    /// Whether this node's own commands go to another leader: it does not lead, or it is transferring leadership.
    var forwardsCommands: Bool {
        guard role != .leader else { return leaderTransfer?.blocksProposals == true && !hasFailed && appliesSoon }
        guard case .notLeader = rejection else { return false }
        return !hasFailed && appliesSoon
    }

    /// The leader to which this node may send commands now; nil until a leader has said that it appends them.
    var leaderForCommands: Member? {
        role == .leader || times.forwarding.term == term && times.forwarding.obstacle == nil ? leader : nil
    }

    /// Returns the reason why the leader appends no commands of this node, if it has lasted for some election timeouts.
    /// A shorter one is usual: a connection is being made, or a leader with a full disk is transferring leadership.
    func leadersObstacle(forTimeouts count: UInt64) -> ForwardingObstacle? {
        let permit = times.forwarding
        guard leader != nil, permit.term == term, permit.duration >= count * options.electionTimeout.upperBound
        else { return nil }
        return permit.obstacle
    }

    /// Returns why this leader would drop the commands that a peer forwards; nil if it would append them.
    func obstacleToForwarding(by slot: Int) -> ForwardingObstacle? {
        if halt != nil { return .halted }
        if fullDisks != nil { return logSpace.isFull ? .diskFull : .quorumFull }
        if !hasReached(peers[slot].member.id) { return .undialled }
        if let heard = peers[slot].times.lastHeard, now - heard > 2 * options.electionTimeout.upperBound {
            return .unheard
        }
        return isQuorumLowOnSpace ? .quorumLowOnSpace : logClock.isWriteLocked ? .writeLocked : nil
    }

    /// Appends commands that a member has forwarded, in the order of their serials (rule W6).
    ///
    /// If commands before them are missing, or if this leader accepts no more, it ignores them. The member then
    /// retransmits all pending commands.
    mutating func receive(_ message: ForwardedCommands, from sender: Member) {
        guard let slot = peerSlot(of: sender), peers[slot].departure == nil, let calls = message.calls(of: sender),
            let start = calls.first?.run.start
        else { return }
        var last = peers[slot].forwarded
        if start > last.start { last = LastForwarded(start: start) }
        guard start == last.start, message.after <= last.serial else { return }
        let known = calls.count { $0.serial <= last.serial }
        let drafts = (known..<calls.count).map { position in
            var extensions = EntryExtensions(forwarded: calls[position])
            if let key = message.entries.extensions(at: position)?.keyed?.key {
                // The leader's limits and time apply, as for its own commands (rule W12).
                extensions.keyed = KeyedCall(key, options.options)
                extensions.leaderTime = logTime(at: now)
            }
            return EntryDraft(
                .command, extensions: extensions.encode(),
                payload: message.entries.withPayload(at: position) { [UInt8]($0) })
        }
        let (count, bytes, _) = admission(of: drafts)
        guard count > 0 else { return }
        append(drafts.prefix(count), bytes: bytes)
        last.serial = calls[known + count - 1].serial
        last.index = log.last.index
        peers[slot].forwarded = last
    }
}

extension ForwardedCommands {
    /// Returns the call of each command; nil if `sender` cannot have sent such a message.
    fileprivate func calls(of sender: Member) -> [ForwardedCall]? {
        var calls: [ForwardedCall] = []
        for position in 0..<entries.count {
            guard entries.kind(at: position) == .command, let call = entries.extensions(at: position)?.forwarded,
                call.run.member == sender, call.run == calls.first?.run ?? call.run,
                call.serial > calls.last?.serial ?? 0
            else { return nil }
            calls.append(call)
        }
        return calls
    }
}
