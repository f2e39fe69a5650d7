/// The places where the simulator spares the cluster a fault, helps it, or switches a check off.
///
/// Each could hide a fault of the node, so it must stay within what the guarantees exclude. The report counts them,
/// and `Simulator.md` describes each.
package enum Steering: String, CaseIterable, Sendable {
    // Faults that are left out.
    case lastIntactQuorum, learnerAboutToVote, changeBesideLostData, lastFounder
    case unsafeRestore
    // Help in phases 2 and 3.
    case wholeCore, libraryCorrected, spareUpgraded, diskEnlarged, crashingProgram
    // Checks that are switched off.
    case settledDivergence, divergedSnapshots, excusedProbation, heldBurst, lateRead, overloadedQueue
}

extension World {
    /// Counts a place that steers the run, if `condition` holds. Returns `condition`.
    @discardableResult
    func steers(_ place: Steering, if condition: Bool = true) -> Bool {
        if condition { coverage.steering[place, default: 0] += 1 }
        return condition
    }
}
