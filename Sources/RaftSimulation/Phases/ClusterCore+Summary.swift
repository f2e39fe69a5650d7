import RaftCore
import RaftMembership

// The parts of a cluster's state that phase 3 waits for, and that a failure shows.
extension ClusterCore {
    /// The state of all nodes in one line.
    package var summary: String {
        nodes.map { node in
            guard let engine = node.process?.driver?.engine else {
                if case .stopped(let reason) = node.fate { return "\(node.id) stopped: \(reason)" }
                return "\(node.id) down"
            }
            return "\(node.id) \(engine.role) of term \(engine.term), last \(engine.log.last), "
                + "flushed \(engine.log.flushed), committed \(engine.commitIndex), applied \(node.reached)"
        }.joined(separator: "; ")
    }

    /// Returns the faults of a node in one line.
    func faults(of node: SimulatedNode) -> String {
        let possible: KeyValuePairs<String, Bool> = [
            "core": node.isInCore && phase == .liveness,
            "hung apply": node.hungQueues.contains(.machine),
            "hung disk": node.hungQueues.contains(.storage),
            "slow disk": node.disk.extraDelay > 0,
            "full disk": node.disk.isFull,
            "low on space": node.process?.space.isLowOnSpace == true,
            "defect": node.defect != nil,
            "blocked state": !node.disk.databaseFaults.blocked.isEmpty,
            "corrupt state": node.disk.database.committed.corruption != nil,
            "diverged": properties.divergence.flawed.contains(node.index),
            "restored": node.isRollbackPending,
        ]
        var faults = possible.filter(\.value).map(\.key)
        if let corruption = node.corruption { faults.append(corruption.rawValue) }
        if let halt = node.process?.driver?.engine.halt { faults.append("halted for \(halt.cause)") }
        let cuts = nodes.filter { !network.isOpen(node.index, $0.index) }.map(\.id)
        if !cuts.isEmpty { faults.append("cut from \(cuts)") }
        return (["\(node.id) runs \(node.lastExecutable ?? 0)"] + faults).joined(separator: ", ")
    }

    /// Returns a fault that a node has not overcome yet, with the rule that promises it; nil if there is none.
    func unfinishedRepair(of node: SimulatedNode, isMember: Bool) -> (rule: String, what: String)? {
        if let corruption = node.corruption, corruption != .rot, node.isUp {
            return ("M10", "node \(node.id) takes part although its data is \(corruption.rawValue)")
        }
        guard isMember else { return nil }
        guard let process = node.process, let engine = process.driver?.engine, node.isWorking else {
            return ("liveness", "node \(node.id) is down")
        }
        let use = properties.library(after: properties.lastCommitted)
        let checks: [(isPending: Bool, rule: String, what: String)] = [
            (
                properties.sessions.isSuperseded(engine.ownRun), "M10",
                "runs, but no command that it forwards is applied"
            ),
            (!process.space.unreported.isEmpty, "D15", "does not report its disk space"),
            (use?.next != nil || process.library != use?.used, "C17", "does not complete the switch of its library"),
            (node.disk.database.committed.corruption != nil, "C18", "keeps a corrupt state"),
            (engine.halt != nil, "C13", "stays halted"),
            (engine.logSpace.isFull, "D4", "does not notice that its disk has space again"),
            (options.hasOneHistory && node.reached != properties.lastCommitted, "liveness", "stays behind"),
            (options.isStored && node.disk.image.snapshot?.size ?? 0 > 0, "S11", "keeps a copy of its state on disk"),
        ]
        return checks.first(where: \.isPending).map { ($0.rule, "node \(node.id) \($0.what)") }
    }

    /// Returns work that the cluster has not done yet, with the rule that promises it; nil if there is none.
    func unfinishedWork(of leader: SimulatedNode?, among members: [SimulatedNode]) -> (rule: String, what: String)? {
        guard let driver = leader?.process?.driver else { return ("liveness", "there is no leader") }
        let membership = driver.engine.membership
        let isChanging =
            driver.engine.change != nil || !driver.engine.configurations.isSettled || membership.isJoint
            || membership.members.contains(where: \.promoteWhenCaughtUp) || !membership.isVoter(driver.engine.member)
        let flawed = members.count { properties.divergence.flawed.contains($0.index) }
        let checks: [(isPending: Bool, rule: String, what: String)] = [
            (driver.isQuorumLowOnSpace, "D15", "the leader does not free space"),
            (options.hasOneHistory && !properties.isHealed, "M13", "the autopilot does not heal"),
            (isChanging, "M3", "a membership change does not complete"),
            (members.count < membership.members.count, "M10", "a node that lost its data is not accepted again"),
            (0 < flawed && flawed < members.count, "H4", "the states stay diverged"),
            (driver.hasDueTimer, "K4", "the leader does not run a timer that is due"),
        ]
        return checks.first(where: \.isPending).map { ($0.rule, $0.what) }
    }

    /// Checks that each total of bytes, calls or reservations on a node equals a recount (rule P4).
    /// - Parameter isIdle: Whether the node has no pending work.
    func checkTotals(of node: SimulatedNode, isIdle: Bool) {
        guard let mismatch = node.process?.driver?.recount(isIdle: isIdle).mismatches.first else { return }
        world.fail("P4", "node \(node.id) counts \(mismatch)")
    }

    /// Returns a description of unfinished work: a counter that is not back at zero, or a queue that is not empty.
    /// Nil if there is none (rules P4, D6, R3).
    func pendingWork(of sound: [SimulatedNode]) -> String? {
        for node in sound {
            guard let driver = node.process?.driver else { return "node \(node.id) is down" }
            let engine = driver.engine
            if engine.change != nil || engine.leaderTransfer != nil {
                return "\(node.id) has an unfinished membership change or leadership transfer"
            }
            guard engine.membership.slot(of: engine.member) != nil else { continue }
            if engine.uncommitted.bytes != 0 || engine.uncommitted.count != 0 {
                return "\(node.id) counts \(engine.uncommitted.bytes) uncommitted bytes"
            }
            for (slot, peer) in engine.progress.enumerated() where peer.member != engine.member {
                if let departure = peer.departure {
                    return "\(node.id) still counts \(peer.member.id) as leaving: \(departure)"
                }
                guard sound.contains(where: { $0.id == peer.member.id }), slot < engine.membership.members.count else {
                    continue
                }
                if peer.inflight.count != 0 || peer.inflight.bytes != 0 || peer.mode != .replicate
                    || peer.matchIndex != engine.log.last.index
                {
                    return "\(node.id) still has \(peer.inflight.count) requests in flight to \(peer.member.id), "
                        + "in mode \(peer.mode.rawValue), which has acknowledged \(peer.matchIndex)"
                }
            }
            let depths = driver.load
            if depths.proposals != 0 || depths.reads != 0 || depths.machine > (engine.snapshots.taking == nil ? 0 : 1)
                || depths.bootstraps != 0
            {
                return "\(node.id) keeps calls waiting: \(depths)"
            }
            if engine.log.flushed != engine.log.last.index || engine.appliedIndex != engine.commitIndex
                || engine.commitIndex != engine.log.last.index
            {
                return "\(node.id) is not idle: last \(engine.log.last), flushed \(engine.log.flushed), "
                    + "committed \(engine.commitIndex), applied \(engine.appliedIndex)"
            }
        }
        return nil
    }
}
