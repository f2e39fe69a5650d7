import RaftCore
import RaftMembership
import RaftMemory
import RaftTesting

// Volumes that are restored from a snapshot, with data and mark, whether or not a running node remembers more (rule
// M10). Such a node takes part as its old self, so only rollbacks that the cluster promises to survive are made.
extension ClusterCore {
    private static let second: UInt64 = 1_000_000_000

    /// Takes a snapshot of a node's volume, often restarts the node, and restores the snapshot a little later.
    func restoreVolume(of node: SimulatedNode, _ fault: PlannedFault) {
        guard node.corruption == nil, node.isWorking else { return }
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        var copy = node.disk.makeCopy(mark: node.mark.stored)
        if let old = node.restoredVolume, old.image.hardState?.member != node.member, random.chance(500) { copy = old }
        // The node then repeats the counters of these starts.
        let restarts = UInt64(random.pick([0, 1, 1, 2]))
        for restart in 0..<restarts {
            world.after(restart * Self.second / 4) { [unowned self] in
                if !areFaultsOver { crash(node, restartAfter: Self.second / 20) }
            }
        }
        let stopsOthers = random.chance(500)
        world.after(restarts * Self.second / 2 + fault.span) { [unowned self] in
            restoreWhenSafe(copy, on: node, stopsOthers: stopsOthers, tries: 200)
        }
    }

    private func restoreWhenSafe(_ copy: SimulatedDisk.Copy, on node: SimulatedNode, stopsOthers: Bool, tries: Int) {
        guard !areFaultsOver, !world.steers(.unsafeRestore, if: tries == 0) else { return }
        guard isSafe(toRestore: copy.image, on: node) else {
            world.after(Self.second / 100) { [unowned self] in
                restoreWhenSafe(copy, on: node, stopsOthers: stopsOthers, tries: tries - 1)
            }
            return
        }
        for other in nodes where other === node || stopsOthers {
            crash(other, restartAfter: other.random.next(in: 1...Self.second / 2))
        }
        // The last writes of the processes may have reached their disks.
        guard !world.steers(.unsafeRestore, if: !isSafe(toRestore: copy.image, on: node)) else { return }
        let isEarlierIncarnation = copy.image.hardState?.member != node.member
        world.coverage.add(
            isEarlierIncarnation
                ? .restoredEarlierIncarnation : stopsOthers ? .restoredWhileDown : .restoredBesideOthers)
        restore(copy, on: node)
    }

    func restore(_ copy: SimulatedDisk.Copy, on node: SimulatedNode) {
        world.trace.record(world.now, .fault("the volume of node \(node.id) is restored"))
        node.disk.restore(copy)
        node.disk.forgetCopies()
        node.mark.stored = copy.mark
        node.wholes = nil
        node.restoredVolume = copy
        node.isRollbackPending = true
        settleRollback(of: node)
    }

    /// Returns whether no acknowledged write can be lost if a node returns to an earlier image: it takes back no vote,
    /// each other voter has all its entries, and the other voters are a quorum without it.
    private func isSafe(toRestore image: DiskImage, on node: SimulatedNode) -> Bool {
        guard let hard = image.hardState, hard.cluster != nil, let member = node.disk.image.hardState?.member,
            member.id == hard.member.id, properties.isIntact(member),
            nodes.allSatisfy({ $0.process?.driver?.engine.change == nil })
        else { return false }
        let last = node.disk.image.last
        let current = properties.configuration(in: node.disk.image.terms, through: last.index).membership
        // An earlier incarnation takes back all votes of the present one, but no node listens to it any more.
        guard hard.member == member ? !undoesVote(hard) : current.slot(of: member) != nil else { return false }
        // The node will believe in the configuration of the image, and then in each later one.
        let first = properties.configuration(in: properties.committedTerms, through: hard.commitHint).id.index
        return properties.configurations.filter { $0.id.index >= first }.allSatisfy { logged in
            let others = logged.membership.members.map(\.member).filter {
                $0.id != node.id && logged.membership.isVoter($0)
            }
            return others.allSatisfy { properties.node(of: $0)?.disk.image.term(at: last.index) == last.term }
                && properties.isQuorum(of: logged.membership) { others.contains($0) && properties.isIntact($0) }
        }
    }

