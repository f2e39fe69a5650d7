import RaftMembership

/// The consistency that a read asks for.
package enum ReadKind: Hashable, Sendable {
    /// Confirmed by a quorum (§8, D§6.4).
    case linearizable
    /// Linearizable. The leader answers from its clock while it has a lease (D§6.4.1), and asks a quorum otherwise.
    case lease
    /// Linearizable, served by any member that knows a leader (rule R7).
    case follower
    /// From a state that is at most `atMost` nanoseconds old.
    case stale(atMost: UInt64)
    /// From a state of any age. The engine checks nothing.
    case anyAge

    /// Returns the proof for a read whose state a quorum confirms to have been current at `instant`.
    func proof(confirmedFor instant: Instant) -> ReadProof {
        if case .stale(let atMost) = self {
            .age(since: instant, atMost: atMost)
        } else {
            .round
        }
    }
}

/// The evidence that the answer to a read is fresh enough, such as a lease.
package enum ReadProof: Hashable, Sendable {
    /// A quorum confirmed the read, which stays true forever, or the read accepts any age.
    case round
    /// The leader's lease, which must still be valid after the read was executed (rule R4).
    case lease
    /// The state was current at `since`, by this node's clock. The read fails if the state is more than `atMost`
    /// nanoseconds old.
    case age(since: Instant, atMost: UInt64)
}

/// The origin of a request for a read index: a call on this node, or another node.
enum ReadRequester: Hashable, Sendable {
    case call(ReadID)
    case peer(PeerReadRequest)

    /// A number that identifies the request among others from the same origin.
    var number: UInt64 {
        switch self {
        case .call(let id): id.rawValue
        case .peer(let request): request.number
        }
    }

    /// The peer's request; nil for a call on this node.
    var peerRequest: PeerReadRequest? { if case .peer(let request) = self { request } else { nil } }
}

/// A request for a read index from a peer.
struct PeerReadRequest: Hashable, Sendable {
    var member: Member
    var start: UInt64
    var number: UInt64
    var asked: Instant
}

/// The ReadIndex queue of a leader (D§6.4). Each read records the commit index at its arrival. A round of heartbeats
/// that started after its arrival confirms it (rule R1), and one round confirms all reads that wait for it.
struct PendingReads: Hashable, Sendable {
    struct Read: Hashable, Sendable {
        var requester: ReadRequester
        /// The index that must be applied before the read is answered.
        var index: LogIndex
        /// The first round that confirms the read. Later rounds do too.
        var round: UInt64
        var proof: ReadProof
    }

    struct Held: Hashable, Sendable {
        var requester: ReadRequester
        var kind: ReadKind
    }

    /// The number of the last round that was started. No two rounds have the same number (rule R2).
    var round: UInt64 = 0
    /// The number of the last round that a quorum confirmed.
    private(set) var confirmedRound: UInt64 = 0
    /// Reads that arrived before this leader committed an entry of its term (rule C8).
    var held: [Held] = []
    /// Reads that wait for their round, in the order of their rounds.
    var unconfirmed: [Read] = []
    /// Confirmed reads that wait until their index is ordered to be applied.
    var confirmed: [Read] = []

    /// Records that a quorum confirmed `round`, and returns the reads that waited for it or for an earlier round.
    mutating func confirm(through round: UInt64) -> [Read] {
        confirmedRound = round
        let count = unconfirmed.prefix { $0.round <= round }.count
        guard count > 0 else { return [] }
        let reads = Array(unconfirmed.prefix(count))
        unconfirmed.removeFirst(count)
        return reads
    }

    /// Removes the request of a peer whose round has not started, because the reply to its next request serves both
    /// (rule R9). A request whose round is running stays: under load, none would be answered otherwise.
    mutating func removeRequest(of peer: Member) {
        let started = round
        held.removeAll { $0.requester.peerRequest?.member == peer }
        unconfirmed.removeAll { $0.round > started && $0.requester.peerRequest?.member == peer }
    }

    /// Removes all reads, and returns their origins.
    mutating func removeAll() -> [ReadRequester] {
        defer {
            held = []
            unconfirmed = []
            confirmed = []
        }
        return held.map(\.requester) + (unconfirmed + confirmed).map(\.requester)
    }
}
