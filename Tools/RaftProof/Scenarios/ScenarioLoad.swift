package import RaftMembership

/// Options for the clients of a scenario, on any cluster.
package struct ScenarioLoad: Hashable, Sendable {
    /// The prefix of keys that are written only once. Their acknowledged writes must exist at the end.
    package static let ledgerPrefix = "ledger/"

    /// The number of clients that read and write and follow the leader.
    package var clients = 4
    /// The number of clients per node, spares included, that only read and ask only that node. They detect a former
    /// leader that still answers.
    package var readersPerNode = 2
    /// The number of keys that the clients share.
    package var sharedKeys = 4
    /// Nanoseconds between the end of an operation and the next one of the same client.
    package var pause: UInt64 = 2_000_000
    /// The random seed. It decides everything except the timing.
    package var seed: UInt64

    package init(seed: UInt64) { self.seed = seed }

    /// Returns the clients. Those that follow the leader come first.
    package func makeClients(of nodes: [NodeID]) -> [LoadClient] {
        var made: [LoadClient] = []
        for _ in 0..<clients { made.append(LoadClient(process: made.count, node: nil, load: self)) }
        for node in nodes {
            for _ in 0..<readersPerNode { made.append(LoadClient(process: made.count, node: node, load: self)) }
        }
        return made
    }
}