    private func undoesVote(_ hard: HardState) -> Bool {
        properties.grants.contains { term, votes in
            votes[hard.member] != nil && (term > hard.term || term == hard.term && hard.votedFor == nil)
        }
    }

    /// Counts a restored node as intact again when it has a new incarnation, or has caught up and nobody objects.
    private func settleRollback(of node: SimulatedNode) {
        let target = properties.lastCommitted
        world.after(Self.second) { [unowned self] in
            if node.member != node.restoredVolume?.image.hardState?.member {
                world.coverage.add(.restoreDetected)
            } else if node.isWorking, node.reached >= target, !isDetected(node) {
                world.coverage.add(.restoreUndetected)
            } else {
                return settleRollback(of: node)
            }
            node.isRollbackPending = false
        }
    }

    private func isDetected(_ node: SimulatedNode) -> Bool {
        guard let member = node.member, let run = node.process?.receiver?.processRun else { return false }
        let membership = properties.committedConfiguration.membership
        return nodes.contains { other in
            guard membership.slot(of: other.id) != nil, let driver = other.process?.driver else { return false }
            return driver.host.rejection(of: member, processRun: run) != nil
                || driver.engine.withholdsVotes(from: member)
                || driver.engine.progress.contains { $0.member == member && $0.isSuspect }
        }
    }

    /// Returns whether a member was restored, and the disk of a voter still has the doubt about it. That voter may be
    /// down, or may need its vote at present, and withhold its own later.
    func isDoubted(_ member: Member, in membership: Membership) -> Bool {
        properties.node(of: member)?.restoredVolume != nil
            && nodes.contains { membership.isVoter($0.id) && $0.peerRecord(of: member)?.isDoubted == true }
    }

    // MARK: A voter that its peers remember

    /// Takes a snapshot of a follower's volume, may restart the follower, and restores the snapshot after it has
    /// acknowledged further entries. Often another voter has missed these, and the leader is then partitioned or
    /// restarted, so that only withheld votes keep the two from electing each other. Both may restart before they meet.
    func revertRememberedVoter(_ chosen: SimulatedNode, _ fault: PlannedFault, tries: Int = 20) {
        var random = SeededRandom(seed: fault.salt, of: .administrator)
        let membership = properties.committedConfiguration.membership
        let followers = nodes.filter { membership.isVoter($0.id) && !$0.isLeader }
        guard !areFaultsOver, tries > 0 else { return }
        func retry() {
            world.after(Self.second) { [unowned self] in revertRememberedVoter(chosen, fault, tries: tries - 1) }
        }
        guard followers.count > 1, followers.allSatisfy(\.isWorking), let leader = nodes.first(where: \.isLeader),
            isIntact(membership)
        else { return retry() }
        let node = followers.first { $0 === chosen } ?? random.pick(followers)
        let copy = node.disk.makeCopy(mark: node.mark.stored)
        let laggards = random.chance(700) ? followers.filter { $0 !== node }.suffix(followers.count / 2) : []
        let restartsLeader = random.chance(500)
        let laggardsAreDown = random.chance(500)
        let startsTwice = random.chance(500)
        if random.chance(500) { crash(node, restartAfter: Self.second / 100) }
        if let process = leader.process { write(process) { _ in } }
        // By then the peers have a report with that write.
        let known = Self.second / 4 + properties.engineOptions.healthDeadline / 5
        world.after(known) { [unowned self] in
            guard !areFaultsOver else { return }
            for laggard in laggards {
                cutBothWays(leader.index, laggard.index)
                if laggardsAreDown { crash(laggard, restartAfter: Self.second / 4) }
            }
            if let process = leader.process { write(process) { _ in } }
            endNetworkFault(after: Self.second + fault.span)
        }
        world.after(known + Self.second / 12) { [unowned self] in
            guard !areFaultsOver, isIntact(membership), hasQuorumWithout(node) else { return retry() }
            crash(node, restartAfter: Self.second / 100)
            guard let then = copy.image.hardState, let now = node.disk.image.hardState, then.member == now.member else {
                return retry()
            }
            // With an earlier term it could follow a leader that was deposed, and seem to have caught up.
            let isSafe =
                then.term == now.term && then.votedFor == now.votedFor
                && copy.image.membership?.voters == membership.voters && isProtected(node, revertedTo: copy.image)
            guard !world.steers(.unsafeRestore, if: !isSafe) else { return retry() }
            world.coverage.add(.restoredBehindAcknowledged)
            restore(copy, on: node)
            if !laggards.isEmpty { isolate(leader) }
            if restartsLeader { crash(leader, restartAfter: fault.span / 4) }
            world.after(Self.second / 20) { [unowned self] in
                if startsTwice, !areFaultsOver { crash(node, restartAfter: Self.second / 100) }
            }
        }
    }

