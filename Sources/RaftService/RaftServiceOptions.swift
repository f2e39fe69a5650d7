/// Options of a ``RaftService/RaftService``. The defaults suit most servers.
public struct RaftServiceOptions: Sendable {
    /// How long a leader that stops waits until another node has taken over; zero for no handover.
    public var handoverTimeout = Duration.seconds(5)
    /// How long a node that stops waits for the answers to pending requests of `raftctl` and other remote clients.
    public var drainTimeout = Duration.seconds(5)
    /// Whether the service ends with an error when the state machine halts (rule C11).
    ///
    /// By default the node goes on voting and storing entries. That keeps the quorum if a command halts the state
    /// machines of all members. A halt for a damaged state never ends the service, because the node repairs that.
    public var stopsWhenHalted = false
    /// How often metrics are published to swift-metrics, if the program has bootstrapped a backend; nil for never.
    public var metricsInterval: Duration? = .seconds(10)
    /// Whether the node logs to journald, and tells systemd that it is ready, what it does, and that it still works.
    ///
    /// It has no effect unless systemd has started the process. Set it for only one node of a process. See
    /// <doc:RunningANode#Under-systemd>.
    public var usesSystemd = false

    // MARK: The address for operators

    /// The users, beside this process's own and root, whose processes may connect to a Unix domain socket.
    public var allowedUserIDs: [UInt32] = []
    /// The mode of the socket file.
    public var socketFileMode: UInt32 = 0o600
    /// Whether clients may connect over TCP without TLS. Any process that can connect may then do everything (rule N3).
    public var allowInsecureTCP = false

    public init() {}
}
