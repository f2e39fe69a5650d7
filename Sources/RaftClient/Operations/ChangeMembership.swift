public import RaftCore
public import RaftMembership

/// Changes the membership in one step (§6).
package struct ChangeMembership: OperatorCall {
    package typealias Reply = LoggedMembership
    package static let name = "change"
    package static let policy = CallPolicy(role: .operate, target: .leader, isChange: true)

    private let operations: [MembershipChange.Operation]
    /// The position of the configuration that the change is based on; nil for any.
    package let expected: LogID?

    package var changes: [MembershipChange] { operations.map(MembershipChange.init(operation:)) }

    package init(_ changes: [MembershipChange], expected: LogID? = nil) {
        operations = changes.map(\.operation)
        self.expected = expected
    }

    /// Limits the lists, because the driver's work grows faster than they do. Keeps credentials out of the audit log.
    package func validate() throws(RaftError) {
        func check(_ count: Int, _ items: String, atMost limit: Int) throws(RaftError) {
            guard count > limit else { return }
            throw RaftError(.changeRejected, "the change has \(count) \(items), but at most \(limit) are allowed")
        }
        try check(operations.count, "operations", atMost: Membership.maximumMembers)
        for operation in operations {
            switch operation {
            case .setVoters(let ids): try check(ids.count, "voters", atMost: Membership.maximumMembers)
            case .add(_, let addresses, _), .setAddresses(_, let addresses):
                try check(addresses.count, "addresses for one node", atMost: Int(UInt8.max))
                do throws(TransportError) {
                    for address in addresses { try MemberAddress.checkCredentials(in: address) }
                } catch {
                    throw RaftError(.changeRejected, error.message)
                }
            case .promote, .demote, .remove, .raiseVersion: break
            }
        }
    }
}

extension RaftClient {
    /// Adds, promotes, demotes and removes members in one change (§6).
    ///
    /// New voters must first receive the log, so set a timeout that is long enough.
    /// - Returns: The new configuration, which is committed, and its position.
    @discardableResult
    public func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID? = nil
    ) async throws(RaftError) -> LoggedMembership {
        try await call(ChangeMembership(changes, expected: expected))
    }
}
