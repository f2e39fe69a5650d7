import RaftMembership

/// Metadata about members that is not in the configuration: their client addresses, and when they were last heard from.
struct PeerDirectory {
    /// The client addresses of this node.
    let ownClientAddresses: [String]
    /// The client addresses that members sent when they connected.
    private(set) var clientAddresses: [NodeID: [String]] = [:]
    /// The time of the last message from each member. It is recorded in every role.
    private var heard: [(id: NodeID, at: Instant)] = []
    /// The start time of this node.
    let started: Instant

    init(ownClientAddresses: [String], started: Instant) {
        self.ownClientAddresses = ownClientAddresses
        self.started = started
    }

    mutating func connected(_ id: NodeID, clientAddresses addresses: [String]) { clientAddresses[id] = addresses }

    mutating func disconnected(_ id: NodeID, isMember: Bool) {
        // A peer that connects with a new node id each time must not fill the memory.
        if !isMember { clientAddresses[id] = nil }
    }

    /// Records a message from a node.
    /// - Parameter isMember: Evaluated for a new node only. Other nodes are not remembered, so that the list stays
    ///   short.
    mutating func heard(from id: NodeID, at now: Instant, isMember: @autoclosure () -> Bool) {
        if let position = heard.firstIndex(where: { $0.id == id }) {
            heard[position].at = now
        } else if isMember() {
            heard.append((id, now))
        }
    }

    /// Forgets the automatic ids that are not members, because each replaced host leaves one behind.
    mutating func forgetAutomaticIDs(outside membership: Membership) {
        heard.removeAll { $0.id.isAutomatic && membership.slot(of: $0.id) == nil }
    }

    /// Returns the nanoseconds since the last message from a member, or since this node's start if there was none.
    func silence(of id: NodeID, at now: Instant) -> UInt64 { now - (heard.first { $0.id == id }?.at ?? started) }

    /// Returns the leader with its client addresses; nil if none is known.
    func leaderHint(_ engine: RaftEngine) -> LeaderHint? {
        guard let leader = engine.leader else { return nil }
        let addresses = leader == engine.member ? ownClientAddresses : clientAddresses[leader.id] ?? []
        return LeaderHint(id: leader.id, clientAddresses: addresses)
    }

    /// Returns a text that names the voters whose silence prevents an election; nil if enough may be running.
    func missingQuorum(_ engine: RaftEngine, at now: Instant) -> String? {
        let members = engine.membership.members
        let silences = members.map(\.member.id).map { $0 == engine.member.id ? 0 : silence(of: $0, at: now) }
        // Long enough for several elections. In each of them, a candidate contacts all voters.
        let silenceLimit = 4 * engine.options.electionTimeout.upperBound
        for half in [engine.quorum.incoming, engine.quorum.outgoing ?? []] {
            let silent = half.filter { silences[$0] > silenceLimit }
            let needed = half.count / 2 + 1
            guard half.count - silent.count < needed, let shortest = silent.map({ silences[$0] }).min() else {
                continue
            }
            let nodes = silent.map { members[$0].member.id }.subjectWithHave
            return
                "\(needed) of \(half.count) voters are needed; \(nodes) not been heard from for "
                + "\(shortest / 1_000_000_000) s: start the nodes that are down, or see “Quorum loss” in "
                + "the guide “Quorum problems”"
        }
        return nil
    }
}

extension [NodeID] {
    /// A text such as `node 2 has` or `nodes 2, 3 and 4 have`.
    var subjectWithHave: String {
        guard let last, count > 1 else { return "node \(first ?? 0) has" }
        return "nodes \(dropLast().map { "\($0)" }.joined(separator: ", ")) and \(last) have"
    }
}
