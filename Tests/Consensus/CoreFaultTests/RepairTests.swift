import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule D3: how a node with corrupt entries gets them again from its leader.
@Suite("Corrupt logs")
struct RepairTests {
    static func id(_ index: LogIndex, _ term: Term) -> LogID { LogID(term: term, index: index) }

    /// Returns a node with a configuration at index 1 and commands of `terms` after it. Entries `indices` are corrupt.
    private func corrupt(
        _ terms: [Term], at indices: Set<LogIndex>, commit: LogIndex = .zero, vouches: Bool = true
    ) throws -> TestEngine {
        let disk = MemoryStorage()
        let log = TestEngine.log(terms)
        let hard = HardState(
            cluster: TestEngine.cluster, member: TestEngine.member(1), term: terms.last ?? 1, commitHint: commit)
        try disk.commit([StorageBatch(entries: log, hardState: hard)])
        return try TestEngine(disk: disk, recovered: recover(log, at: indices, hard, vouches: vouches))
    }

    private func recover(
        _ log: EntryBatch, at indices: Set<LogIndex>, _ hard: HardState? = nil, snapshot: Snapshot? = nil,
        vouches: Bool = true
    ) throws -> RecoveredLog {
        var recovery = LogRecovery()
        for position in 0..<log.count {
            if indices.contains(recovery.next) {
                try recovery.visitMissing()
            } else {
                try log.withUnsafeBytes(ofEntryAt: position) { try recovery.visit($0) }
            }
        }
        guard vouches else { return recovery.finish(hardState: hard, snapshot: snapshot) }
        return try recovery.finish(hardState: hard, snapshot: snapshot, last: log.id(at: log.count - 1))
    }

    private func asks(_ engine: TestEngine, for last: LogID, isPreVote: Bool = false) -> Message {
        .voteRequest(VoteRequest(term: engine.engine.term.next, round: 1, isPreVote: isPreVote, last: last))
    }

