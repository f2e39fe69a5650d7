import RaftMembership
import RaftTracing

extension EngineEvent {
    /// Reports the event as a message for operators.
    func trace(to tracer: RaftTracer, _ engine: RaftEngine) {
        let own = engine.member.id
        switch self {
        case .roleChanged(let role, let term):
            tracer.info(
                .roleChanged, "node \(own) is \(role.rawValue) in term \(term)",
                fields: [.role(role.rawValue), .term(term.rawValue)])
        case .leaderChanged(let leader?, let term):
            tracer.info(
                leader == engine.member ? .leaderElected : .leaderKnown, "node \(leader.id) leads term \(term)",
                fields: [.peer(leader.id.rawValue), .term(term.rawValue)])
        case .leaderChanged(nil, let term):
            tracer.info(.leaderLost, "no leader is known in term \(term)", fields: [.term(term.rawValue)])
        case .electionStarted(let term, let isPreVote):
            tracer.debug(
                .electionStarted, "node \(own) asks for \(isPreVote ? "pre-votes" : "votes") for term \(term)",
                fields: [.term(term.rawValue)])
        case .voteGranted(let candidate, let term):
            tracer.info(
                .voteGranted, "node \(own) votes for node \(candidate.id) in term \(term)",
                fields: [.peer(candidate.id.rawValue), .term(term.rawValue)])
        case .voteRejected(let candidate, let term, let isPreVote):
            tracer.debug(
                .voteRejected, "node \(own) denies its \(isPreVote ? "pre-vote" : "vote") to node \(candidate.id)",
                fields: [.peer(candidate.id.rawValue), .term(term.rawValue)])
        case .voteLate: break
        case .quorumLost(let term):
            tracer.warning(
                .quorumLost, "node \(own) no longer reaches a quorum and stops leading term \(term)",
                fields: [.term(term.rawValue)])
        case .conflict(let peer, let index):
            tracer.debug(
                .conflictRepaired, "the log differs from that of leader \(peer) at entry \(index)",
                fields: [.peer(peer.rawValue), .index(index.rawValue)])
        case .truncated(let index, let lost):
            tracer.notice(
                .entriesTruncated, "\(lost) uncommitted entries after \(index) are replaced by the leader's",
                fields: [.index(index.rawValue), .count(lost)])
        case .peerSuspect(let peer, let index):
            tracer.error(
                .peerSuspect,
                "node \(peer) no longer has entry \(index), which it acknowledged: it no longer counts for the quorum",
                fields: [.peer(peer.rawValue), .index(index.rawValue)])
        case .peerRolledBack(let peer, let evidence):
            tracer.error(
                .peerAmnesiac,
                "\(evidence); this node exchanges no vote with it until it has caught up, unless the quorum needs it",
                fields: [.peer(peer.rawValue), .reason(evidence)])
        case .logCorrupt(let tail):
            let snapshot = tail.lostSnapshot > .zero ? "the snapshot at entry \(tail.lostSnapshot) is lost: " : ""
            let what = tail.isReadable ? "may belong to another history of the log" : "cannot be read"
            let alone =
                engine.membership.voters == [engine.member.id]
                ? "; it seems to be the only voter, so no other node may have them: in that case stop it, copy its "
                    + "data directory, and use the command recover or restore a backup" : ""
            tracer.error(
                .logCorrupt,
                "\(snapshot)\(tail) of the log \(what): node \(own) asks its leader for them and does not "
                    + "campaign\(alone)",
                fields: [.index(tail.firstIndex.rawValue)])
        case .logRepaired(let index):
            tracer.notice(.logRepaired, "the log is repaired, up to entry \(index)", fields: [.index(index.rawValue)])
        case .peerCorrupt(let peer, let index):
            tracer.warning(
                .peerCorrupt,
                "the log of node \(peer) is corrupt after entry \(index): the leader resends the later entries",
                fields: [.peer(peer.rawValue), .index(index.rawValue)])
        case .configurationAdopted(let id, let membership):
            tracer.info(
                .configurationAdopted,
                "the configuration in entry \(id) is in effect: \(membership.summary)",
                fields: [.index(id.index.rawValue), .term(id.term.rawValue)])
        case .configurationCommitted(let id, let membership):
            tracer.notice(
                .configurationCommitted,
                "the configuration in entry \(id) is committed: \(membership.summary)",
                fields: [.index(id.index.rawValue), .term(id.term.rawValue)])
        case .learnerCaughtUp(let learner, let rounds):
            tracer.info(
                .learnerReady, "node \(learner.id) has caught up in round \(rounds) and may vote",
                fields: [.peer(learner.id.rawValue), .count(rounds)])
        case .memberReturned(let peer):
            tracer.warning(
                .memberReturned,
                "node \(peer.id) came back as incarnation \(peer.incarnation), without its data: it replaces the "
                    + "former incarnation as a learner, and a former voter is promoted once it serves",
                fields: [.peer(peer.id.rawValue)])
        case .outdatedIncarnationMet(let peer, let highest):
            tracer.notice(
                .incarnationRaised,
                "node \(peer.id) started as incarnation \(peer.incarnation), but its id has already had incarnation "
                    + "\(highest): it chooses a higher one, and gets the data from the leader; if it should have "
                    + "data, check that it runs on the right volume",
                fields: [.peer(peer.id.rawValue)])
        case .incarnationRaised(let former, let peer):
            tracer.notice(
                .incarnationRaised,
                "node \(own) started as incarnation \(former), but node \(peer.id) knows a higher incarnation of this "
                    + "id: it continues as incarnation \(engine.member.incarnation)",
                fields: [.peer(peer.id.rawValue)])
        case .changeEnded(.failed(let reason)), .changeEnded(.unknown(let reason)):
            tracer.warning(.changeFailed, "a membership change failed: \(reason)", fields: [.reason(reason)])
        case .changeEnded: break
        case .transferStarted(let target, let reason):
            tracer.notice(
                .transferStarted,
                "node \(own) transfers leadership to node \(target.id)" + (reason.map { ": \($0)" } ?? ""),
                fields: [.peer(target.id.rawValue)])
        case .transferEnded(.transferred(let leader)):
            tracer.notice(
                .transferCompleted, "leadership was transferred to node \(leader.id)",
                fields: [.peer(leader.id.rawValue)])
        case .transferEnded(.failed(let reason)):
            tracer.warning(.transferFailed, "the leadership transfer failed: \(reason)", fields: [.reason(reason)])
        case .transferEnded: break
        case .removed(let id):
            tracer.notice(
                .nodeRemoved, "node \(own) was removed from the cluster by the configuration in entry \(id)",
                fields: [.index(id.index.rawValue)])
        case .snapshotTaken(let id, let purged):
            tracer.info(
                .snapshotTaken, "took a snapshot at entry \(id); the log begins after entry \(purged)",
                fields: [.index(id.last.index.rawValue), .term(id.last.term.rawValue), .bytes(id.size)])
        case .snapshotFailed(let reason): tracer.warning(.snapshotFailed, reason, fields: [.reason(reason)])
        case .snapshotOffered(let peer, let id):
            tracer.info(
                .snapshotOffered, "node \(peer) needs entries that are compacted: offers the snapshot at entry \(id)",
                fields: [.peer(peer.rawValue), .index(id.last.index.rawValue), .bytes(id.size)])
        case .snapshotDelivered(let peer, let id):
            tracer.info(
                .snapshotDelivered, "node \(peer) has installed the snapshot at entry \(id)",
                fields: [.peer(peer.rawValue), .index(id.last.index.rawValue), .bytes(id.size)])
        case .snapshotInstalling(let id):
            tracer.notice(
                .snapshotReceived, "the leader's snapshot at entry \(id) was received: it replaces the log",
                fields: [.index(id.last.index.rawValue), .bytes(id.size)])
        case .snapshotInstalled(let id):
            tracer.notice(
                .snapshotInstalled, "the state machine has the state of the snapshot at entry \(id)",
                fields: [.index(id.last.index.rawValue), .bytes(id.size)])
        case .diskFilled(let reason):
            tracer.error(
                .diskFull,
                "node \(own) has no space for entries: \(reason); it resumes when there is space",
                fields: [.reason(reason)])
        case .diskFreed:
            tracer.notice(.diskFreed, "node \(own) has space for entries again")
        case .stateSpaceChanged(isLowOnSpace: true):
            tracer.warning(
                .diskLow,
                "node \(own) is low on space: its disk has less than raft.diskReserve free, or its state needs more "
                    + "memory; delete data, or add disk space or memory"
            )
        case .stateSpaceChanged(isLowOnSpace: false):
            tracer.notice(.diskFreed, "the disk of node \(own) has free space again: it is no longer low on space")
        case .machineHalted(let halt):
            tracer.error(
                .machineHalted,
                "the state machine of node \(own) has halted before entry \(halt.index): \(halt.reason); the node "
                    + "still votes and stores entries; \(halt.recoveryAdvice)",
                fields: [.index(halt.index.rawValue), .reason(halt.reason)])
        case .machineResumed(let index):
            tracer.notice(
                .machineResumed, "the state machine of node \(own) runs again: it has the state of entry \(index)",
                fields: [.index(index.rawValue)])
        case .peerSpaceChanged(let peer, true):
            tracer.warning(
                .peerFull, "node \(peer) has no space for entries, and gets none until it has: its log says why",
                fields: [.peer(peer.rawValue)])
        case .peerSpaceChanged(let peer, false):
            tracer.info(.peerFreed, "node \(peer) has space for entries again", fields: [.peer(peer.rawValue)])
        case .diskStalled(let milliseconds, let leadsOn):
            tracer.error(
                .diskStalled,
                leadsOn
                    ? "writes wait for leader \(own): its disk has not finished a write for \(milliseconds) ms, and "
                        + "no quorum has stored its entries without it"
                    : "node \(own) steps down: its disk has not finished a write for \(milliseconds) ms",
                fields: [.reason("a write has been pending for \(milliseconds) ms")])
        case .departureGivenUp(let peer):
            tracer.warning(
                .removalUndelivered, "node \(peer) was removed and could not be notified",
                fields: [.peer(peer.rawValue)])
        case .clusterFormed(let cluster):
            tracer.notice(.clusterFormed, "formed cluster \(cluster)", fields: [.identity("\(cluster)")])
        case .clusterAdopted(let cluster):
            tracer.notice(.clusterFormed, "joins cluster \(cluster)", fields: [.identity("\(cluster)")])
        case .formationWaiting(let missing):
            let ids = missing.map { "\($0)" }.joined(separator: ", ")
            tracer.notice(
                .formationWaiting, "to form the cluster, nodes \(ids) must answer", fields: [.reason("missing \(ids)")])
        case .formationRejected(let reason): tracer.error(.formationRejected, reason, fields: [.reason(reason)])
        case .namesakeFound(let other):
            tracer.error(
                .clusterNamesake,
                "node \(other.member.id) has the name of this cluster, but the identity \(other.cluster): possible "
                    + "split brain; see raftctl status",
                fields: [.peer(other.member.id.rawValue), .identity("\(other.cluster)")])
        case .votesWithheld(let milliseconds):
            tracer.info(
                .votesWithheld,
                "node \(own) may have promised its vote before its start: it does not vote for \(milliseconds) ms")
        case .leaseSuspended(let term):
            tracer.debug(
                .leaseSuspended, "leader \(own) began a transfer: its lease is revoked for term \(term)",
                fields: [.term(term.rawValue)])
        case .readsUnanswered(let leader, let count):
            tracer.info(
                .readsUnanswered, "leader \(leader.id) has not answered: \(count) reads are retried",
                fields: [.peer(leader.id.rawValue), .count(count)])
        case .protocolViolation(let reason): tracer.error(.protocolViolation, reason, fields: [.reason(reason)])
        }
    }
}

extension RaftStatus.Halt {
    fileprivate var recoveryAdvice: String {
        if isTemporary { return "it resumes when the write succeeds" }
        return switch cause {
        case .library: "raftctl status says whether it needs another library, or gets a snapshot"
        case .corruption: "it requests a snapshot from the leader: check the disk, and keep the data"
        case .divergence: "it resumes with a snapshot from the leader"
        case .release:
            "to continue, restart it with the release that wrote this data, or one that can read it, and keep its data"
        case .replay:
            "to continue, restart it with the previous release, and keep its data; if that release was the faulty one, "
                + "raftctl status says what to do"
        case .diskFull: "it resumes when there is space"
        case .skip: "it resumes when raftctl skip-entry is completed or cancelled"
        case .command:
            "to continue, restart it with more memory, or with a program that can apply the entry; if all members "
                + "have halted there, raftctl skip-entry rejects its command"
        case .other: "to continue, restart it with more memory, or with a program that can apply the entry"
        }
    }
}
