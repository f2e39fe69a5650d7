/// A change of a cluster's members, such as the addition of a node.
///
/// Several changes in one call take effect together, by joint consensus (§6). They are applied in order, each to the
/// result of the one before.
public struct MembershipChange: Hashable, Sendable {
    /// The labels are the keys of the client protocol.
    package enum Operation: Hashable, Codable, Sendable {
        case add(node: NodeID, addresses: [String], kind: MemberKind)
        case promote(node: NodeID)
        case demote(node: NodeID)
        case remove(node: NodeID)
        case setVoters(nodes: [NodeID])
        case setAddresses(node: NodeID, addresses: [String])
        case raiseVersion
    }

    package let operation: Operation

    package init(operation: Operation) { self.operation = operation }

    /// Adds a node that is not a member yet. A new voter is a learner until it has caught up (D§4.2.1).
    public static func add(_ id: NodeID, addresses: [String], as kind: MemberKind = .voter) -> MembershipChange {
        MembershipChange(operation: .add(node: id, addresses: addresses, kind: kind))
    }

    /// Makes a learner a voter, as soon as it has caught up.
    public static func promote(_ id: NodeID) -> MembershipChange { MembershipChange(operation: .promote(node: id)) }

    /// Removes a member from the voters. A voter becomes a learner.
    public static func demote(_ id: NodeID) -> MembershipChange { MembershipChange(operation: .demote(node: id)) }

    /// Removes a member. The cluster remembers its highest incarnation, so that old data of this node cannot return
    /// (rule M7).
    public static func remove(_ id: NodeID) -> MembershipChange { MembershipChange(operation: .remove(node: id)) }

    /// Makes exactly these members the voters. Current voters that are not in the list are removed; learners stay.
    public static func setVoters(_ ids: [NodeID]) -> MembershipChange {
        MembershipChange(operation: .setVoters(nodes: ids))
    }

    /// Replaces the addresses at which peers reach a member (rule M8).
    public static func setAddresses(_ id: NodeID, _ addresses: [String]) -> MembershipChange {
        MembershipChange(operation: .setAddresses(node: id, addresses: addresses))
    }

    /// Activates the highest versions that all members support (rule C10). Needed only with `RaftOptions.holdsVersion`.
    ///
    /// Afterwards no node can be rolled back to an older release. It is rejected while some members support lower
    /// versions than others.
    public static var raiseVersion: MembershipChange { MembershipChange(operation: .raiseVersion) }
}

/// The role of a member in a configuration.
public enum MemberKind: String, Hashable, Codable, Sendable, CaseIterable {
    /// A member that stores the log, votes and can become leader.
    case voter
    /// A member that stores the log but does not vote (D§4.2.1).
    case learner
}

/// The reason why a membership change is rejected, in one line.
package struct MembershipChangeRejected: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

extension Membership {
    /// Returns the role of the member with this id, or nil if there is no such member.
    public func kind(of id: NodeID) -> MemberKind? {
        guard slot(of: id) != nil else { return nil }
        return isVoter(id) ? .voter : .learner
    }

    /// Returns the configuration that results from `changes`. It is never joint.
    ///
    /// - Parameters:
    ///   - dropsAutomaticIDs: Whether new ids may displace the records of removed automatic ids (rule M7).
    ///   - incarnation: Returns the incarnation of a node that is added.
    /// - Throws: `MembershipChangeRejected` if a change is not allowed.
    package func goal(
        of changes: [MembershipChange], dropsAutomaticIDs: Bool = false, incarnation: (NodeID) -> Incarnation
    ) throws(MembershipChangeRejected) -> Membership {
        var draft = MembershipDraft(self)
        for change in changes { try draft.apply(change, incarnation: incarnation) }
        return try draft.finish(dropsAutomaticIDs: dropsAutomaticIDs)
    }

    /// Returns the nodes that `changes` add. The leader asks them for their incarnations before it starts the change.
    package static func newMembers(in changes: [MembershipChange]) -> [(id: NodeID, addresses: [String])] {
        changes.compactMap { change in
            if case .add(let id, let addresses, _) = change.operation { (id, addresses) } else { nil }
        }
    }

    /// Returns the members that get other addresses by `changes`.
    package static func addressChanges(in changes: [MembershipChange]) -> [(id: NodeID, addresses: [String])] {
        changes.compactMap { change in
            if case .setAddresses(let id, let addresses) = change.operation { (id, addresses) } else { nil }
        }
    }
}

/// The configuration while changes are applied to it.
private struct MembershipDraft {
    private let origin: Membership
    private var records: [Membership.Record]
    private var voters: [NodeID]

