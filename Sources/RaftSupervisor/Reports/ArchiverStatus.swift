package import RaftMembership

/// An archiver's report of what its archive has on disk.
package struct ReportArchive: Hashable, Codable, Sendable {
    /// The cluster to which the archive belongs.
    package var cluster: ClusterID
    /// The last index that is synced to the archive; nil if it stores no entries.
    package var stored: LogIndex?
    /// The last index whose state a restore can reach. It is zero without an intact full backup, and nil like `stored`.
    package var restorable: LogIndex?
    /// The reason why the last full backup has failed, or why the archiver has stopped; nil if there is no failure.
    package var failure: String?
    /// True if an operator has said that no further reports are expected; otherwise nil.
    package var isRetired: Bool?

    package init(cluster: ClusterID, stored: LogIndex? = nil, restorable: LogIndex? = nil, failure: String? = nil) {
        self.cluster = cluster
        self.stored = stored
        self.restorable = restorable
        self.failure = failure
    }
}

/// An archiver's latest report, which members relay to each other so that it survives a failover.
package struct ArchiverStatus: Hashable, Codable, Sendable {
    package let report: ReportArchive
    /// The term of the leader that has received it, and its sequence number in that term. Together they order the
    /// reports.
    package let term: Term
    package let number: UInt64

    package init(_ report: ReportArchive, term: Term, number: UInt64) {
        self.report = report
        self.term = term
        self.number = number
    }
}
