/// The configuration of a cluster (§6): its members, which of them vote, and the incarnations of former members.
///
/// A configuration is stored in the log as an entry. It takes effect when the entry is appended, and the previous one
/// takes effect again if the entry is truncated (rule M2). Members are sorted by id.
public struct Membership: Hashable, Sendable {
    /// A member with its addresses and its role.
    public struct Record: Hashable, Codable, Sendable {
        public var member: Member
        /// The addresses at which peers reach the member, best first. For example `unix:/path`, `unix:@name`,
        /// `tcp:host:port` or `memory:name`.
        public var addresses: [String]
        /// Whether this learner becomes a voter as soon as it has caught up (D§4.2.1).
        public var promoteWhenCaughtUp: Bool
        /// Whether this voter of C-old remains as a learner when the joint configuration ends. Other voters that are
        /// not in C-new are removed.
        package var staysAsLearner: Bool
        /// Whether this learner has reported that its settings lack the autopilot, which therefore never removes it.
        /// A later leader could not ask it while it is offline (rule M13).
        package var isReadReplica: Bool

        package init(
            member: Member, addresses: [String], promoteWhenCaughtUp: Bool = false, staysAsLearner: Bool = false,
            isReadReplica: Bool = false
        ) {
            self.member = member
            self.addresses = addresses
            self.promoteWhenCaughtUp = promoteWhenCaughtUp
            self.staysAsLearner = staysAsLearner
            self.isReadReplica = isReadReplica
        }
    }

    /// All members, sorted by id. Each id occurs once.
    public internal(set) var members: [Record]
    /// The ids of the voters, sorted; in a joint configuration, of the voters of C-new.
    public internal(set) var voters: [NodeID]
    /// The ids of the voters of C-old, sorted; nil unless the configuration is joint.
    public internal(set) var outgoingVoters: [NodeID]?
    /// The highest incarnation that each id has ever had, including former members (rule M7).
    ///
    /// Configured ids come first, sorted. Automatic ids follow, those of former members in the order of their removal.
    package private(set) var highestIncarnations: [Member]
    /// The versions that every member knows and that the cluster therefore uses (rules C10, L13).
    package var versions: Versions
    /// The other members in the backup from which this cluster was restored, for their roles; nil once the restored
    /// node has added its peers, and in all other clusters (rule M12). While it is set, that node is the only member.
    package var pendingRestore: [Record]?
    /// The number of voters that a new or restored cluster needs before it accepts commands; nil once it has had them,
    /// and without the autopilot (rule M14).
    package var awaitedVoters: Int?
    /// The storage of ``audit``; nil while that is empty.
    private var stateAudit: BoxedAudit?
    /// The members whose states were found wrong (rule H4).
    package var audit: StateAudit {
        get { stateAudit?.audit ?? StateAudit() }
        set { stateAudit = newValue == StateAudit() ? nil : .value(newValue) }
    }
    /// The version of the state machine that the cluster uses. It never decreases (rule C10).
    public var machineVersion: Int { versions.machine }
    /// The feature level that the cluster uses, and that every member supports. It never decreases (rule L13).
    public var featureLevel: Int { versions.features }

    /// The maximum number of ids in a configuration, including those of former members.
    package static let maximumMembers = 1024

    /// Creates the empty configuration of a node that does not belong to a cluster yet (rule M5).
    package init() {
        members = []
        voters = []
        outgoingVoters = nil
        highestIncarnations = []
        versions = .first
    }

    /// Creates a configuration.
    ///
    /// - Throws: `MembershipError` if an id is 0 or occurs twice, if a voter is not a member, or if there are no
    ///   voters.
    package init(
        members: [Record], voters: [NodeID], outgoingVoters: [NodeID]? = nil, highestIncarnations: [Member] = [],
        versions: Versions = .first
    ) throws(MembershipError) {
        let members = members.sorted { $0.member.id < $1.member.id }
        for (offset, record) in members.enumerated() {
            if record.member.id.rawValue == 0 { throw .zeroID }
            if offset > 0, members[offset - 1].member.id == record.member.id { throw .duplicate(record.member.id) }
        }
        func half(_ ids: [NodeID]) throws(MembershipError) -> [NodeID] {
            let ids = ids.sorted()
            if ids.isEmpty { throw .noVoter }
            for (offset, id) in ids.enumerated() {
                if offset > 0, ids[offset - 1] == id { throw .duplicate(id) }
                guard members.contains(where: { $0.member.id == id }) else { throw .voterIsNotMember(id) }
            }
            return ids
        }
        self.members = members
        self.voters = try half(voters)
        self.outgoingVoters = if let outgoingVoters { try half(outgoingVoters) } else { nil }
        self.versions = versions
        self.highestIncarnations = highestIncarnations
        recordIncarnations(of: members.map(\.member))
    }

