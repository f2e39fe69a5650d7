@testable import RaftCore
import RaftMembership

// A leader with changes of its membership, and the replies of its peers.
extension TestEngine {
    /// Returns the leader of term 2, with a committed entry of that term.
    static func leader(
        _ id: UInt64 = 1, _ membership: Membership = three, with voters: [UInt64] = [2],
        versions: Versions = .first, options: RaftOptions = RaftOptions()
    ) throws -> TestEngine {
        var leader = try TestEngine(id, membership, versions: versions, options: options)
        leader.lead(with: voters)
        leader.settle(voters)
        return leader
    }

    static func added(_ id: UInt64, as kind: MemberKind = .voter) -> MembershipChange {
        .add(NodeID(id), addresses: ["memory:\(id)"], as: kind)
    }

    /// Requests a change. The incarnations of new members are known unless the leader `asks` for them.
    @discardableResult
    mutating func change(
        _ changes: MembershipChange..., call: UInt64 = 1, expected: LogID? = nil, asks: Bool = false
    ) -> Effects {
        let known = Membership.newMembers(in: changes).map { Self.member($0.id.rawValue) }
        return step(
            .changeRequested(
                CallID(rawValue: call), ChangeRequest(changes, expected: expected, known: asks ? [] : known)))
    }

    @discardableResult
    mutating func transfer(to target: NodeID? = nil, call: UInt64 = 1, givesUp: Bool = false) -> Effects {
        step(.transferRequested(CallID(rawValue: call), to: target, givesUp: givesUp))
    }

    /// Returns the progress of a peer, even of a removed one.
    func peer(_ id: UInt64) -> Progress? { engine.progress.first { $0.member.id == NodeID(id) } }

    /// Lets the peer acknowledge the whole log. Without the autopilot, a learner has also reported its health by then.
    @discardableResult
    mutating func acknowledge(_ id: UInt64) -> Effects {
        guard let peer = peer(id), let slot = engine.peerSlot(of: peer.member) else { return Effects() }
        if engine.autopilotVoters == nil, !engine.membership.isVoter(peer.member), peer.reportedFaults == nil {
            engine.peers[slot].reportedFaults = []
        }
        return receive(
            .appendReply(
                AppendReply(
                    term: engine.term, attempt: peer.attempt, sequence: peer.sequence,
                    outcome: .matched(engine.log.last.index))), from: id)
    }

    /// Lets the disk and these peers continue until they have the whole log.
    @discardableResult
    mutating func settle(_ peers: [UInt64]) -> Effects {
        var effects = persist()
        for _ in 0..<20 {
            let late = peers.filter { id in peer(id).map { $0.matchIndex < engine.log.last.index } ?? false }
            if late.isEmpty { break }
            for id in late { effects += acknowledge(id) + persist() }
        }
        return effects
    }

    /// Lets the peer answer the last heartbeat.
    @discardableResult
    mutating func answerHeartbeat(_ id: UInt64, accepted: LogIndex? = nil) -> Effects {
        guard let peer = peer(id), engine.role == .leader else { return Effects() }
        return receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: engine.term, attempt: peer.attempt, round: engine.reads.round, hasMatch: true,
                    accepted: accepted ?? peer.matchIndex, matched: peer.matchIndex)), from: id)
    }

    /// Sends this number of heartbeats, which `peers` answer.
    @discardableResult
    mutating func beat(_ peers: [UInt64], times: Int = 1) -> Effects {
        var effects = Effects()
        for _ in 0..<times where engine.role == .leader {
            let due = engine.times.heartbeat
            while engine.role == .leader, engine.times.heartbeat == due { effects += deadline() }
            for id in peers { effects += answerHeartbeat(id) }
        }
        return effects
    }

    /// Returns a request of the leader of `term` with these configurations, each written in term `written`.
    func append(
        _ term: Term, after previous: LogID, configurations: [Membership], written: Term? = nil,
        commit: LogIndex = .zero, sequence: UInt64 = 1
    ) -> Message {
        var builder = EntryBatchBuilder(firstIndex: previous.index.next)
        for membership in configurations { Self.append(membership, term: written ?? term, to: &builder) }
        return .appendEntries(
            AppendEntries(
                term: term, attempt: 1, sequence: sequence, previous: previous, leaderCommit: commit,
                entries: builder.finish()))
    }
}

extension CallOutcome {
    /// The reason if the call has failed.
    var failure: String? { if case .failed(let reason) = self { reason } else { nil } }
    var unknown: String? { if case .unknown(let reason) = self { reason } else { nil } }
    var membership: Membership? { if case .changed(let logged) = self { logged.membership } else { nil } }
}
