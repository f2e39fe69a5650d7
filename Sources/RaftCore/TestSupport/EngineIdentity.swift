package import RaftMembership

/// The state of an engine in a form that can be compared, and in which nodes can be renamed.
///
/// These parts are left out, for these reasons:
/// - identities of writes: they are only compared with those of pending writes, which are listed in their order;
/// - the start counter: only reads on followers use it, and a model adds it for a node that has had one;
/// - incarnations: they never change in a model;
/// - instants: `ModelMoment` sets them before each step. Whether a deadline is armed is included;
/// - the counts of election timeouts and of terms without a leader: they only lengthen timeouts;
/// - entries in memory: they equal those on disk and in pending writes. The start of the cache is included;
/// - numbers of snapshot requests: they are only compared with the one request in progress;
/// - the number of appended bytes: only policies use it, and a model's logs are small;
/// - disk space and corruption: no disk in a model is full or corrupt;
/// - halted state machines: no state machine in a model halts;
/// - leases, promises, and the age and retries of reads on followers: they depend on clocks, and no model uses them;
/// - formation: a model begins with a formed cluster;
/// - versions: in a model all nodes run the same release;
/// - the node's condition, the notice of admission and the log's time: no model changes or uses them;
/// - the last reported protocol violation: it only prevents a repeated report;
/// - doubts: in a model no node remembers a later run of a peer, or has a connection whose answer it could await.
///
/// If the membership changes, nodes differ from each other and must not be renamed. The state then contains their
/// names.
package struct EngineIdentity: Sendable {
    /// A hash of everything that does not name a node.
    package var content: UInt64
    /// The named nodes, in a fixed order.
    package var names: [Member?]
    /// Hashes of the state that is kept per slot.
    package var slots: [UInt64]
}

extension RaftEngine {
    package var identity: EngineIdentity {
        var hasher = StableHasher()
        feedState(&hasher)
        feedLog(&hasher)
        feedReads(&hasher)
        followerReads.feed(&hasher)
        feedMembership(&hasher)
        feedSnapshots(&hasher)
        let isCampaigning = role == .preCandidate || role == .candidate
        let votes = election.votes
        let slots = membership.members.indices.map { slot in
            var hasher = StableHasher(seed: 1)
            if isCampaigning { hasher.combine(slot < votes.count && votes[slot]) }
            if slot < progress.count { progress[slot].feed(&hasher) }
            transfers.first { $0.member == membership.members[slot].member }?.feed(&hasher)
            reads.feedRequests(of: membership.members[slot].member, &hasher)
            return hasher.value
        }
        return EngineIdentity(
            content: hasher.value, names: [hard.votedFor, leader, election.deferredVote?.candidate], slots: slots)
    }

    private func feedState(_ hasher: inout StableHasher) {
        hasher.combine(hard.term.rawValue)
        hasher.combine(hard.commitHint.rawValue)
        hasher.combine(hard.largestPromise)
        hasher.combine(hard.provenThrough.rawValue)
        switch role {
        case .follower: hasher.combine(0)
        case .preCandidate: hasher.combine(1)
        case .candidate: hasher.combine(2)
        case .leader: hasher.combine(3)
        }
        hasher.combine(commitIndex.rawValue)
        hasher.combine(applySubmitted.rawValue)
        hasher.combine(appliedIndex.rawValue)
        hasher.combine(configurations.all.count)
        for logged in configurations.all {
            hasher.combine(logged.id.index.rawValue)
            hasher.combine(logged.id.term.rawValue)
        }
        hasher.combine(hasFailed)
        hasher.combine(following.verified.rawValue)
        hasher.combine(election.deferredVote?.term.rawValue ?? 0)
        hasher.combine(election.deferredVote?.round ?? 0)
        for owed in [following.appendReply, following.heartbeatReply] {
            hasher.combine(owed != nil)
            guard let owed else { continue }
            hasher.combine(UInt64(owed.attempt))
            hasher.combine(owed.number)
            hasher.combine(owed.hasMatch)
        }
        hasher.combine(election.campaign)
        hasher.combine(times.commitNotice == .distantFuture ? 0 : leadership.noticedCommit.rawValue + 1)
        hasher.combine(times.lastLeaderContact != nil)
    }

