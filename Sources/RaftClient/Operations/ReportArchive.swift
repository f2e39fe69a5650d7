import RaftCore

/// An archiver sends its report to the leader once a second, and before it exits with an error.
extension ReportArchive: OperatorCall {
    package struct Reply: Codable {
        package init() {}
    }

    package static let name = "archive"
    package static let policy = CallPolicy(role: .operate, target: .leader)

    package var isAudited: Bool { isRetired == true }
}