    /// Raises ``highestIncarnations`` to the incarnations of these members (rule M7).
    ///
    /// Beyond ``maximumMembers`` records, the oldest ones of removed automatic ids are dropped.
    mutating func recordIncarnations(of members: [Member]) {
        let count = highestIncarnations.count
        for member in members {
            if let at = highestIncarnations.firstIndex(where: { $0.id == member.id }) {
                highestIncarnations[at].incarnation = max(highestIncarnations[at].incarnation, member.incarnation)
            } else {
                highestIncarnations.append(member)
            }
        }
        var automatic = highestIncarnations.filter(\.id.isAutomatic)
        // Only a new id reorders the records. Otherwise each removal would need a further configuration.
        if highestIncarnations.count > count {
            let former = automatic.filter { slot(of: $0.id) == nil }
            let excess = max(0, highestIncarnations.count - Self.maximumMembers)
            automatic = former.dropFirst(excess) + automatic.filter { slot(of: $0.id) != nil }
        }
        highestIncarnations = highestIncarnations.filter { !$0.id.isAutomatic }.sorted() + automatic
    }

    /// Clears the pending promotion of a learner.
    package mutating func cancelPromotion(of id: NodeID) {
        if let slot = slot(of: id) { members[slot].promoteWhenCaughtUp = false }
    }

    /// Records whether the member in a slot is a read replica.
    package mutating func setReadReplica(_ isReadReplica: Bool, at slot: Int) {
        members[slot].isReadReplica = isReadReplica
    }

    /// Whether there are no members, because the node does not belong to a cluster yet.
    public var isEmpty: Bool { members.isEmpty }
    /// Whether this is a joint configuration, C-old,new (§6).
    public var isJoint: Bool { outgoingVoters != nil }

    /// Returns the slot of `member`, or nil if no member has this id and this incarnation.
    ///
    /// A *slot* is a position in ``members``, by which the engine and `Quorum` refer to a member.
    package func slot(of member: Member) -> Int? {
        guard let slot = slot(of: member.id), members[slot].member == member else { return nil }
        return slot
    }

    /// Returns the slot of the member with this id, of any incarnation.
    package func slot(of id: NodeID) -> Int? {
        members.firstIndex { $0.member.id == id }
    }

    /// Returns whether the member with this id votes; in a joint configuration, in C-old or in C-new.
    public func isVoter(_ id: NodeID) -> Bool {
        voters.contains(id) || (outgoingVoters?.contains(id) ?? false)
    }

    /// Returns whether the member with this id and this incarnation votes; in a joint configuration, in C-old or in
    /// C-new.
    public func isVoter(_ member: Member) -> Bool {
        slot(of: member) != nil && isVoter(member.id)
    }

    /// Returns whether `quorum` equals ``quorum``. Allocates nothing, for checks that run after each step.
    package func hasQuorum(_ quorum: Quorum) -> Bool {
        func isSame(_ ids: [NodeID], _ slots: [Int]) -> Bool {
            guard ids.count == slots.count else { return false }
            for position in ids.indices where slot(of: ids[position]) != slots[position] { return false }
            return true
        }
        guard isSame(voters, quorum.incoming) else { return false }
        guard let outgoingVoters, let outgoing = quorum.outgoing else {
            return outgoingVoters == nil && quorum.outgoing == nil
        }
        return isSame(outgoingVoters, outgoing)
    }

    /// The quorum rule of this configuration.
    package var quorum: Quorum {
        func slots(_ ids: [NodeID]) -> [Int] { ids.compactMap { slot(of: $0) } }
        return Quorum(incoming: slots(voters), outgoing: outgoingVoters.map(slots))
    }
}

extension Membership: Codable {
    /// Decodes a configuration. Throws if it is neither empty nor valid.
    public init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        let members = try fields.decode([Record].self, forKey: .members)
        let voters = try fields.decode([NodeID].self, forKey: .voters)
        let outgoing = try fields.decodeIfPresent([NodeID].self, forKey: .outgoingVoters)
        let highest = try fields.decode([Member].self, forKey: .highestIncarnations)
        let versions = try fields.decode(Versions.self, forKey: .versions)
        let longest = max(members.count, voters.count, outgoing?.count ?? 0, highest.count)
        guard longest <= Self.maximumMembers else { throw decoder.corrupted("\(longest) members are too many") }
        guard UInt32(exactly: versions.machine) != nil, UInt32(exactly: versions.features) != nil else {
            throw decoder.corrupted("a version is out of range")
        }
        guard longest > 0 else {
            self.init()
            return
        }
        do {
            try self.init(
                members: members, voters: voters, outgoingVoters: outgoing, highestIncarnations: highest,
                versions: versions)
        } catch {
            throw decoder.corrupted("\(error)")
        }
        pendingRestore = try fields.decodeIfPresent([Record].self, forKey: .pendingRestore)
        awaitedVoters = try fields.decodeIfPresent(Int.self, forKey: .awaitedVoters)
        audit = try fields.decodeIfPresent(StateAudit.self, forKey: .stateAudit) ?? StateAudit()
    }
}

/// The reason why a set of members is not a valid configuration.
package struct MembershipError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package static let zeroID = MembershipError(description: "node id 0 is not allowed: ids start at 1")
    package static let noVoter = MembershipError(description: "a configuration needs at least one voter")
    package static func duplicate(_ id: NodeID) -> MembershipError {
        MembershipError(description: "node \(id) is named twice")
    }
    package static func voterIsNotMember(_ id: NodeID) -> MembershipError {
        MembershipError(description: "voter \(id) is not among the members")
    }
}

extension Membership {
    /// Returns whether a node was a member, and is none any more.
    package func hasRemoved(_ id: NodeID) -> Bool {
        slot(of: id) == nil && highestIncarnations.contains { $0.id == id }
    }
}