    private func feedMembership(_ hasher: inout StableHasher) {
        hasher.combine(configurations.lastNamed.index.rawValue)
        hasher.combine(configurations.lastNamed.term.rawValue)
        hasher.combine(configurations.removedBy?.index.rawValue ?? 0)
        if role == .candidate { hasher.combine(election.transferredFrom.rawValue) }
        hasher.combine(change != nil)
        if let change {
            hasher.combine(change.hasAppended)
            for id in change.goal?.voters ?? [] { hasher.combine(id.rawValue) }
            for record in change.goal?.members ?? [] { hasher.combine(record.member.id.rawValue) }
        }
        if let leaderTransfer {
            hasher.combine(leaderTransfer.target.id.rawValue)
            hasher.combine(leaderTransfer.id != nil)
            hasher.combine(leaderTransfer.blocksProposals)
            hasher.combine(leaderTransfer.isSent)
        }
        for slot in progress.indices.dropFirst(membership.members.count) {
            hasher.combine(progress[slot].member.id.rawValue)
            progress[slot].feed(&hasher)
            reads.feedRequests(of: progress[slot].member, &hasher)
        }
    }

    private func feedLog(_ hasher: inout StableHasher) {
        hasher.combine(log.base.index.rawValue)
        hasher.combine(log.last.index.rawValue)
        for run in log.terms.runs {
            hasher.combine(run.firstIndex.rawValue)
            hasher.combine(run.term.rawValue)
        }
        hasher.combine(log.flushed.rawValue)
        hasher.combine(log.cache.firstIndex?.rawValue ?? 0)
        hasher.combine(log.pendingWrites.count)
        for write in log.pendingWrites {
            hasher.combine(write.firstIndex?.rawValue ?? 0)
            hasher.combine(write.changesHardState)
        }
    }

    private func feedSnapshots(_ hasher: inout StableHasher) {
        hasher.combine(log.base.term.rawValue)
        hasher.combine(snapshots.newest != nil)
        snapshots.newest?.id.feed(&hasher)
        hasher.combine(snapshots.taking?.last.index.rawValue ?? 0)
        hasher.combine(snapshots.receiving != nil)
        if let receiving = snapshots.receiving {
            receiving.snapshot.id.feed(&hasher)
            hasher.combine(receiving.accepted.map { $0 + 1 } ?? 0)
            hasher.combine(receiving.written)
        }
        hasher.combine(snapshots.installing != nil)
        if let installing = snapshots.installing {
            hasher.combine(installing.isRestoring)
            feed(installing.write, &hasher)
        }
        feed(snapshots.recordingWrite, &hasher)
        hasher.combine(UInt64(snapshots.attempt))
        hasher.combine(snapshots.calls.count)
        for call in snapshots.calls {
            hasher.combine(call.through.rawValue)
            hasher.combine(call.compacts)
            feed(call.write, &hasher)
        }
    }

    /// Adds the position of a write among the pending ones.
    private func feed(_ write: WriteID?, _ hasher: inout StableHasher) {
        hasher.combine(log.pendingWrites.firstIndex { $0.id == write }.map { $0 + 1 } ?? 0)
    }

    private func feedReads(_ hasher: inout StableHasher) {
        guard role == .leader else { return }
        hasher.combine(termStart.rawValue)
        uncommitted.feed(&hasher)
        hasher.combine(reads.round)
        hasher.combine(reads.confirmedRound)
        hasher.combine(reads.held.count)
        for read in reads.held { hasher.combine(read.requester.number) }
        for list in [reads.unconfirmed, reads.confirmed] {
            hasher.combine(list.count)
            for read in list {
                hasher.combine(read.requester.number)
                hasher.combine(read.index.rawValue)
                hasher.combine(read.round)
            }
        }
    }
}

extension RaftEngine {
    /// The number of reads that wait for an answer from the leader, or for their index to be applied (rule R7).
    package var followerReadCount: Int {
        followerReads.waiting.count + followerReads.asked.count + followerReads.answered.count
    }
}

