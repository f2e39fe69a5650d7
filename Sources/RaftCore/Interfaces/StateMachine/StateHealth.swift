/// The local condition of a ``StoredStateMachine``: corruption, problems and progress.
///
/// It is not replicated, so no result of a command may depend on it.
public struct StateHealth: Sendable {
    /// The first corruption that any call or view has found in the state, in one line; nil if there is none.
    ///
    /// The call itself throws a ``StorageError`` with the code `corrupt`. The node then gets a snapshot from another
    /// member, and ``StoredStateMachine/install(_:records:)`` resets this to nil (rule C18).
    ///
    /// ``StoredStateMachine/open()`` may set it instead of throwing, and return no records if it cannot read them. The
    /// node then neither reads the state nor applies commands to it. Keep the files as they are until the install.
    public var corruption: String?

    /// The problems that an operator should know of, although the state machine works.
    ///
    /// For a problem that the replicated state shows, use ``StateMachineMetric/problem``.
    public var problems: [RaftProblem]

    /// A number that changes while a long call makes progress, such as ``StoredStateMachine/open()`` or a large delete.
    ///
    /// As long as it changes, systemd's watchdog and start timeout do not mistake that call for a hang. Reads must not
    /// change it, or they would hide a hang.
    public var progress: UInt64

    public init(corruption: String? = nil, problems: [RaftProblem] = [], progress: UInt64 = 0) {
        self.corruption = corruption
        self.problems = problems
        self.progress = progress
    }
}
