import RaftCore
import RaftMembership

// Properties of full disks (rule D4), and of halted state machines (rule C11).
extension SafetyProperties {
    func checkFullDisk(_ engine: RaftEngine, after input: Input, since seen: Observation, on node: SimulatedNode) {
        switch input {
        case .writesRejected(let ids, _):
            // The storage has nothing more to complete there.
            node.submissions.removeFirst(min(ids.count, node.submissions.count))
        case .received(let envelope): observeDiskState(envelope, engine, since: seen, on: node)
        default: break
        }
        // Such a peer seldom gets the whole log, and so TimeoutNow. The transfer would only time out.
        if let target = engine.leaderTransfer?.target, target != seen.transferTarget,
            engine.progress.contains(where: { $0.member == target && $0.isDiskFull })
        {
            fail("D4", "\(node.id) starts a leadership transfer to \(target), which has reported a full disk")
        }
    }

    private func observeDiskState(
        _ envelope: Envelope, _ engine: RaftEngine, since seen: Observation, on node: SimulatedNode
    ) {
        switch envelope.message {
        case .appendReply(let reply) where reply.term == engine.term && engine.role == .leader:
            recordDiskState(envelope.from, isDiskFull: reply.isDiskFull, attempt: reply.attempt, engine)
        case .heartbeatReply(let reply) where reply.term == engine.term && engine.role == .leader:
            recordDiskState(envelope.from, isDiskFull: reply.isDiskFull, attempt: reply.attempt, engine)
        case .timeoutNow where seen.isDiskFull && engine.role == .candidate && seen.role == .follower:
            fail("D4", "\(node.id) takes over, though it knows that its disk is full")
        case .timeoutNow where seen.isHalted && engine.role == .candidate && seen.role == .follower:
            fail("C11", "\(node.id) takes over, though its state machine has halted")
        default: break
        }
    }

    private func recordDiskState(_ peer: Member, isDiskFull: Bool, attempt: UInt32, _ engine: RaftEngine) {
        // An answer to an earlier attempt that later ones have overtaken is ignored (rule P3).
        if let progress = engine.progress.first(where: { $0.member == peer }), attempt < progress.attempt,
            isDiskFull != progress.isDiskFull
        {
            return
        }
        if isDiskFull {
            fullMembers[engine.term, default: []].insert(peer)
        } else {
            fullMembers[engine.term]?.remove(peer)
        }
    }

    /// Checks that leadership goes only to a node with free disk space, as far as its leader was told.
    func checkLeaderTransfer(to successor: Member, _ message: TimeoutNow, from node: SimulatedNode) {
        if fullMembers[message.term]?.contains(successor) == true {
            fail("D4", "\(node.id) hands leadership over to \(successor), which has reported a full disk")
        }
        if node.seen.isDiskFull { world.coverage.add(.transferredWithFullDisk) }
        if node.seen.isHalted { world.coverage.add(.transferredWhileHalted) }
    }
}
