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
    /// All other calls, in the order of their arrival.
    var administration: [(id: CallID, call: AdminCall)] = []
}
