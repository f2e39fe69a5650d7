import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule M10: a node does not follow voters that were rolled back together, and stops once they lead.
@Suite("A node beside a quorum that was rolled back")
struct OutvotingTests {
    /// Returns node 1 with a command at entry 2, entries of these kinds behind it, and peers that have applied all.
    private static func intact(
        _ kinds: [EntryKind] = [.command], in membership: Membership = TestEngine.three,
        file: MemoryPeerFile = MemoryPeerFile(),
        _ options: RaftOptions = RaftOptions(), meetsPeers: Bool = true
    ) throws -> DriverBench {
        var builder = EntryBatchBuilder(firstIndex: 1)
        TestEngine.append(membership, term: 1, to: &builder)
        for kind in [.command] + kinds {
            let payload: [UInt8] = kind == .session ? ControlCommand.scrub.encode() : kind == .command ? [1] : []
            let extensions = kind == .session ? EntryExtensions(leaderTime: 1).encode() : []
            builder.append(kind, term: 1, extensions: extensions, payload: payload)
        }
        let bench = try DriverBench(
            TestEngine.three, options: options, keepsSnapshots: true, log: builder.finish(), peers: file)
        for peer: UInt64 in meetsPeers ? [2, 3] : [] {
            bench.reach(peer, start: 1, logEnd: 0)
            bench.report(of: peer, start: 1, applied: bench.engine.log.last.index)
        }
        return bench
    }

    /// Lets these peers return with logs that end at entry 2, and node 2 lead.
    private static func outvote(_ bench: DriverBench, by peers: [UInt64] = [2, 3]) {
        for peer in peers {
            bench.reach(peer, start: 2, logEnd: 2)
        }
        bench.hear()
        bench.report(of: 2, start: 2, stores: true, leads: 2)
    }

    private static func keepsCommands(_ options: RaftOptions = RaftOptions()) throws -> Bool {
        let bench = try intact([.command, .pulse], options)
        outvote(bench)
        return try bench.failures.errors.map(\.code) == [.failed] && bench.engine.leader == nil
            && bench.storage.recover().terms.last.index == 4
    }