    init(_ origin: Membership) {
        self.origin = origin
        records = origin.members
        voters = origin.voters
    }

    mutating func apply(
        _ change: MembershipChange, incarnation: (NodeID) -> Incarnation
    ) throws(MembershipChangeRejected) {
        switch change.operation {
        case .add(let id, let addresses, let kind):
            try add(Member(id: id, incarnation: incarnation(id)), addresses: addresses, as: kind)
        case .promote(let id):
            let at = try position(of: id)
            guard !voters.contains(id) else { throw MembershipChangeRejected("node \(id) is already a voter") }
            records[at].promoteWhenCaughtUp = false
            voters.append(id)
        case .demote(let id):
            let at = try position(of: id)
            guard voters.contains(id) else { throw MembershipChangeRejected("node \(id) is not a voter") }
            records[at].promoteWhenCaughtUp = false
            voters.removeAll { $0 == id }
        case .remove(let id):
            records.remove(at: try position(of: id))
            voters.removeAll { $0 == id }
        case .setVoters(let ids):
            for id in ids {
                let at = try position(of: id)
                records[at].promoteWhenCaughtUp = false
            }
            if let repeated = ids.first(where: { id in ids.count { $0 == id } > 1 }) {
                throw MembershipChangeRejected("node \(repeated) is named twice")
            }
            records.removeAll { voters.contains($0.member.id) && !ids.contains($0.member.id) }
            voters = ids
        case .setAddresses(let id, let addresses):
            records[try position(of: id)].addresses = try checked(addresses, of: id)
        // Only the leader knows the versions of the members.
        case .raiseVersion: break
        }
    }

    private mutating func add(
        _ member: Member, addresses: [String], as kind: MemberKind
    ) throws(MembershipChangeRejected) {
        let id = member.id
        guard id.rawValue != 0 else { throw MembershipChangeRejected(MembershipError.zeroID.description) }
        guard !records.contains(where: { $0.member.id == id }) else {
            throw MembershipChangeRejected("node \(id) is already a member")
        }
        if let highest = origin.highestIncarnations.first(where: { $0.id == id }), highest > member {
            throw MembershipChangeRejected(
                "node \(id) has older data than when it was last a member: move its data away, and restart it")
        }
        records.append(Membership.Record(member: member, addresses: try checked(addresses, of: id)))
        if kind == .voter { voters.append(id) }
    }

    private func position(of id: NodeID) throws(MembershipChangeRejected) -> Int {
        if let at = records.firstIndex(where: { $0.member.id == id }) { return at }
        let ids = records.map(\.member.id).sorted().map(\.description).joined(separator: ", ")
        throw MembershipChangeRejected("node \(id) is not a member: the members are \(ids)")
    }

    private func checked(_ addresses: [String], of id: NodeID) throws(MembershipChangeRejected) -> [String] {
        guard (1...16).contains(addresses.count) else {
            throw MembershipChangeRejected("node \(id) needs 1 to 16 addresses, not \(addresses.count)")
        }
        if let long = addresses.first(where: { $0.utf8.count > 1024 }) {
            throw MembershipChangeRejected(
                "an address of node \(id) has \(long.utf8.count) bytes: more than 1024 are not allowed")
        }
        return addresses
    }

    func finish(dropsAutomaticIDs: Bool) throws(MembershipChangeRejected) -> Membership {
        let retained = origin.highestIncarnations.map(\.id).filter { id in
            !dropsAutomaticIDs || !id.isAutomatic || origin.slot(of: id) != nil
        }
        let known = Set(retained).union(records.map(\.member.id))
        guard known.count <= Membership.maximumMembers else {
            throw MembershipChangeRejected(
                "this cluster has used \(known.count - 1) node ids, and \(Membership.maximumMembers) is the maximum: "
                    + "give the new node the id of a former member")
        }
        let fresh = records.map(\.member).filter { origin.slot(of: $0.id) != nil && origin.slot(of: $0) == nil }
        guard fresh.isEmpty || voters.contains(where: { id in !fresh.contains { $0.id == id } }) else {
            throw MembershipChangeRejected(
                "no voter would be left while node \(fresh[0].id) is replaced: it lost its data and must join again")
        }
        do {
            return try Membership(
                members: records, voters: voters, highestIncarnations: origin.highestIncarnations,
                versions: origin.versions)
        } catch {
            throw MembershipChangeRejected(
                error == .noVoter ? "no voter would be left: a configuration needs at least one" : error.description)
        }
    }
}
