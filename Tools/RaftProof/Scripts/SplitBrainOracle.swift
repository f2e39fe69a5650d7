import RaftCore
import RaftMembership
import RaftSimulation

/// Checks that no cluster starts to serve, after a bootstrap or after a restore that lists other members, while a node
/// with another identity has been connected throughout its wait (rules M9, M12).
///
/// It judges by the network and the processes, not by what the transports have reported. A survivor that is connected
/// only to another of the listed members counts too.
struct SplitBrainOracle {
    /// The facts that have held since the start of one process.
    private struct Run {
        let number: Int
        /// The other processes with a cluster identity that have been able and trying to connect to it.
        var survivors: [SimulatedProcess]
        /// For each node, the number of its first process that can have answered this one.
        let firstRuns: [Int]
    }

    private unowned let core: ClusterCore
    private var runs: [Run?]
    /// The clusters that have started to serve, oldest first.
    private(set) var serving: [ClusterID] = []

    init(_ core: ClusterCore) {
        self.core = core
        runs = core.nodes.map { _ in nil }
    }

    /// Looks at all nodes. Call it after each event.
    /// - Parameter members: The members that the settings list.
    mutating func observe(members: ArraySlice<SimulatedNode>) {
        for node in core.nodes { updateRun(of: node) }
        for node in core.nodes {
            guard let engine = node.process?.driver?.engine, let cluster = engine.hard.cluster,
                !serving.contains(cluster), !engine.membership.isEmpty,
                !engine.isRestorePending || engine.role == .leader
            else { continue }
            serving.append(cluster)
            let runsAlone = engine.snapshots.newest != nil && members.count == 1
            if !runsAlone { check(cluster, formedBy: node, with: members) }
        }
    }

    private mutating func updateRun(of node: SimulatedNode) {
        guard let process = node.process else { return }
        let core = core
        func isConnected(_ other: SimulatedProcess) -> Bool {
            !other.isDead && other.identity?.cluster != nil && core.dials(other.node, node)
                && core.network.isOpen(other.node.index, node.index)
        }
        if runs[node.index]?.number != process.number {
            runs[node.index] = Run(
                number: process.number, survivors: core.nodes.compactMap(\.process).filter { $0 !== process },
                firstRuns: core.nodes.map { $0.isUp ? $0.starts : $0.starts + 1 })
        }
        runs[node.index]?.survivors.removeAll { !isConnected($0) }
    }

    private func check(_ cluster: ClusterID, formedBy founder: SimulatedNode, with members: ArraySlice<SimulatedNode>) {
        guard let own = runs[founder.index] else { return }
        for member in members {
            if member.starts < own.firstRuns[member.index] {
                core.world.fail("M12", "node \(founder.id) serves, but node \(member.id) has not run since it started")
            }
            // An earlier process of the member may have answered before the survivor connected.
            guard let run = runs[member.index], member.isUp, run.number == own.firstRuns[member.index],
                let survivor = run.survivors.first(where: { $0.identity?.cluster != cluster })
            else { continue }
            core.world.fail(
                "M9",
                "split brain: node \(founder.id) starts cluster \(cluster), although node \(survivor.node.id) of "
                    + "another one has been connected to node \(member.id) throughout")
        }
    }
}
