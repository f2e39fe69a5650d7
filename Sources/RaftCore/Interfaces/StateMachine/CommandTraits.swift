/// The properties of a command that a node needs before it appends the command to the log.
///
/// They depend on the command alone, never on the state. Return them from ``StateMachineCodec/traits(of:)``, and name
/// only those that differ from the default:
///
/// ```swift
/// static func traits(of command: Command) -> CommandTraits {
///     if case .setLimit = command { CommandTraits(role: .operate) } else { CommandTraits() }
/// }
/// ```
public struct CommandTraits: Hashable, Sendable {
    /// The version of the state machine that the command needs (rule C9).
    ///
    /// The command is rejected until the cluster uses that version.
    public var version: Int

    /// The role that a client needs for the command (rule N3). The minimum is `write`.
    ///
    /// Use `operate` for a command that changes limits, or that only the node itself should propose. The member that
    /// receives the command from a client checks it. Calls in the node's process are not checked.
    public var role: ClientRole

    /// An estimate of the longest time that applying the command can take; zero if it is always quick.
    ///
    /// A node limits the sum for the commands of remote clients that are in the log, and serves their connections round
    /// robin. This way no client waits behind thousands of slow commands.
    public var maximumDuration: Duration

    /// Whether the command is accepted while the cluster is low on disk space or memory (rule D15).
    ///
    /// Use true for commands that delete. Only a ``StoredStateMachine`` is ever low.
    public var freesSpace: Bool

    /// Whether only the holder of the leader's ``WriteLock`` may propose the command (rule P11).
    ///
    /// Every member rejects it from all other callers. Use true for a command that skips a limit of ordinary ones.
    public var needsWriteLock: Bool

    /// The maximum number of bytes that the command can write to an on-disk state, beyond its own encoded size
    /// (rule D15).
    ///
    /// Set it for a small command that writes much, such as one that copies data. A node reserves that much disk space
    /// until the command is applied. That also holds if ``freesSpace`` is true.
    public var maximumGrowth: Int

    public init(
        version: Int = 1, role: ClientRole = .write, maximumDuration: Duration = .zero, freesSpace: Bool = false,
        maximumGrowth: Int = 0, needsWriteLock: Bool = false
    ) {
        self.version = version
        self.role = role
        self.maximumDuration = maximumDuration
        self.freesSpace = freesSpace
        self.needsWriteLock = needsWriteLock
        self.maximumGrowth = maximumGrowth
    }
}

/// A command that can describe itself for the audit log.
///
/// A node logs each command of a client that needs the role `operate`. Without this protocol, the record does not say
/// which command it was.
public protocol AuditedCommand {
    /// The change in one line, such as `delete user alice`. It must not contain passwords, tokens or their hashes.
    var auditSummary: String { get }
}
