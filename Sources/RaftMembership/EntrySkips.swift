/// The entries whose commands an operator has rejected, so that no state machine runs them (rule C22).
package struct EntrySkips: Hashable, Codable, Sendable {
    /// A request to every member to promise that it does not run an entry.
    package struct Request: Hashable, Codable, Sendable {
        package let index: LogIndex
        /// The end of the leader's log at that time. It keeps a promise for a cancelled request from counting again.
        package let madeAt: LogIndex

        package init(for index: LogIndex, madeAt: LogIndex) {
            self.index = index
            self.madeAt = madeAt
        }
    }

    package static let maximumCount = Membership.maximumMembers

    /// The request that is neither decided nor cancelled; nil if there is none.
    package var request: Request?
    /// The skipped entries. None is ever removed, because an offline member or an archive may still have it.
    package var decided: [LogIndex] = []

    package init() {}
}