extension PendingReads {
    /// Adds the requests of a peer, with their positions among all reads.
    fileprivate func feedRequests(of peer: Member, _ hasher: inout StableHasher) {
        for (position, requester) in (held.map(\.requester) + unconfirmed.map(\.requester)).enumerated() {
            guard let request = requester.peerRequest, request.member == peer else { continue }
            hasher.combine(position)
            hasher.combine(request.start)
        }
    }
}

extension FollowerReads {
    fileprivate func feed(_ hasher: inout StableHasher) {
        hasher.combine(number)
        hasher.combine(settled)
        hasher.combine(waiting.count)
        for read in waiting { hasher.combine(read.id.rawValue) }
        hasher.combine(asked.count)
        for read in asked {
            hasher.combine(read.id.rawValue)
            hasher.combine(read.firstRequest)
        }
        hasher.combine(answered.count)
        for answer in answered {
            hasher.combine(answer.read.id.rawValue)
            hasher.combine(answer.index.rawValue)
        }
    }
}

extension Progress {
    fileprivate func feed(_ hasher: inout StableHasher) {
        hasher.combine(matchIndex.rawValue)
        hasher.combine(nextIndex.rawValue)
        hasher.combine(mode == .probe)
        hasher.combine(mode == .snapshot)
        hasher.combine(UInt64(attempt))
        hasher.combine(sequence)
        hasher.combine(isProbing)
        hasher.combine(probesOwnMatch)
        hasher.combine(isReading)
        hasher.combine(isSuspect)
        hasher.combine(confirmedRound)
        hasher.combine(acceptedIndex.rawValue)
        hasher.combine(sentCommit.rawValue)
        hasher.combine(catchUp.isDone)
        hasher.combine(catchUp.roundEnd?.rawValue ?? 0)
        hasher.combine(UInt64(catchUp.rounds))
        hasher.combine(departure?.confirmingRound ?? 0)
        inflight.feed(&hasher)
    }
}

extension SnapshotID {
    fileprivate func feed(_ hasher: inout StableHasher) {
        hasher.combine(last.index.rawValue)
        hasher.combine(last.term.rawValue)
        hasher.combine(size)
        hasher.combine(UInt64(checksum))
    }
}

extension SnapshotTransfer {
    fileprivate func feed(_ hasher: inout StableHasher) {
        snapshot.id.feed(&hasher)
        hasher.combine(acknowledged)
        hasher.combine(sent)
        hasher.combine(phase.rawValue)
        hasher.combine(isReading)
        hasher.combine(rewoundAt.map { $0 + 1 } ?? 0)
    }
}

extension Inflight {
    /// Adds the requests in flight, oldest first.
    fileprivate func feed(_ hasher: inout StableHasher) {
        hasher.combine(count)
        hasher.combine(bytes)
        forEach { lastIndex in hasher.combine(lastIndex.rawValue) }
    }
}

/// A hash function that gives the same result in every process. The standard library's uses a random seed, but the
/// counts of a model checker must be reproducible. Not safe against deliberate collisions.
package struct StableHasher: Sendable {
    private var state: UInt64

    package init(seed: UInt64 = 0x5241_4654) { state = Self.mix(seed) }

    package mutating func combine(_ word: UInt64) { state = Self.mix(state ^ word) &+ 0x9E37_79B9_7F4A_7C15 }
    package mutating func combine(_ number: Int) { combine(UInt64(bitPattern: Int64(number))) }
    package mutating func combine(_ flag: Bool) { combine(flag ? 1 : 2 as UInt64) }

    package mutating func combine(_ bytes: UnsafeRawBufferPointer) {
        combine(bytes.count)
        for byte in bytes { combine(UInt64(byte)) }
    }

    package var value: UInt64 { Self.mix(state) }

    /// Returns the word with its bits mixed, so that each bit affects all others (the finaliser of SplitMix64).
    /// Different words have different results.
    @inlinable
    package static func mix(_ word: UInt64) -> UInt64 {
        var mixed = word
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
