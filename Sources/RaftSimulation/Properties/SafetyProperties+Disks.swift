import RaftCore
import RaftMembership

// Properties of what is written to disk and what is found there.
extension SafetyProperties {
    /// Checks log matching: an index and a term identify one entry and all entries before it.
    func willWrite(_ batch: StorageBatch, on node: SimulatedNode) {
        node.wholes?.writing(batch)
        checkSnapshot(in: batch, on: node)
        if batch.truncateAfter != nil { node.held = max(node.held, node.disk.image.last.index) }
        var previous: Term?
        if !batch.repairs.isEmpty { checkEntries(batch.repairs, &previous, on: node) }
        if !batch.entries.isEmpty { checkEntries(batch.entries, &previous, on: node) }
    }

    private func checkEntries(_ entries: EntryBatch, _ last: inout Term?, on node: SimulatedNode) {
        recordConfigurations(in: entries)
        var previous = last ?? node.disk.image.term(at: entries.firstIndex.previous)
        defer { last = previous }
        for position in 0..<entries.count {
            let entry = entries.slice(from: entries.firstIndex + position, maxCount: 1)
            let id = entry.id(at: 0)
            defer { previous = id.term }
            // A crash may undo the first entry of a cluster, and another one is written then. It counts once it is
            // durable.
            guard let before = previous else {
                fail("log matching", "\(node.id) writes \(id), but the entry before it is missing")
                return
            }
            if let other = known[id] {
                if other.entry != entry || other.previousTerm != before {
                    fail("log matching", "two different entries, or the entries before them, have the id \(id)")
                }
            } else {
                known[id] = Known(entry: entry, previousTerm: before)
            }
        }
    }

    /// Checks that a snapshot covers committed entries, that the log is cut only behind a snapshot, and that
    /// snapshots of one position are equal (rule S1).
    private func checkSnapshot(in batch: StorageBatch, on node: SimulatedNode) {
        if let snapshot = batch.snapshot {
            if committedTerms.term(at: snapshot.last.index) != snapshot.last.term {
                fail("S1", "\(node.id) keeps a snapshot of \(snapshot.last), which was not committed")
            }
            if let before = node.disk.image.snapshot, before.last.index > snapshot.last.index {
                fail(
                    "S8", "\(node.id) keeps a snapshot of \(snapshot.last) in place of the later one of \(before.last)")
            }
            if node.disk.image.bodies[snapshot.id] == nil, node.usesImages {
                fail("S2", "\(node.id) records snapshot \(snapshot.id), whose body is not complete")
            }
            checkSynced(snapshot, on: node)
            largestSnapshot = max(largestSnapshot, Int(snapshot.size))
            if snapshot.size > 0, let other = contents.updateValue(snapshot.checksum, forKey: snapshot.last),
                other != snapshot.checksum, !world.steers(.divergedSnapshots, if: mayDiverge)
            {
                fail("S1", "two snapshots of \(snapshot.last) differ")
            }
        }
        guard let purge = batch.purgeThrough else { return }
        guard let covered = batch.snapshot ?? node.disk.image.snapshot, covered.last.index >= purge.index else {
            fail("S1", "\(node.id) purges its log through \(purge), which no snapshot of its own covers")
            return
        }
    }

    /// Checks the data on which a process starts.
    func willRecover(on node: SimulatedNode) {
        if node.corruption == nil, let wholes = node.wholes, !wholes.holds(node.disk.image) {
            fail("L7", "a part of a write is on the disk of \(node.id), which ends at \(node.disk.image.last)")
        }
        node.wholes = AtomicWrites(of: node.disk.image)
        if node.disk.database.committed.position > node.disk.image.hardState?.commitHint ?? .zero {
            world.coverage.add(.stateAheadOfHint)
        }
    }

