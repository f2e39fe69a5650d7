import RaftMembership

/// Calls that wait for an outcome. Each ends exactly once (rules W1, R3), and each kind is bounded.
struct PendingCalls {
    /// Proposals whose entries are in the log and not passed to the machine yet.
    var proposals = WaiterQueue()
    /// Proposals that go to another member, because this node does not lead.
    var forwarding = Forwarding()
    /// Reads that wait for confirmation by a quorum or by the leader, by number.
    var reads: [UInt64: MachineRead] = [:]
    /// The number of the last read.
    var lastRead: UInt64 = 0
    /// Calls to form a cluster.
    var bootstraps: [UInt64: @Sendable (Result<ClusterID, RaftError>) -> Void] = [:]
    /// The call to form a cluster that the engine is processing. If the engine refuses only this call, the others
    /// continue.
    var currentBootstrap: UInt64?
    var changes = WaitingCalls<LoggedMembership>()
    var transfers = WaitingCalls<NodeID>()
    var snapshots = WaitingCalls<(snapshot: Snapshot, purged: LogIndex)>()
}