    @Test("A node stops and keeps its log if its leader and a quorum have lost a command (M10, L2)")
    func stops() throws { #expect(try Self.keepsCommands()) }

    @Test("It stops again after its restart, when the others have restarted with longer logs (M10)")
    func stopsAgain() throws {
        let file = MemoryPeerFile()
        Self.outvote(try Self.intact([.command], file: file))
        let restarted = try Self.intact([.command], file: file, meetsPeers: false)
        for peer: UInt64 in [2, 3] {
            restarted.reach(peer, start: 9, logEnd: 100)
        }
        restarted.report(of: 2, start: 9, stores: true, leads: 2)
        #expect(restarted.failures.errors.first?.message.contains("run the command recover on this one") == true)
    }

    private static func dropsEmptyEntries(_ options: RaftOptions = RaftOptions()) throws -> Bool {
        let bench = try intact([.noOp, .session, .pulse], options)
        outvote(bench)
        return try bench.failures.errors.map(\.code) == [.amnesiac] && bench.storage.recover().terms.last.index == 2
    }

    @Test("If they have lost only entries that change nothing, it drops these, and restarts (M10)")
    func idle() throws { #expect(try Self.dropsEmptyEntries()) }

    @Test("After that restart it follows them, and its doubts end (M10)")
    func rejoins() throws {
        let file = MemoryPeerFile()
        Self.outvote(try Self.intact([.noOp], file: file))
        let restarted = try Self.intact([], file: file, meetsPeers: false)
        restarted.hear()
        restarted.report(of: 2, start: 2, stores: true, leads: 2)
        #expect(restarted.engine.leader == TestEngine.member(2))
        #expect(!restarted.engine.knownPeers.isRolledBack(TestEngine.member(2)))
    }

    @Test(
        "It follows a restored leader only after a later report shows that the other voter is intact (M10)",
        arguments: [false, true])
    func awaitsOtherVoter(isReportOld: Bool) throws {
        let bench = try Self.intact()
        let before = bench.environment.now()
        Self.outvote(bench, by: [2])
        #expect(bench.engine.leader == nil)
        bench.report(of: 3, start: 1, madeAt: isReportOld ? before : nil)
        bench.hear()
        #expect(bench.engine.leader == (isReportOld ? nil : TestEngine.member(2)))
        #expect(bench.failures.errors.isEmpty)
    }

    @Test("A restored voter that stores the entries of a leader which this node does not follow stays doubted (M10)")
    func storesElsewhere() throws {
        let bench = try Self.intact()
        bench.reach(3, start: 2, logEnd: 2)
        bench.report(of: 3, start: 2, stores: true)
        #expect(bench.engine.knownPeers.isRolledBack(TestEngine.member(3)))
    }

    @Test("Restored voters that have caught up from this node may lead afterwards (M10)")
    func caughtUp() throws {
        let bench = try Self.intact()
        for peer: UInt64 in [2, 3] {
            bench.reach(peer, start: 2, logEnd: 2)
        }
        bench.lead()
        try #require(bench.engine.role == .leader)
        bench.report(of: 2, start: 2, stores: true)
        bench.hear(term: 9)
        bench.report(of: 2, start: 2, stores: true, leads: 9)
        #expect(bench.engine.leader == TestEngine.member(2))
        #expect(bench.failures.errors.isEmpty)
    }

    /// Returns whether a leader answers the conflict of such a voter with the entries that it lacks.
    private static func extendsLog(
        of peers: [UInt64], in membership: Membership = TestEngine.three, _ options: RaftOptions = RaftOptions()
    ) throws -> Bool {
        let bench = try intact([.command], in: membership, options)
        let heartbeat = Heartbeat(term: 1, attempt: 1, previous: bench.engine.log.last, leaderCommit: 3, round: 1)
        bench.receive(.heartbeat(heartbeat), from: 3)
        for peer in peers {
            bench.reach(peer, start: 2, logEnd: 2)
        }
        bench.lead(acknowledged: false)
        try #require(bench.engine.role == .leader)
        let progress = bench.engine.progress[2]
        let reply = AppendReply(
            term: bench.engine.term, attempt: progress.attempt, sequence: progress.sequence,
            outcome: .conflict(hint: TestEngine.id(2, 1)))
        bench.receive(.appendReply(reply), from: 3)
        bench.settle()
        return bench.transport.drainMessages().contains {
            if case .appendEntries(let request) = $0 { request.previous.index == 2 } else { false }
        }
    }

    @Test("A leader builds on the log of one restored voter, but not on those of a quorum (M10)")
    func unverifiable() throws {
        #expect(try Self.extendsLog(of: [3]))
        #expect(try !Self.extendsLog(of: [2, 3]))
    }

    @Test("It does while their states are disputed, because no snapshot may replace those (M10, H4)")
    func disputed() throws {
        var membership = TestEngine.three
        membership.audit.isUndecided = true
        #expect(try Self.extendsLog(of: [2, 3], in: membership))
    }

    @Test("A removed node follows a restored leader, because it gets no reports that could end its doubt (M10)")
    func removed() throws {
        let bench = try Self.intact()
        var builder = EntryBatchBuilder(firstIndex: 4)
        TestEngine.append(TestEngine.membership([2, 3]), term: 1, to: &builder)
        bench.append(builder.finish(), by: 3, term: 1)
        try #require(bench.engine.isRemoved)
        Self.outvote(bench, by: [2])
        #expect(bench.engine.leader == TestEngine.member(2))
    }

    @Test("A node that ignores a restored leader follows its intact successor (M10)")
    func successor() throws {
        let bench = try Self.intact()
        bench.reach(2, start: 2, logEnd: 2)
        bench.hear()
        #expect(bench.engine.leader == nil)
        bench.hear(3, term: 3)
        #expect(bench.engine.leader == TestEngine.member(3))
    }

    /// Returns a node that node 2 has added again after its rollback. Node 3 has not reported since then.
    private static func addedAgain() throws -> DriverBench {
        let bench = try intact()
        var removal = EntryBatchBuilder(firstIndex: 4)
        TestEngine.append(TestEngine.membership([2, 3]), term: 1, to: &removal)
        bench.append(removal.finish(), by: 3, term: 1)
        bench.reach(2, start: 2, logEnd: 2)
        var addition = EntryBatchBuilder(firstIndex: 5)
        TestEngine.append(TestEngine.three, term: 2, to: &addition)
        bench.append(addition.finish())
        try #require(!bench.engine.isRemoved)
        return bench
    }

    @Test("It keeps following that leader once it is added again, until another rollback shows (M10)")
    func keepsFollowing() throws {
        let bench = try Self.addedAgain()
        bench.append(Samples.commands(1, from: 6))
        #expect(bench.engine.log.last.index == 6)
        bench.pass(milliseconds: 1)
        bench.reach(2, start: 2, nonce: 99, logEnd: 2)
        bench.append(Samples.commands(1, from: 7))
        #expect(bench.engine.log.last.index == 6)
    }

    @Test("It still stops if that leader's quorum turns out to be rolled back (M10)")
    func stopsAfterAddition() throws {
        let bench = try Self.addedAgain()
        Self.outvote(bench, by: [3])
        #expect(bench.failures.errors.map(\.code) == [.failed])
    }

    @Test("Peers that do not tell the end of their logs are never taken for shorter (M10)")
    func earlierRelease() throws {
        let bench = try Self.intact()
        for peer: UInt64 in [2, 3] {
            bench.reach(peer, start: 1, nonce: 99, logEnd: nil)
        }
        bench.hear()
        #expect(bench.engine.leader == TestEngine.member(2))
    }

    @Test("Processes that only connect to this node cannot stop it (M10, N6)")
    func unverified() throws {
        let bench = try Self.intact()
        var run = ProcessRun(startCounter: 2, nonce: 2, term: 1)
        run.logEnd = 2
        for peer: UInt64 in [2, 3] {
            bench.driver.host.accepted(TestEngine.member(peer), processRun: run)
        }
        Self.outvote(bench, by: [])
        #expect(bench.engine.leader == nil)
        #expect(bench.failures.errors.isEmpty)
    }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        (.followRolledBackQuorum, { try keepsCommands($0) }),
        (.stopForEmptyEntries, { try dropsEmptyEntries($0) }),
        (.extendRolledBackLogs, { try !extendsLog(of: [2, 3], $0) }),
    ]

    @Test("The tests notice a node that follows such voters, or stops needlessly (M10)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }
    #endif
}
