public import RaftMembership

/// An event that `follow` delivers together with its ``FollowPosition``.
public enum FollowEvent<State: Sendable, Output: Sendable>: Sendable {
    /// The loaded state, which replaces all earlier states and outputs.
    ///
    /// It comes first unless the reader resumes, and again after each gap in the outputs.
    case state(State)
    /// The output of the next command that passes the filter.
    case output(Output)
    /// A later position, after 1,024 outputs in a row that the filter has excluded.
    ///
    /// Keep it like any other position. Otherwise a reader of rare outputs falls behind those that a node keeps, and
    /// cannot resume.
    case progress
}

extension FollowEvent: Equatable where State: Equatable, Output: Equatable {}

/// The position of a ``FollowEvent`` in the log, from which a reader can resume on any member.
///
/// Its text suits the `id` of a server-sent event, and so the header `Last-Event-ID`.
public struct FollowPosition: Hashable, Sendable {
    /// The cluster whose log has the entry. A restore or a recovery makes a new one, which reuses indexes.
    public let cluster: ClusterID
    /// The index of the output's command, or of the last entry whose effects the state has.
    public let index: LogIndex
}

extension FollowPosition: LosslessStringConvertible {
    /// The cluster and the index, with a hyphen between them.
    public var description: String { "\(cluster)-\(index.rawValue)" }

    /// Creates a position from its ``description``. Returns nil for other text.
    public init?(_ description: String) {
        let parts = description.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let cluster = ClusterID(String(parts[0])), let index = UInt64(parts[1]) else {
            return nil
        }
        self.init(cluster: cluster, index: LogIndex(index))
    }
}
