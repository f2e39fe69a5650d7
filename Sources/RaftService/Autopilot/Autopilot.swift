/// The options with which a cluster adds, promotes and removes its members automatically.
///
/// ```swift
/// RaftService(raft, autopilot: Autopilot(.addresses(["tcp:raft:7100"]), voters: 3...5), admin: "unix:admin.sock")
/// ```
///
/// Give all nodes the same options, and call ``RaftService/RaftService/bootstrap()`` or `raftctl bootstrap` once, on
/// any one of them. Afterwards, scale the cluster and replace hosts by starting and stopping nodes (rule M13).
public struct Autopilot: Sendable {
    /// The source of the nodes' addresses.
    public var discovery: any Discovery
    /// The minimum and maximum number of voters. Additional nodes are learners.
    ///
    /// A new cluster accepts no commands until it first reaches the lower bound, and never shrinks below it.
    public var voters: ClosedRange<Int>
    /// The time without contact after which a member is removed, unless it is a voter needed for the lower bound. At
    /// least a second.
    public var deadAfter: Duration
    /// The time for which a learner must be fit to get a vote, and a voter unfit to lose its vote.
    ///
    /// A member is fit if it stores, serves, and reaches the voters that the leader reaches.
    public var stableAfter = Duration.seconds(10)
    /// The address at which other members reach this node; nil for the one at which discovery finds it.
    public var advertisedAddress: String?

    public init(_ discovery: any Discovery, voters: ClosedRange<Int>, deadAfter: Duration = .seconds(300)) {
        self.discovery = discovery
        self.voters = voters
        self.deadAfter = deadAfter
    }

    var options: AutopilotOptions {
        var options = AutopilotOptions(voters: voters, deadAfter: deadAfter)
        options.stabilization = stableAfter
        return options
    }
}
