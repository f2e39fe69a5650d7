import RaftCore
import RaftMembership

/// The start of an exploration: the contents of the nodes' disks, and a prelude that happens first. Nodes recover
/// from their disks as in production.
package struct ModelRoot: Hashable, Sendable {
    /// One node's disk. The log starts with the committed configuration at index 1 in term 1, and commands follow.
    struct Disk: Hashable, Sendable {
        /// The terms of the entries after the configuration.
        var terms: [UInt64] = []
        var term: UInt64 = 1
        /// The node that got the vote in that term, counted from 1.
        var votedFor: Int?
        /// The commit index that the node knows.
        var committed: UInt64 = 1
        /// Entries up to this index were compacted into a snapshot.
        var compacted: UInt64 = 0

        /// The disk of a node that knows its cluster but has no entries and no configuration.
        static let outside = Disk(term: 0, committed: 0)
    }

    /// Events before the exploration starts. Nodes are counted from 0. Messages between the named nodes arrive in
    /// order, every write completes, and messages to other nodes are lost.
    enum Prelude: Hashable, Sendable {
        /// The first node wins an election. The prelude continues until nothing is left to do.
        case lead([Int])
        /// The first node wins an election. Its first messages as a leader are still in transit.
        case win([Int])
        /// The leader sends heartbeats. The replies are still in transit.
        case heartbeat(Int)
        /// The leader begins the first of `changes`. The prelude ends when `peer` appends the final configuration.
        case change(leader: Int, peer: Int)
    }

    package let name: String
    package let summary: String
    let disks: [Disk]
    var preludes: [Prelude] = []
    /// Whether requests carry only one entry each, so that entries are acknowledged one by one.
    var sendsSingleEntries = false
    /// The number of nodes that are members at the start, counted from the first; nil for all.
    var members: Int?
    /// Membership changes that may be requested from a leader.
    var changes: [[MembershipChange]] = []
    /// Nodes that are learners from the start, counted from 0.
    var learners: [Int] = []

    package var nodes: Int { disks.count }
    /// Whether all nodes are interchangeable.
    var isSymmetric: Bool { changes.isEmpty && members == nil && learners.isEmpty }

    /// Returns every root with this number of nodes.
    package static func all(nodes: Int) -> [ModelRoot] { roots.filter { $0.nodes == nodes } }

    package static func named(_ name: String, nodes: Int) -> ModelRoot? {
        all(nodes: nodes).first { $0.name == name }
    }
}

extension ModelRoot {
    static func member(_ slot: Int) -> Member { Member(id: NodeID(UInt64(slot) + 1), incarnation: 100) }
    static func slot(of member: Member) -> Int { Int(member.id.rawValue) - 1 }

    static let cluster = ClusterID(high: 7, low: 7)

    private func configurationEntry() throws -> [UInt8] {
        let records = disks.indices.prefix(members ?? disks.count).map {
            Membership.Record(member: Self.member($0), addresses: ["memory:\($0 + 1)"])
        }
        let voters = records.indices.filter { !learners.contains($0) }.map { records[$0].member.id }
        let membership = try Membership(members: records, voters: voters)
        return MembershipCodec.encode(ConfigurationPayload(cluster: Self.cluster, membership: membership))
    }

    /// Returns the disk of the node in `slot`: hard state and log.
    func disk(_ slot: Int) throws -> (HardState, EntryBatch) {
        let disk = disks[slot]
        var builder = EntryBatchBuilder(firstIndex: 1)
        if slot < members ?? disks.count || !disk.terms.isEmpty {
            builder.append(.configuration, term: 1, payload: try configurationEntry())
        }
        var last: UInt64 = 1
        for term in disk.terms {
            // A leader begins its term with a no-op.
            let payload: [UInt8] = [UInt8(truncatingIfNeeded: builder.nextIndex.rawValue)]
            builder.append(term == last ? .command : .noOp, term: Term(term), payload: term == last ? payload : [])
            last = term
        }
        let hard = HardState(
            cluster: Self.cluster, member: Self.member(slot), term: Term(disk.term),
            votedFor: disk.votedFor.map { Self.member($0 - 1) }, commitHint: LogIndex(disk.committed))
        return (hard, builder.finish())
    }
}
