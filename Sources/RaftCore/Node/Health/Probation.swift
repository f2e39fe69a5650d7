import RaftMembership

/// Keeps a node from serving until its release has been compared with the established one (rule H7).
///
/// `AuditPolicy` decides when the probation ends. A process has at most one, and none if an earlier
/// process of its executable has passed: a reference that crashes in a loop could keep it waiting for ever.
struct Probation: Sendable {
    /// A checksum of this node's executable; nil if it is unknown, and then there is no probation.
    private(set) var executable: UInt32?
    /// The commit index when the node had caught up; nil unless it is on probation.
    ///
    /// Earlier comparisons prove nothing, although a new host takes part in them while it replays the log.
    private(set) var start: LogIndex?
    /// Whether another executable has used the data last, and no comparison has confirmed the state since. A wrong
    /// state may outlive a rollback, and a probation may expire.
    var hasInheritedState = false
    private var isOver = false

    /// Records the executable, unless it is known.
    /// - Parameter hasPassed: Whether an earlier process of this executable has passed its probation.
    mutating func identify(_ executable: UInt32, hasChanged: Bool, hasPassed: Bool = false) {
        guard self.executable == nil else { return }
        self.executable = executable
        hasInheritedState = hasChanged
        isOver = hasPassed
    }

    /// Returns whether a node that has caught up may serve, and begins its probation if not.
    mutating func allowsServing(under audit: StateAudit, at commitIndex: LogIndex) -> Bool {
        guard !isOver, executable != nil else { return true }
        guard hasInheritedState || start != nil || audit.isOtherRelease(executable) else {
            // A node that has served for the established release keeps serving when that changes.
            isOver = audit.establishedRelease != nil
            return true
        }
        start = start ?? commitIndex
        return false
    }

    mutating func end() {
        isOver = true
        start = nil
    }
}
