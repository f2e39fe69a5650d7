import RaftMembership

/// The answers of members to the greetings of this node, and the term in these greetings (rules M10, N6).
struct Greetings {
    /// The hard state that was on disk when the node started.
    let recoveredHardState: HardState
    /// The term in the greetings of this node. It is durable.
    var term: Term
    /// Members that have accepted this node.
    private var accepting: [NodeID] = []
    /// Members that have answered that this node has lost data.
    private var objecting: [NodeID] = []

    init(_ recovered: HardState) {
        recoveredHardState = recovered
        term = recovered.term
    }

    /// The number of members that object to this node.
    var objections: Int { objecting.count }

    /// Whether this node may have lost data: a member has objected, and no member has accepted the node.
    var isDoubted: Bool { !objecting.isEmpty && accepting.isEmpty }

    /// Keeps the last answer of `peer`.
    mutating func record(_ peer: NodeID, objects: Bool) {
        accepting.removeAll { $0 == peer }
        objecting.removeAll { $0 == peer }
        if objects { objecting.append(peer) } else { accepting.append(peer) }
    }
}
