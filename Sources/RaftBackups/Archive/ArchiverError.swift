package import RaftCore

/// An error that stops an `Archiver`, because a retry would fail again.
package enum ArchiverError: Error {
    /// The cluster rejects the request for entries, or this release cannot decode them.
    case requestFailed(RaftError)
    /// The cluster's history has diverged from the archive.
    case diverged(message: String)

    var message: String {
        switch self {
        case .requestFailed(let error): error.message
        case .diverged(let message): message
        }
    }

    /// Returns the error for a cluster that has lost committed entries, and kept its identity.
    static func setBack(_ finding: String) -> ArchiverError {
        .diverged(
            message: "\(finding), so the cluster's disks were rolled back: keep this archive, which has the lost "
                + "writes, and continue in another directory")
    }
}
