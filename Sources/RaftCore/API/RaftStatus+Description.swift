import RaftMembership

extension RaftStatus: CustomStringConvertible {
    /// A one-line summary: `node 1 is follower in term 3, leader 2, commit 10, applied 9, last 12, voters 1, 2 (7@2)`.
    /// A full disk, a halted machine and the reason why the node has stopped follow at the end.
    public var description: String {
        let leader = leader.map { "leader \($0.id)" } ?? "no leader"
        let members = membership.isEmpty ? "no members yet" : "\(Driver.describe(membership)) (\(membershipID))"
        let open = membership.isEmpty || isMembershipCommitted ? "" : ", not committed"
        var text =
            "node \(node) is \(role.rawValue) in term \(term), \(leader), commit \(commitIndex), "
            + "applied \(appliedIndex), last \(lastIndex), \(members)\(open)"
        if isDiskFull { text += ", disk full" }
        if let halt { text += ", machine halted before entry \(halt.index)" }
        if let failure { text += ", stopped: \(failure)" }
        return text
    }
}
