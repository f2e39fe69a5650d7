package import RaftCore
import RaftMembership
import RaftMemory
package import RaftTesting

// What operators do with the data of a node, in runs that need not have a single history.
extension ClusterCore {
    package typealias Backup = (snapshot: Snapshot, body: any SnapshotReader)

    /// Deletes the data and the mark of a stopped node.
    package func erase(_ node: SimulatedNode) {
        node.disk.replace(with: DiskImage(), SimulatedFiles.State())
        node.mark.stored = nil
    }

    /// Opens the snapshot of a running node.
    package func openBackup(of node: SimulatedNode) throws -> Backup {
        guard let snapshot = node.disk.image.snapshot, let process = node.process else {
            throw StorageError(.missing, "there is no snapshot")
        }
        return (snapshot, try SimulatedSnapshots(process: process).open(snapshot.id))
    }

    /// Restores a backup of a `RegisterMachine` on a stopped node, with the code that `raftd restore` uses.
    package func restore(_ backup: Backup, on node: SimulatedNode, using random: inout SeededRandom) throws {
        world.trace.record(world.now, .fault("a backup is restored on node \(node.id)"))
        let process = SimulatedProcess(
            node: node, number: 0, cluster: self, random: random.fork(), machineRandom: random.fork())
        let storage = SimulatedStorage(process: process, own: nil)
        let recovery = try ClusterRecovery(
            of: StorageProvider(mark: node.mark) { _ in storage }, node: node.id, cluster: "simulation")
        defer { recovery.close() }
        let beginning = ClusterRecovery.Beginning(
            cluster: ClusterID(high: 2, low: random.next()), addresses: ["memory:\(node.id)"], wallClock: .zero)
        try recovery.restore(
            backup.snapshot, from: backup.body, into: WatchedMachine(RegisterMachine(), watcher: nil, isInline: false),
            as: beginning)
    }
}
