import RaftCore
import RaftMembership
import RaftTesting

// Faults against the disk reserve, and the checks of what a member admits (rule D15).
extension ClusterCore {
    func strikeSpace(_ fault: PlannedFault, _ node: SimulatedNode) {
        var random = SeededRandom(seed: fault.salt, of: .stateFaults)
        let disks = (random.chance(500) ? nodes : [node]).map(\.disk)
        switch fault.kind {
        case .lowDiskSpace:
            let bytes = random.pick([4, 6, 7]) * SimulatedSpace.total / 8
            let isOwn = disks.count == 1 && random.chance(500)
            for disk in disks {
                disk.space.otherFiles = bytes
                disk.space.countsOtherFilesAsState = isOwn
            }
            endFault(after: 4 * fault.span) { for disk in disks { disk.space.otherFiles = 0 } }
        case .lowMemory:
            for disk in disks { disk.space.isLowOnMemory = true }
            endFault(after: 2 * fault.span) { for disk in disks { disk.space.isLowOnMemory = false } }
        default:
            // Later waves find the reservations of earlier ones.
            for wave in 0..<UInt64(3) {
                world.after(wave * fault.span / 100) { [unowned self] in sendBurst(to: node) }
            }
        }
    }

    /// Proposes many large writes and one deletion at once, and checks which of them the node admits.
    private func sendBurst(to node: SimulatedNode) {
        guard !areFaultsOver, let process = node.process, process.hasBegun, node.disturbedAt < world.now,
            let before = limits(of: process)
        else { return }
        let burst = Burst()
        properties.times.timerCommands.formUnion([SimulatedSpace.largeWrite, SimulatedSpace.deletion])
        for _ in 0..<burst.admitted {
            process.space.pendingWrites += 1
            process.propose?(SimulatedSpace.largeWrite) { [unowned self] error in
                process.space.pendingWrites -= 1
                burst.admitted -= 1
                guard let error, isForStateSpace(error) else { return }
                world.coverage.add(error.code == .diskFull ? .rejectedWhileLow : .rejectedByReservation)
            }
        }
        process.propose?(SimulatedSpace.deletion) { [unowned self] error in
            if error == nil, before.isQuorumLowOnSpace { world.coverage.add(.freedWhileLow) }
            guard let error, isForStateSpace(error) else { return }
            world.fail("D15", "\(node.id) rejects a command that frees space: \(error)")
        }
        // The driver has decided by then, and no disk has written anything.
        world.after(1) { [unowned self] in
            guard burst.admitted > 0, let after = limits(of: process) else { return }
            guard !world.steers(.heldBurst, if: mayHoldCommands) else { return }
            if before.isQuorumLowOnSpace, after.isQuorumLowOnSpace {
                world.fail("D15", "\(node.id) admits a write, although it knows that a quorum is low on space")
            }
            let pending = process.space.pendingWrites
            let share = max(before.share, after.share)
            if pending > 1, pending * SimulatedSpace.largestGrowth > share {
                world.fail("D15", "\(node.id) has admitted \(pending) large writes, but may reserve \(share) bytes")
            }
        }
    }

    /// Whether commands may wait before their admission, for the write lock or for a leader of another release.
    private var mayHoldCommands: Bool {
        options.has(.heavyCommands) || options.has(.transactions)
            || nodes.contains { $0.lastExecutable != nodes[0].lastExecutable }
    }

    /// Returns whether only the space for the state can explain a rejection: no log has been full, and no other limit
    /// is near.
    private func isForStateSpace(_ error: RaftError) -> Bool {
        error.code == .diskFull && world.coverage[.diskFull] == 0
            || error.code == .overloaded && !options.hasSmallQueues && !mayHoldCommands
    }

    /// Returns the bytes that a process may reserve, and whether it may admit writes at all; nil if it has exited.
    private func limits(of process: SimulatedProcess) -> (share: Int, isQuorumLowOnSpace: Bool)? {
        guard let engine = process.driver?.engine else { return nil }
        let share = (process.space.spareBytes ?? .max) / (2 * max(1, engine.membership.members.count))
        guard engine.role == .leader else { return (share, process.driver?.isQuorumLowOnSpace == true) }
        let hasSpace = properties.isQuorum(of: engine.membership) { member in
            member == engine.member
                ? !engine.isLowOnSpace : !engine.progress.contains { $0.member == member && $0.fitness.isLowOnSpace }
        }
        return (share, !hasSpace || ClusterSpace.isAnyDiskOutgrown(engine))
    }

    /// Lets an operator add space to a disk whose reserve is exhausted. Nothing else would help (rule C13).
    func enlargeDisk(of node: SimulatedNode) {
        world.coverage.add(.reserveExhausted)
        world.steers(.diskEnlarged)
        world.after(2_000_000_000) { node.disk.space.enlarge(beside: node.disk.database.committed.historyBytes) }
    }
}

/// The writes of one burst. Unchecked, because a simulation is confined to one thread.
private final class Burst: @unchecked Sendable {
    /// The number of writes that have no answer yet.
    var admitted = 8
}

extension SafetyProperties {
    /// Checks that the engine learns of exactly the changes that the measurements have shown (rule D15).
    func checkSpace(_ engine: RaftEngine, on node: SimulatedNode) {
        let isLowOnSpace = engine.isLowOnSpace
        guard let process = node.process, process.space.reported != isLowOnSpace else { return }
        process.space.reported = isLowOnSpace
        world.coverage.add(isLowOnSpace ? .becameLow : .spaceRecovered)
        guard process.space.unreported.first == isLowOnSpace else {
            return fail("D15", "\(node.id) reports \(isLowOnSpace ? "low" : "enough") disk space without a measurement")
        }
        process.space.unreported.removeFirst()
    }
}
