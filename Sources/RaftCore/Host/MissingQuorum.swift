import RaftMembership

/// The time of the last message from each member. It is recorded in every role.
struct PeerContacts {
    private var heard: [(id: NodeID, at: Instant)] = []

    func last(_ id: NodeID) -> Instant? { heard.first { $0.id == id }?.at }

    /// - Parameter isMember: evaluated for a new node only. Other nodes are not remembered, so that the list stays
    ///   short.
    mutating func note(_ id: NodeID, at now: Instant, isMember: @autoclosure () -> Bool) {
        if let at = heard.firstIndex(where: { $0.id == id }) {
            heard[at].at = now
        } else if isMember() {
            heard.append((id, now))
        }
    }
}

extension Driver {
    /// Returns the reason why no leader can be elected; nil if enough voters may be running and answer in time.
    func reasonForNoLeader() -> String? {
        // Without a leader, a voter hears from all other running voters. A node that does not vote may hear from none
        // of them.
        guard engine.mayCampaign else { return nil }
        let members = engine.membership.members
        // If a member has never been heard from, its silence is counted from this node's start.
        let silences = members.map { record in
            record.member.id == node ? 0 : now - (directory.contacts.last(record.member.id) ?? observers.started)
        }
        // Long enough for several elections. In each of them, a candidate contacts all voters.
        let silenceLimit = 4 * options.electionTimeout.upperBound
        for half in [engine.quorum.incoming, engine.quorum.outgoing ?? []] {
            let silent = half.filter { silences[$0] > silenceLimit }
            let needed = half.count / 2 + 1
            guard half.count - silent.count < needed, let shortest = silent.map({ silences[$0] }).min() else {
                continue
            }
            let nodes = Self.list(silent.map { members[$0].member.id })
            return
                "\(needed) of \(half.count) voters are needed; \(nodes) not been heard from for "
                + "\(shortest / 1_000_000_000) s: start what is down, or see “When the quorum is lost” in the guide "
                + "“Emergencies”"
        }
        return observers.slowness.distantVoter.map { describeRoundTrip(to: $0.id, of: $0.time) }
    }

    /// Returns a text such as `node 2 has` or `nodes 2, 3 and 4 have`.
    static func list(_ ids: [NodeID]) -> String {
        guard let last = ids.last, ids.count > 1 else { return "node \(ids.first ?? 0) has" }
        return "nodes \(ids.dropLast().map { "\($0)" }.joined(separator: ", ")) and \(last) have"
    }
}