    /// Returns whether no voter could be elected with the help of a reverted one, and lack its lost entries.
    ///
    /// Each must have these entries, or have been told that the node had applied more than `image` has. Of a snapshot
    /// that was taken later, it cannot know. That is the documented limit.
    private func isProtected(_ node: SimulatedNode, revertedTo image: DiskImage) -> Bool {
        let configurations = properties.configurationsInEffect
        return nodes.allSatisfy { peer in
            peer === node || !configurations.contains { $0.isVoter(peer.id) }
                || peer.disk.image.last >= node.disk.image.last || peer.knowsMore(of: node, than: image)
        }
    }

    // MARK: All volumes together

    /// Takes snapshots of the volumes of all voters but `newest`, and restarts these nodes, so that their later runs
    /// forward commands. Then it stops the whole cluster, and restores the snapshots.
    func restoreVolumes(besides newest: SimulatedNode, _ fault: PlannedFault) {
        let before = properties.committedConfiguration.membership
        let older = nodes.filter { $0 !== newest && before.isVoter($0.id) }
        guard before.isVoter(newest.id), older.count > 1, isIntact(before) else { return }
        let copies = older.map { $0.disk.makeCopy(mark: $0.mark.stored) }
        guard copies.allSatisfy({ $0.image.membership?.members == before.members }) else { return }
        // The copies would bring back a doubt about the only voter that can be elected.
        guard let survivor = newest.disk.image.hardState?.member, !isDoubted(survivor, in: before) else { return }
        for (position, node) in older.enumerated() {
            let start = UInt64(position) * Self.second / 10
            world.after(start) { [unowned self] in if !areFaultsOver { crash(node, restartAfter: Self.second / 100) } }
            world.after(start + Self.second / 4) { [unowned self] in
                if !areFaultsOver, let process = node.process { write(process) { _ in } }
            }
        }
        world.after(Self.second + fault.span / 4) { [unowned self] in
            guard !areFaultsOver, isIntact(before) else { return }
            for node in nodes { crash(node, restartAfter: node.random.next(in: 1...Self.second / 2)) }
            let last = properties.committedTerms.last
            let isSafe = zip(older, copies).allSatisfy { node, copy in
                let end = node.disk.image.last
                return newest.disk.image.term(at: end.index) == end.term
                    && copy.image.hardState.map(undoesVote) == false
                    && copy.image.membership?.voters == before.voters
            }
            let hasAll = newest.disk.image.term(at: last.index) == last.term
            guard !world.steers(.unsafeRestore, if: !isSafe || !hasAll) else { return }
            world.coverage.add(.restoredTogether)
            for (node, copy) in zip(older, copies) {
                restore(copy, on: node)
                node.missingAfterRestore = last
            }
        }
    }

    /// Returns whether the members are still those of `membership`, and all have their data.
    private func isIntact(_ membership: Membership) -> Bool {
        !membership.isJoint && membership.members.allSatisfy { properties.isIntact($0.member) }
            && nodes.allSatisfy { $0.process?.driver?.engine.change == nil }
            && properties.configurationsInEffect.allSatisfy {
                $0.members == membership.members && $0.voters == membership.voters && !$0.isJoint
            }
    }
}

extension SimulatedNode {
    /// Returns whether it has recorded that `peer` had applied an entry beyond the log of `image`.
    func knowsMore(of peer: SimulatedNode, than image: DiskImage) -> Bool {
        guard let member = peer.disk.image.hardState?.member else { return false }
        return peerRecord(of: member)?.applied ?? .zero > image.last.index
    }

    /// Returns what its disk has recorded about a peer.
    func peerRecord(of peer: Member) -> PeerRecord? {
        disk.image.hardState?.cluster.flatMap { PeerRecords(decoding: disk.peers, of: $0).peers[peer] }
    }
}
