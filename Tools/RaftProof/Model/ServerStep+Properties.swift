import RaftCore
import RaftMembership

// Properties that a single node can violate.
extension ServerStep {
    mutating func fail(_ property: String, _ what: String) {
        if violation == nil { violation = ModelViolation(property, what) }
    }

    /// Checks that a message states only what is durable.
    mutating func check(_ message: Message, to member: Member, _ logs: LogTree) {
        switch message {
        case .voteRequest(let request) where !request.isPreVote:
            if hard.term != request.term || hard.votedFor != ModelRoot.member(before.slot) {
                fail("V2", "the node asks for votes in term \(request.term) before its own vote is durable")
            }
        case .voteReply(let reply) where reply.isGranted && !reply.isPreVote:
            if hard.term != reply.term || hard.votedFor != member {
                fail("V1", "the node grants \(member.id) its vote in term \(reply.term), but the vote is not durable")
            }
            let candidate = ModelRoot.slot(of: member)
            if let last = ghost.granted, last.term == reply.term, last.candidate != candidate {
                fail("V3", "nodes \(last.candidate + 1) and \(candidate + 1) both get the vote in term \(reply.term)")
            }
            ghost.granted = (reply.term, candidate)
        case .appendReply(let reply):
            if case .matched(let index) = reply.outcome { checkAcknowledgement(of: index, in: reply.term, logs) }
        case .heartbeatReply(let reply) where reply.hasMatch:
            checkAcknowledgement(of: reply.matched, in: reply.term, logs)
        case .installSnapshotReply(let reply): checkInstallation(reply, logs)
        default: break
        }
    }

    private mutating func checkAcknowledgement(of index: LogIndex, in term: Term, _ logs: LogTree) {
        guard let entries = logs.prefix(of: memory, through: index), logs.isPrefix(entries, of: disk) else {
            fail("L10", "entry \(index) is acknowledged in term \(term), but is not durable")
            return
        }
        if hard.term < term { fail("V14", "the node answers in term \(term), which is not durable") }
    }

    /// Checks the effects of a received message.
    mutating func checkReception(of envelope: Envelope) {
        let old = before.engine
        // Messages from an earlier incarnation of a member are ignored (rule M7).
        guard envelope.from == ModelRoot.member(ModelRoot.slot(of: envelope.from)) else { return }
        switch envelope.message {
        case .voteRequest(let request) where request.isPreVote:
            if engine.hard != old.hard || engine.role != old.role {
                fail("V6", "a pre-vote request changes the hard state or the role of the voter")
            }
        case .voteReply(let reply): checkStepDown(reply.term, of: envelope.from)
        case .appendReply(let reply): checkStepDown(reply.term, of: envelope.from)
        case .heartbeatReply(let reply): checkStepDown(reply.term, of: envelope.from)
        case .installSnapshotReply(let reply): checkStepDown(reply.term, of: envelope.from)
        default: break
        }
    }

    /// Checks that a node that is stuck in a higher term is heard. Otherwise it would stay stuck for ever.
    private mutating func checkStepDown(_ term: Term, of sender: Member) {
        // A node that was removed must not disturb the members (rule M6).
        guard before.engine.isMember(sender) else { return }
        if before.engine.role == .leader, engine.term < term {
            fail("V9", "the leader of term \(engine.term) reads term \(term) in a reply and still leads")
        }
    }

    /// Checks the node after the step.
    mutating func finish(_ logs: inout LogTree) {
        let old = before.engine
        let isRestart = landmarks.contains(ModelLandmarks(.crash))
        if !isRestart {
            if engine.term < old.term { fail("V3", "the term falls from \(old.term) to \(engine.term)") }
            if engine.term == old.term, let vote = old.hard.votedFor, engine.hard.votedFor != vote {
                fail("V3", "the vote of term \(old.term) is withdrawn")
            }
            if engine.commitIndex < old.commitIndex { fail("C2", "the commit index falls") }
            if old.role == .leader, engine.role == .leader, engine.term == old.term,
                !logs.isPrefix(before.memory, of: memory)
            {
                fail("leader append-only (§5.3)", "the leader of term \(old.term) changes its own log")
            }
        }
        checkCalls()
        // A node that has fenced itself does not complete its last write.
        if !engine.hasFailed { checkLog(logs) }
        if let broken = engine.brokenInvariant() { fail("invariants", broken) }
        if engine.role != .leader || engine.term != old.term {
            ghost.suspects = 0
            ghost.committedAtSuspicion = .zero
        }
        if engine.role == .leader { ghost.ledTerms |= 1 << (engine.term.rawValue & 63) }
        if engine.role != .leader, ghost.reads.count > engine.followerReadCount { fail("R3", "a read never ends") }
        rememberCommit(logs)
    }

    private mutating func checkLog(_ logs: LogTree) {
        if engine.log.last != logs.last(of: memory) {
            fail("L7", "the engine's log ends at \(engine.log.last), but the written log at \(logs.last(of: memory))")
        }
        if let flushed = logs.prefix(of: memory, through: engine.log.flushed), !logs.isPrefix(flushed, of: disk) {
            fail("L11", "entries up to \(engine.log.flushed) count as durable, but are not")
        }
        checkBase(logs)
        checkMembership(logs)
    }

    /// Checks that the node uses the configuration that its log puts in effect (rule M2), and that a leader appends
    /// one configuration at a time (rule M1).
    private mutating func checkMembership(_ logs: LogTree) {
        if engine.membership != logs.membership(of: memory) {
            fail("M2", "the configuration in effect is not that of the log")
        }
        guard before.engine.role == .leader, engine.role == .leader, engine.effective.id.term == engine.term,
            engine.effective.id.index > before.engine.log.last.index
        else { return }
        let previous = before.engine.effective.id
        if previous.index > engine.commitIndex {
            fail("M1", "a configuration is appended while that of entry \(previous) is not committed")
        }
        if engine.log.terms.term(at: engine.commitIndex) != engine.term {
            fail("M1", "the configuration is changed before an entry of the term is committed")
        }
    }

    private mutating func rememberCommit(_ logs: LogTree) {
        guard let log = logs.prefix(of: memory, through: engine.commitIndex) else { return }
        let known = ghost.committed
        if logs.isPrefix(log, of: known) { return }
        guard logs.isPrefix(known, of: log) else {
            fail("state machine safety (§5.4.3)", "a committed entry of this node was replaced by another one")
            return
        }
        let commit = ModelGhost.Commit(term: engine.term, log: log)
        if let last = ghost.commits.last, last.term == engine.term {
            ghost.commits[ghost.commits.count - 1] = commit
        } else {
            ghost.commits.append(commit)
        }
    }
}