    private static func snapshot(at last: LogID) -> Snapshot {
        Snapshot(
            last: last, cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: id(1, 1), membership: TestEngine.three), size: 3)
    }

    /// Lets a leader send the whole snapshot.
    private func install(
        _ snapshot: Snapshot, term: Term, from leader: UInt64, in follower: inout TestEngine
    ) -> Effects {
        follower.receive(
            .installSnapshot(InstallSnapshot(term: term, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])),
            from: leader)
        follower.persist()
        return follower.step(.snapshotReceived(snapshot.id, written: 3, isWhole: true))
    }

    @Test("Only entries before the first corrupt one count, and the node does not campaign (D3)")
    func below() throws {
        var follower = try corrupt([1, 2, 2, 2], at: [4], commit: 5)
        #expect(follower.engine.log.last == Self.id(3, 2) && follower.engine.commitIndex == 3)
        #expect(follower.engine.log.corruption?.last == Self.id(5, 2))
        for _ in 0..<10 { #expect(follower.deadline().voteRequests.isEmpty) }
        #expect(follower.engine.term == 2)
        // It does not campaign even if its leader asks it to.
        follower.receive(follower.append(2, after: Self.id(3, 2)))
        follower.receive(.timeoutNow(TimeoutNow(term: 2, last: Self.id(3, 2))))
        #expect(follower.engine.role == .follower)
    }

    @Test(
        "A voter compares candidates with its whole log, also with corrupt entries (D3, V4)", arguments: [false, true])
    func votes(isPreVote: Bool) throws {
        for (last, isGranted) in [(Self.id(3, 2), false), (Self.id(9, 1), false), (Self.id(5, 2), true)] {
            var voter = try corrupt([1, 2, 2, 2], at: [4])
            let effects = voter.receive(asks(voter, for: last, isPreVote: isPreVote)) + voter.persist()
            #expect(effects.voteReplies.map(\.isGranted) == [isGranted], "\(last)")
        }
    }

    @Test("A node that does not know where its log ended grants no votes (D3)")
    func unknownEnd() throws {
        var voter = try corrupt([1, 2, 2, 2], at: [5], vouches: false)
        #expect(voter.engine.log.corruption?.last == nil)
        let effects = voter.receive(asks(voter, for: Self.id(99, 2))) + voter.persist()
        #expect(effects.voteReplies.map(\.isGranted) == [false])
    }

    @Test("A corrupt node answers no heartbeat until its term is durable, for it could confirm no read (D3)")
    func pendingTerm() throws {
        var follower = try corrupt([1, 2, 2, 2], at: [4])
        let heartbeat = follower.heartbeat(3, at: Self.id(4, 2))
        #expect(follower.receive(heartbeat).corruptionReports.isEmpty)
        follower.persist()
        #expect(follower.receive(heartbeat).corruptionReports == [Self.id(3, 2)])
    }

    @Test("A request or heartbeat after the corruption is answered with the last intact entry (D3, L3)")
    func reports() throws {
        var follower = try corrupt([1, 2, 2, 2], at: [4])
        for message in [follower.append(2, after: Self.id(5, 2)), follower.heartbeat(2, at: Self.id(4, 2))] {
            let effects = follower.receive(message) + follower.persist()
            #expect(effects.corruptionReports == [Self.id(3, 2)])
            #expect(effects.matches.isEmpty && effects.hints.isEmpty && effects.heartbeatReplies.isEmpty)
        }
        let effects = follower.receive(follower.heartbeat(2, at: Self.id(2, 1), commit: 2)) + follower.persist()
        #expect(effects.heartbeatReplies.map(\.hasMatch) == [true])
    }

    @Test("Entries from the leader replace corrupt ones, and intact entries after them stay (D3)")
    func repair() throws {
        var follower = try corrupt([1, 2, 2, 2, 2], at: [3, 5])
        let first = follower.receive(follower.append(2, after: Self.id(2, 1), [2, 2]))
        let write = try #require(first.writes.last)
        #expect(write.truncateAfter == nil && write.repairs.firstIndex == 3 && write.repairs.count == 2)
        #expect(write.entries.isEmpty)
        #expect(follower.persist().matches == [4])
        #expect(follower.engine.log.corruption?.firstIndex == 5)
        // The next request repairs the rest, and has a new entry.
        let second = follower.receive(follower.append(2, after: Self.id(4, 2), [2, 2, 2], sequence: 2))
        // New entries are a separate write, because even a full disk has space for the repairs (rule D4).
        let repairs = try #require(second.writes.first)
        let rest = try #require(second.writes.last)
        #expect(second.writes.count == 2 && repairs.truncateAfter == nil && rest.truncateAfter == nil)
        #expect(repairs.repairs.lastIndex == 6 && repairs.entries.isEmpty)
        #expect(rest.entries.firstIndex == 7 && rest.repairs.isEmpty)
        #expect(follower.engine.log.corruption == nil && second.events.contains(.logRepaired(7)))
        #expect(follower.persist().matches.last == 7)
    }

    @Test(
        "Where the leader's log differs from the corrupt entries, the leader's log counts (D3, §5.3)"
    )
    func conflict() throws {
        var follower = try corrupt([1, 2, 2, 2], at: [3])
        let effects = follower.receive(follower.append(3, after: Self.id(2, 1), [2, 3]))
        let writes = effects.writes.suffix(2)
        #expect(writes.map(\.repairs.count) == [1, 0])
        #expect(writes.map(\.truncateAfter) == [3, nil] && writes.map(\.entries.count) == [0, 1])
        #expect(follower.engine.log.corruption == nil && follower.engine.log.last == Self.id(4, 3))
        // If the corrupt entry itself has a later term in the log of the leader, the entries after it are removed too.
        var other = try corrupt([1, 2, 2, 2], at: [3])
        let single = other.receive(other.append(3, after: Self.id(2, 1), [3])).writes
        #expect(single.map(\.repairs.count).last(where: { $0 > 0 }) == 1 && single.last?.truncateAfter == 3)
        other.persist()
        #expect(try TestEngine(disk: other.disk).engine.log.last == Self.id(3, 3))
    }

    @Test("If repaired entries are later than the rest of the log, a voter compares candidates with them (D3, V4)")
    func voteBehindRepair() throws {
        // The corrupt entries 5 and 6 have an earlier term than the repaired entry 4. That state remains if a node
        // stops between a repair and the truncation after it.
        let log = TestEngine.log([1, 1, 5])
        let hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: 5, provenThrough: 4)
        var recovered = try recover(log, at: [], hard)
        var tail = CorruptTail(after: 4)
        tail.append(nil, count: 2)
        tail.vouch(for: Self.id(6, 3))
        recovered.corruption = tail
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(entries: log, hardState: hard)])
        for (last, isGranted) in [(Self.id(6, 3), false), (Self.id(4, 5), true)] {
            var voter = try TestEngine(disk: disk, recovered: recovered)
            let effects = voter.receive(asks(voter, for: last)) + voter.persist()
            #expect(effects.voteReplies.map(\.isGranted) == [isGranted], "\(last)")
        }
    }

    @Test("Entries before a conflict are never truncated, because a full disk may refuse to write them again (D3, D4)")
    func agreedBeforeConflict() throws {
        // Entries 3 and 4 may have been acknowledged. Entry 5 conflicts.
        var follower = try corrupt([1, 2, 2, 2], at: [3])
        let effects = follower.receive(follower.append(3, after: Self.id(2, 1), [2, 2, 3]))
        // The same write repairs entries and truncates the conflicting ones, so no restart finds those.
        let writes = effects.writes.suffix(2)
        #expect(writes.map(\.repairs.count) == [2, 0])
        #expect(writes.map(\.truncateAfter) == [4, nil] && writes.map(\.entries.count) == [0, 1])
        #expect(writes.map(\.hardState?.provenThrough) == [0, 0])
        #expect(follower.engine.log.corruption == nil && follower.engine.log.last == Self.id(5, 3))
        follower.persist()
        #expect(try TestEngine(disk: follower.disk).engine.log.last == Self.id(5, 3))
    }

    @Test("A request that would overwrite committed entries fences the node, corrupt or not (D3, L2)")
    func committed() throws {
        var follower = try corrupt([1, 2, 2, 2], at: [3], commit: 4)
        let effects = follower.receive(follower.append(3, after: Self.id(2, 1), [2, 3]))
        #expect(effects.fences.count == 1 && effects.writes.allSatisfy { $0.truncateAfter == nil })
    }

    @Test("A leader sends a peer its lost entries again, and no longer counts them for a quorum (D3, L3)")
    func leader() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(5, by: 2), from: 2)
        #expect(leader.engine.commitIndex == 5)
        let corruption = LogCorrupt(
            term: 2, attempt: leader.progress(of: 2).attempt, intact: Self.id(2, 1), lostSnapshot: 0)
        let effects = leader.receive(.logCorrupt(corruption))
        #expect(effects.events.contains(.peerCorrupt(2, 2)))
        #expect(effects.appends(to: 2).map(\.previous) == [Self.id(2, 1)])
        #expect(leader.progress(of: 2).matchIndex == 0 && !leader.progress(of: 2).isSuspect)
        #expect(leader.engine.commitIndex == 5)
        // A report from an earlier attempt is ignored.
        #expect(leader.receive(.logCorrupt(corruption)).isEmpty)
        leader.receive(leader.matched(5, by: 2), from: 2)
        #expect(leader.progress(of: 2).matchIndex == 5)
    }

    @Test("Corruption that a snapshot covers is ignored, and intact entries after the snapshot count (D3, S2)")
    func covered() throws {
        let log = TestEngine.log([1, 1, 1, 1, 1])
        let snapshot = Self.snapshot(at: Self.id(3, 1))
        let whole = try recover(log, at: [2], snapshot: snapshot)
        #expect(whole.corruption == nil && whole.terms.base == Self.id(3, 1) && whole.terms.last == Self.id(6, 1))
        #expect(whole.dropped == Self.id(3, 1))
        let rest = try recover(log, at: [2, 5], snapshot: snapshot)
        #expect(rest.corruption?.firstIndex == 5 && rest.terms.last == Self.id(4, 1))
    }

    @Test("A node that lost its snapshot accepts only one that is at least as late (D3)")
    func lostSnapshot() throws {
        var terms = TermRuns(base: Self.id(4, 1))
        terms.append(term: 1, count: 3)
        let configuration = LoggedMembership(id: Self.id(1, 1), membership: TestEngine.three)
        let snapshot = Snapshot(last: Self.id(5, 1), cluster: TestEngine.cluster, configuration: configuration)
        let hard = HardState(
            cluster: TestEngine.cluster, member: TestEngine.member(1), term: 1, commitHint: 6)
        let recovered = RecoveredLog(hardState: hard, terms: terms, snapshot: snapshot).losing(snapshot, "gone")
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(hardState: hard)])
        var follower = try TestEngine(disk: disk, recovered: recovered)
        #expect(follower.engine.log.last == .zero && follower.engine.log.corruption?.last == Self.id(7, 1))
        for message in [follower.append(1, after: .zero, [1]), follower.append(1, after: Self.id(7, 1))] {
            #expect(follower.receive(message).lostSnapshots == [5])
        }
        // It confirms its leader meanwhile, and acknowledges nothing.
        follower.persist()
        #expect(follower.receive(follower.heartbeat(1, at: Self.id(7, 1))).heartbeatReplies.isEmpty)
        let answers = follower.receive(follower.heartbeat(1, at: .zero)) + follower.persist()
        #expect(answers.lostSnapshots == [5])
        #expect(answers.heartbeatReplies.filter(\.hasMatch).map(\.matched) == [.zero])
        func offer(_ index: LogIndex) -> Message {
            .installSnapshot(
                InstallSnapshot(
                    term: 1, attempt: 1, snapshot: Self.snapshot(at: Self.id(index, 1)), offset: 0, bytes: []))
        }
        #expect(follower.receive(offer(4)).lostSnapshots == [5])
        #expect(follower.receive(offer(6)).lostSnapshots.isEmpty)
        guard let receiving = follower.engine.snapshots.receiving?.snapshot.id else {
            Issue.record("the later snapshot was not taken")
            return
        }
        let effects = follower.step(.snapshotReceived(receiving, written: 3, isWhole: true))
        // Entry 7 may have been acknowledged, so it is not truncated.
        #expect(effects.writes.last?.truncateAfter == nil && effects.writes.last?.purgeThrough == Self.id(6, 1))
        #expect(
            follower.engine.log.corruption?.firstIndex == 7 && follower.engine.log.corruption?.lostSnapshot == .zero)
        // A snapshot of the whole log truncates only entries that are on the disk.
        var other = try TestEngine(disk: disk, recovered: recovered)
        other.receive(offer(7))
        guard let whole = other.engine.snapshots.receiving?.snapshot.id else {
            Issue.record("the latest snapshot was not taken")
            return
        }
        let write = other.step(.snapshotReceived(whole, written: 3, isWhole: true)).writes.last
        #expect(write?.truncateAfter == 4 && write?.purgeThrough == Self.id(7, 1))
    }

    @Test(
        "A node that lost the body of a snapshot takes no earlier one while storage has its record (D3, S1)",
        arguments: [(2, [0, 0, 1]), (3, [0, 1, 0])])
    func lostBody(step: Int, orders: [Int]) throws {
        let log = TestEngine.log([1, 1, 1])
        let hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: 1)
        let snapshot = Self.snapshot(at: Self.id(3, 1))
        let recovered = try recover(log, at: [], hard).losing(snapshot, "gone")
        #expect(recovered.corruption == nil && recovered.snapshot == nil)
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(entries: log, hardState: hard)])
        var options = RaftOptions()
        options.snapshotEntries = step
        var follower = try TestEngine(disk: disk, recovered: recovered, options: options)
        for (commit, orders) in zip([2, 3, 4] as [LogIndex], orders) {
            let message = follower.heartbeat(1, at: Self.id(4, 1), commit: commit)
            let effects = follower.receive(message) + follower.persist()
            #expect(effects.orders.count { if case .takeSnapshot = $0 { true } else { false } } == orders, "\(commit)")
        }
    }

    @Test("A peer that reports its lost snapshot again gets no second copy, unless it needs a later one (D3, S6)")
    func reportsAgain() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead()
        leader.settle([2])
        func lost(_ index: LogIndex) -> Message {
            .logCorrupt(
                LogCorrupt(term: 2, attempt: leader.progress(of: 2).attempt, intact: .zero, lostSnapshot: index))
        }
        func takeSnapshot(_ index: LogIndex) {
            leader.engine.snapshots.newest = Self.snapshot(at: Self.id(index, 1))
        }
        func offers(_ effects: Effects) -> [LogIndex] {
            effects.contents.compactMap { message in
                guard case .installSnapshot(let message) = message else { return nil }
                return message.snapshot.last.index
            }
        }
        takeSnapshot(2)
        #expect(offers(leader.receive(lost(2))) == [2])
        #expect(offers(leader.receive(lost(2))).isEmpty)
        takeSnapshot(4)
        // The peer lost a later snapshot, so it needs a later one than the one under way.
        #expect(offers(leader.receive(lost(4))) == [4])
    }

    @Test("If a snapshot contradicts the intact entries, the entries after the corruption are removed too (D3, S2)")
    func snapshotOfAnotherHistory() throws {
        // The term of entry 5 is unknown, but it follows entry 4, which the snapshot contradicts.
        var follower = try corrupt([1, 2, 2, 2], at: [5], vouches: false)
        #expect(follower.engine.log.last == Self.id(4, 2) && follower.engine.log.corruption?.last == nil)
        let effects = install(Self.snapshot(at: Self.id(4, 3)), term: 3, from: 2, in: &follower)
        #expect(effects.writes.last?.truncateAfter == 0 && effects.writes.last?.purgeThrough == Self.id(4, 3))
        #expect(follower.engine.log.corruption == nil && follower.engine.log.last == Self.id(4, 3))
        // The next entries are written as new ones, not as repairs.
        follower.persist()
        follower.step(.applied(through: 4))
        follower.receive(follower.append(3, after: Self.id(4, 3), [3]), from: 2)
        #expect(follower.writes.last?.batch.repairs.isEmpty == true)
        #expect(follower.writes.last?.batch.entries.firstIndex == 5)
    }

    @Test("A report of a lost snapshot tells the leader what is committed, and it takes a snapshot of that (D3, S1)")
    func committedByOthers() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead()
        #expect(leader.engine.commitIndex == .zero && leader.engine.log.last.index == 5)
        let attempt = leader.progress(of: 2).attempt
        leader.receive(.logCorrupt(LogCorrupt(term: 2, attempt: attempt, intact: .zero, lostSnapshot: 4)))
        #expect(leader.engine.commitIndex == 4)
        leader.step(.applied(through: 4))
        let effects = leader.receive(
            .logCorrupt(LogCorrupt(term: 2, attempt: leader.progress(of: 2).attempt, intact: .zero, lostSnapshot: 4)))
        let taken: [LogIndex] = effects.orders.compactMap { effect in
            guard case .takeSnapshot(_, let snapshot) = effect else { return nil }
            return snapshot.last.index
        }
        #expect(taken == [4] || leader.engine.snapshots.taking?.last.index == 4)
    }

    @Test("A corrupt snapshot is written again, with a warning at each attempt, and serves no call until then (D3)")
    func rottenBody() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead()
        leader.settle([2])
        let last = leader.engine.log.last
        func taken(_ effects: Effects) -> [LogIndex] {
            effects.orders.compactMap { effect in
                guard case .takeSnapshot(_, let snapshot) = effect else { return nil }
                return snapshot.last.index
            }
        }
        func warnings(_ effects: Effects) -> Int {
            effects.orders.filter { if case .trace(.snapshotFailed) = $0 { true } else { false } }.count
        }
        let rotten = Self.snapshot(at: last)
        leader.step(.applied(through: last.index))
        leader.engine.snapshots.newest = rotten
        let first = leader.step(.snapshotCorrupt(rotten.id, "its checksum does not match its bytes"))
        #expect(taken(first) == [last.index] && warnings(first) == 1 && leader.engine.log.last == last)
        leader.step(.snapshotTaken(leader.engine.snapshots.lastOrder, .failed("the disk is full")))
        // The timer starts the next attempt, and further reports do not.
        #expect(leader.step(.snapshotCorrupt(rotten.id, "as before")).orders.isEmpty)
        #expect(leader.engine.times.snapshot < .distantFuture)
        leader.engine.times.snapshot = .origin
        let second = leader.step(.deadlineReached)
        #expect(taken(second) == [last.index] && warnings(second) == 1)
        #expect(leader.step(.snapshotRequested(CallID(rawValue: 1), compacts: false)).outcomes.isEmpty)
        let written = leader.step(.snapshotTaken(leader.engine.snapshots.lastOrder, .taken(rotten)))
        #expect(written.writes.map(\.snapshot) == [rotten] && leader.engine.currentSnapshot == rotten)
        // A report on a snapshot that was replaced meanwhile changes nothing.
        let nothing = leader.step(.snapshotCorrupt(Self.snapshot(at: Self.id(2, 1)).id, "it is gone"))
        #expect(nothing.messages.isEmpty && nothing.writes.isEmpty && nothing.orders.isEmpty)
    }

    @Test("A voter with corrupt configurations keeps its promise, even if it knows of no other voters (R6, D3)")
    func promiseOfCorruptLog() throws {
        // Members 2 and 3 were added in entry 3, which cannot be read.
        var builder = EntryBatchBuilder(firstIndex: 1)
        TestEngine.append(TestEngine.membership([1]), term: 1, to: &builder)
        TestEngine.append(1, to: &builder)
        TestEngine.append(TestEngine.three, term: 1, to: &builder)
        let log = builder.finish()
        var hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: 2, commitHint: 3)
        hard.startCounter = 2
        for (indices, promise) in [([], 0), ([], 150), ([3], 0), ([3], 150)] as [(Set<LogIndex>, UInt64)] {
            hard.largestPromise = promise * 1_000_000
            let disk = MemoryStorage()
            try disk.commit([StorageBatch(entries: log, hardState: hard)])
            var voter = try TestEngine(disk: disk, recovered: recover(log, at: indices, hard))
            let effects = voter.receive(asks(voter, for: Self.id(9, 2), isPreVote: true)) + voter.persist()
            #expect(effects.voteReplies.map(\.isGranted) == [promise == 0], "\(indices), \(promise) ms")
        }
    }

    // MARK: Entries in doubt

    /// Returns a node whose entries after entry 4 are in doubt. Its log was 4@4, 5@5, 6@5, but entry 4 is corrupt. The
    /// leader of term 6 has 4@3 instead, and has sent only this entry.
    private func twoHistories(_ term: Term = 3) throws -> (TestEngine, Effects) {
        var follower = try corrupt([1, 1, 4, 5, 5], at: [4])
        follower.receive(.voteRequest(VoteRequest(term: 6, round: 1, isPreVote: false, last: Self.id(9, 5))), from: 3)
        follower.persist()
        let effects = follower.receive(follower.append(6, after: Self.id(3, 1), [term]), from: 3)
        return (follower, effects + follower.persist())
    }

    @Test("After a restart, entries behind a repaired one count only if they surely follow it (D3)")
    func doubt() throws {
        let (follower, effects) = try twoHistories()
        #expect(effects.writes.first?.repairs.count == 1 && effects.writes.first?.hardState?.provenThrough == 4)
        #expect(follower.engine.log.corruption?.firstIndex == 5)
        var again = try TestEngine(disk: follower.disk)
        #expect(again.engine.log.last == Self.id(4, 3) && again.engine.log.corruption?.last == Self.id(6, 5))
        #expect(
            again.engine.log.corruption?.isReadable == true
                && again.engine.log.corruption?.description == "entries 5 to 6")
        for _ in 0..<5 { #expect(again.deadline().voteRequests.isEmpty) }
        // The leader's next entry conflicts, so the entries in doubt are truncated.
        again.receive(again.append(6, after: Self.id(4, 3), [6]), from: 3)
        again.persist()
        #expect(again.engine.log.corruption == nil && again.durableState?.provenThrough == .zero)
        #expect(try TestEngine(disk: again.disk).engine.log.last == Self.id(5, 6))
    }

    @Test("Entries in doubt count again as far as the leader has sent them (D3)")
    func proof() throws {
        let (follower, _) = try twoHistories()
        var again = try TestEngine(disk: follower.disk)
        again.receive(again.append(6, after: Self.id(4, 3), [5]), from: 3)
        again.persist()
        #expect(again.durableState?.provenThrough == 5 && again.engine.log.last == Self.id(5, 5))
        again.receive(again.append(6, after: Self.id(5, 5), [5], sequence: 2), from: 3)
        again.persist()
        #expect(again.durableState?.provenThrough == .zero && again.engine.log.corruption == nil)
        #expect(try TestEngine(disk: again.disk).engine.log.last == Self.id(6, 5))
    }

    @Test("Entries after a repaired one are not in doubt if the next one has its term (D3)")
    func noDoubt() throws {
        var follower = try corrupt([1, 1, 4, 4, 5], at: [4])
        follower.receive(follower.append(5, after: Self.id(3, 1), [4]), from: 3)
        follower.persist()
        #expect(follower.durableState?.provenThrough == .zero && follower.engine.log.corruption?.firstIndex == 5)
        #expect(try TestEngine(disk: follower.disk).engine.log.corruption == nil)
    }

    @Test("Entries after one that the leader's log also contains are not in doubt, whatever their term (D3)")
    func knownToFollow() throws {
        var follower = try corrupt([1, 1, 4, 5, 5], at: [3])
        follower.receive(follower.append(6, after: Self.id(2, 1), [1, 4]), from: 3)
        follower.persist()
        #expect(follower.durableState?.provenThrough == .zero && follower.engine.log.corruption?.firstIndex == 5)
        #expect(try TestEngine(disk: follower.disk).engine.log.last == Self.id(6, 5))
    }

    @Test("A corrupt entry that can be read again after a restart is still in doubt (D2, D3)")
    func healed() throws {
        // The leader of term 6 sends 4@3. The local entries 5@4 and 6@5 are readable again after the restart.
        var follower = try corrupt([1, 1, 3, 4, 5], at: [4, 5])
        follower.receive(follower.append(6, after: Self.id(3, 1), [3]), from: 3)
        follower.persist()
        #expect(follower.durableState?.provenThrough == 4 && follower.engine.log.corruption?.firstIndex == 5)
        let again = try TestEngine(disk: follower.disk)
        #expect(again.engine.log.last == Self.id(4, 3) && again.engine.log.corruption?.last == Self.id(6, 5))
    }

    @Test("A snapshot with an earlier term than the intact entries before it replaces the whole log (D3, S2)")
    func snapshotBelowIntact() throws {
        var follower = try corrupt([1, 5, 5, 7, 7], at: [4, 5], vouches: true)
        #expect(follower.engine.log.last == Self.id(3, 5))
        let effects = install(Self.snapshot(at: Self.id(5, 3)), term: 8, from: 3, in: &follower)
        #expect(effects.writes.last?.truncateAfter == 0 && follower.engine.log.corruption == nil)
        #expect(follower.engine.log.last == Self.id(5, 3))
    }

    @Test("If a snapshot replaces a corrupt entry, the entries after it are in doubt (D3, S2)")
    func doubtBehindSnapshot() throws {
        var follower = try corrupt([1, 1, 4, 5, 5], at: [4])
        let offered = Self.snapshot(at: Self.id(4, 3))
        let effects = install(offered, term: 6, from: 3, in: &follower)
        #expect(effects.writes.last?.truncateAfter == nil && effects.writes.last?.hardState?.provenThrough == 4)
        // This is the state that a restart finds.
        var terms = TermRuns(base: Self.id(4, 3))
        terms.append(term: 5, count: 2)
        let rest = RecoveredLog(hardState: effects.writes.last?.hardState, terms: terms, snapshot: offered)
            .markingCorrupt(after: 4)
        #expect(rest.terms.last == Self.id(4, 3) && rest.corruption?.last == Self.id(6, 5) && rest.fault != nil)
    }

    @Test("Further corruption before or after entries in doubt leaves them in doubt (D3)")
    func doubtAndCorruption() throws {
        let log = TestEngine.log([1, 1, 3, 5, 5, 5])
        let hard = HardState(
            cluster: TestEngine.cluster, member: TestEngine.member(1), term: 6, provenThrough: 4)
        let behind = try recover(log, at: [6], hard)
        #expect(behind.terms.last == Self.id(4, 3) && behind.corruption?.firstIndex == 5)
        #expect(behind.corruption?.spans.map(\.term) == [5, nil, 5] && behind.corruption?.last == Self.id(7, 5))
        let disk = MemoryStorage()
        try disk.commit([StorageBatch(entries: log, hardState: hard)])
        var before = try TestEngine(disk: disk, recovered: recover(log, at: [3], hard))
        #expect(before.engine.log.corruption?.firstIndex == 3)
        before.receive(before.append(6, after: Self.id(2, 1), [1]), from: 3)
        before.persist()
        #expect(before.durableState?.provenThrough == 3)
    }
}
