public import RaftCore
import RaftMembership

/// Options of a simulated cluster, apart from its faults. Times are in nanoseconds, probabilities in thousandths.
public struct ClusterOptions: Sendable {
    /// The number of members at the start.
    public var nodes = 3
    /// The number of spare nodes that are not members and can be added.
    public var spares = 0
    /// The number of nodes, counted from the last, that are learners.
    public var learners = 0
    /// Whether the cluster starts with a committed configuration. Otherwise pristine nodes are told to form one,
    /// without learners.
    public var isFormed = true
    package var networkDelay: ClosedRange<UInt64> = 100_000...2_000_000
    package var loss: UInt64 = 0
    package var duplication: UInt64 = 0
    package var stragglers: UInt64 = 0
    /// The bytes of entries and snapshots that one node can send to another in a second; 0 for no limit.
    package var bandwidth: UInt64 = 0
    /// The time from the submission of a write until it is durable.
    package var diskDelay: ClosedRange<UInt64> = 50_000...3_000_000
    package var applyDelay: ClosedRange<UInt64> = 10_000...500_000
    /// Whether the state machine runs on the driver's own queue.
    package var appliesInline = false
    /// Whether the state machine keeps its state on disk, as a `StoredStateMachine`.
    package var isStored = false
    /// The features of the run.
    package var features: Set<Feature> = []
    /// The faults from which phase 2 chooses those that it adds.
    var lastingFaults = FaultKind.lasting
    /// Whether the library is a part of the executable, as it is of installed programs (rules C17, H7).
    var bundlesLibrary = false
    /// The maximum error of a node's clock rate, at most 100 thousandths.
    public var clockDrift: UInt64 = 0
    /// The options of every node.
    public var raft = RaftOptions()
    /// The election priorities of the first nodes. The others have the one in `raft`.
    package var priorities: [Int] = []
    /// The time from which processes know version 2 of the state machine; nil if none does (rules C9, C10).
    var upgradeTime: UInt64?
    /// The autopilot of every node; nil if it is off.
    var autopilot: AutopilotOptions?
    /// Whether nodes have automatic ids, and draw a new one when their host is replaced.
    package var hasAutomaticIDs = false
    /// The number of zones over which the nodes are spread, round robin; 0 if they name none.
    var zones = 0

    /// The maximum backoff between two attempts of a node to connect to a peer. If it is set, nodes connect only to
    /// their peers; otherwise all of them connect to each other at once.
    package var reconnectPause: UInt64?
    /// Whether all logs belong to one cluster, so that `SafetyProperties` apply.
    package var hasOneHistory = true
    /// Whether a script makes states diverge (rule H4).
    package var hasDivergence = false

    public init() {}

    func has(_ feature: Feature) -> Bool { features.contains(feature) }

    /// Whether the nodes make the periodic checks of a state on disk.
    var watchesState: Bool { has(.space) || has(.library) || has(.corruption) }

    /// Whether the clients of a run can reach the limit of waiting calls, or that of uncommitted bytes.
    var hasSmallQueues: Bool { raft.inboxCalls < 1 << 16 || raft.maximumUncommittedBytes <= 1 << 20 }

    package var servers: Int { nodes + spares }

    func zone(ofNode index: Int) -> String? { zones == 0 ? nil : "zone-\(index % zones)" }

    var weather: SimulatedNetwork.Weather {
        SimulatedNetwork.Weather(
            delay: networkDelay, loss: loss, duplication: duplication, stragglers: stragglers, bandwidth: bandwidth)
    }
}