    func wrote(_ batches: [StorageBatch], on node: SimulatedNode) {
        node.disk.retireRestoredMember()
        if node.process?.driver?.engine.member != node.disk.image.hardState?.member {
            // The commit that counts the start or begins another incarnation.
            node.wholes = AtomicWrites(of: node.disk.image)
        } else {
            node.wholes?.wrote(node.disk.image)
        }
        // Entries after the repaired ones wait for a leader, and the node does not campaign until then (rule D3).
        if node.corruption == .rot, node.disk.image.firstCorruption == nil,
            node.process?.driver?.engine.log.corruption == nil
        {
            node.corruption = nil
            world.coverage.add(.rotRepaired)
        }
        if let member = node.disk.image.hardState?.member, !node.disk.isFormer(member), node.corruption != nil,
            node.corruption != .rot
        {
            node.corruption = nil
            world.coverage.add(.newIncarnation)
        }
        let cut = batches.compactMap(\.truncateAfter).min()
        let held = min(node.held, lastCommitted)
        node.held = .zero
        if let cut, cut < held, node.disk.image.base.index < held {
            for index in max(cut, node.disk.image.base.index).rawValue..<held.rawValue {
                let index = index + 1
                guard let entry = committedEntry(at: LogIndex(index)) else { continue }
                if !isOnQuorum(entry.firstIndex, entry.term(at: 0), of: committedConfiguration.membership) {
                    fail(
                        "durable quorum", "\(node.id) removes committed entry \(entry.id(at: 0)) from a quorum of disks"
                    )
                    return
                }
            }
        }
        guard let hard = node.disk.image.hardState, let driver = node.process?.driver else { return }
        if hard.term > driver.engine.term || hard.commitHint > driver.engine.hard.commitHint {
            fail("D6", "the disk of \(node.id) is ahead of its memory")
        }
    }

    func recordShownIdentity(_ identity: NodeIdentity, of node: SimulatedNode) {
        guard let hard = node.disk.image.hardState, hard.cluster == identity.cluster, hard.member == identity.member
        else {
            fail("M9", "\(node.id) uses a cluster identity that is not durable")
            return
        }
        // A node without a cluster has raised its incarnation (rule M11).
        guard let cluster = identity.cluster else { return }
        if !clusters.contains(cluster) { clusters.append(cluster) }
        if clusters.count > 1 { fail("M9", "split brain: a second cluster was formed: \(clusters)") }
    }

    // MARK: Ends

    /// Returns whether a start was rightly refused, because the node is the only voter in its old data (rule M10).
    func isRolledBackToOnlyVoter(_ node: SimulatedNode, _ code: StorageError.Code?) -> Bool {
        node.corruption == .rolledBack && node.disk.image.membership?.voters == [node.id] && code == .amnesiac
    }

    /// Checks that a process stops itself only for a fault that was injected.
    func stopped(_ node: SimulatedNode, _ reason: String, code: StorageError.Code?) {
        let member = node.process?.driver?.engine.member
        if node.process?.driver?.isOutvoted == true {
            world.coverage.add(.outvoted)
            let restored = nodes.count { $0 !== node && $0.restoredVolume != nil }
            if 2 * restored <= node.process?.driver?.engine.membership.voters.count ?? 0 {
                fail("M10", "node \(node.id) stopped, but no quorum was restored: \(reason)")
            }
        } else if code == .amnesiac, member.map(node.disk.wasRestored) == true {
            world.coverage.add(.rejectedByPeer)
        } else if code == .corrupt, node.corruption == .rot, node.process?.rotsUnnoticed == true {
            // The entries or the snapshot were read to be sent or applied, and verified (rule D3).
            world.coverage.add(.stoppedByCorruption)
        } else if isForeignState(node, code) {
            world.coverage.add(.foreignStateRejected)
        } else if node.process?.hasFailedSync == true, code != .foreign, code != .amnesiac,
            code != .corrupt || !node.usesImages
        {
            // A disk that fails is no reason to find fault with the data.
            world.coverage.add(.stoppedByDisk)
        } else if !isRolledBackToOnlyVoter(node, code) {
            fail("W1", "node \(node.id) stopped after an error that has no valid cause: \(reason)")
        }
    }
}
