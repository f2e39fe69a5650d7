import RaftMembership
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule M10: a node keeps on disk what it knows of each peer, and finds a rollback by it after its own restart.
@Suite("The records of peers")
struct PeerRecordTests {
    private static let peer = TestEngine.member(2)

    private static func started(_ file: MemoryPeerFile, _ options: RaftOptions = RaftOptions()) throws -> DriverBench {
        try DriverBench(TestEngine.three, options: options, peers: file)
    }

    /// Returns node 1, after node 2 has reported in its start 4 that it has applied entry 9.
    private static func informed(_ file: MemoryPeerFile, _ options: RaftOptions = RaftOptions()) throws -> DriverBench {
        let bench = try started(file, options)
        bench.reach(2, start: 4, logEnd: 1)
        bench.report(of: 2, start: 4, applied: 9)
        return bench
    }

    /// Returns whether the next process of an informed node doubts this run of node 2.
    private static func doubts(start: UInt64, logEnd: LogIndex?, _ options: RaftOptions = RaftOptions()) throws -> Bool
    {
        let file = MemoryPeerFile()
        _ = try informed(file, options)
        let restarted = try started(file, options)
        restarted.reach(2, start: start, nonce: 99, logEnd: logEnd)
        return restarted.engine.withholdsVotes(from: peer)
    }

    @Test(
        "After a restart, a node doubts an earlier start or a shorter log, but not an unknown one (M10)",
        arguments: [
            (4, 9, true), (4, nil, true), (5, 8, true), (7, 0, true), (5, 9, false), (5, nil, false),
        ] as [(UInt64, LogIndex?, Bool)])
    func afterRestart(start: UInt64, logEnd: LogIndex?, isDoubted: Bool) throws {
        #expect(try Self.doubts(start: start, logEnd: logEnd) == isDoubted)
    }

    @Test("A run that has applied more than it started with is not doubted when it is reached again (M10)")
    func sameRun() throws {
        let file = MemoryPeerFile()
        _ = try Self.informed(file)
        let restarted = try Self.started(file)
        restarted.reach(2, start: 4, logEnd: 1)
        #expect(!restarted.engine.withholdsVotes(from: Self.peer))
    }

    @Test("A doubt survives a power failure, and so does its end (M10)", arguments: [false, true])
    func doubtLasts(hasCaughtUp: Bool) throws {
        let file = MemoryPeerFile()
        let bench = try Self.informed(file)
        bench.reach(2, start: 5, logEnd: 3)
        bench.report(of: 2, start: 5, applied: 4, stores: hasCaughtUp)
        file.losePower()
        let restarted = try Self.started(file)
        restarted.reach(2, start: 6, logEnd: 4)
        #expect(restarted.engine.withholdsVotes(from: Self.peer) == !hasCaughtUp)
    }

    @Test(
        "Progress whose sync was throttled, or whose write has failed, is durable a second later (M10)",
        arguments: [false, true])
    func throttled(isFull: Bool) throws {
        let file = MemoryPeerFile()
        let bench = try Self.informed(file)
        file.state.withLock { $0.isFull = isFull }
        bench.report(of: 2, start: 4, applied: 12)
        bench.pass(milliseconds: 1000)
        file.state.withLock { $0.isFull = false }
        bench.pass(milliseconds: 1000)
        file.losePower()
        #expect(PeerRecords(decoding: file.read(), of: TestEngine.cluster).peers[Self.peer]?.applied == 12)
        #expect(bench.failures.errors.isEmpty)
    }

    @Test("The report of another run than the one that was reached is not recorded (M10, N6)")
    func otherRun() throws {
        let file = MemoryPeerFile()
        try Self.informed(file).report(of: 2, start: 3, applied: 50)
        #expect(PeerRecords(decoding: file.read(), of: TestEngine.cluster).peers[Self.peer]?.applied == 9)
    }

    @Test("A flipped bit costs at most the records that it hits, and invents none (M10)")
    func corrupt() throws {
        let file = MemoryPeerFile()
        try Self.informed(file).reach(3, start: 2, logEnd: 1)
        let whole = PeerRecords(decoding: file.read(), of: TestEngine.cluster).peers
        try #require(whole.count == 2)
        for offset in file.read().indices {
            var bytes = file.read()
            bytes[offset] ^= 1 << (offset % 8)
            let found = PeerRecords(decoding: bytes, of: TestEngine.cluster).peers
            #expect(found.count == (offset < 128 ? 0 : 1))
            #expect(found.allSatisfy { whole[$0.key] == $0.value })
        }
    }

    @Test(
        "A doubt is dropped if a release that ignores the file has run in between (M10)",
        arguments: [(1, true), (2, false)] as [(UInt64, Bool)])
    func otherRelease(lastStart: UInt64, isKept: Bool) throws {
        let file = MemoryPeerFile()
        try Self.informed(file).reach(2, start: 5, logEnd: 3)
        var hard = HardState(
            cluster: TestEngine.cluster, member: TestEngine.member(1), startCounter: lastStart, term: 1)
        #expect(PeerStore(file, after: hard).recovered.hasFindings == isKept)
        hard.startCounter += 1
        #expect(PeerStore(file, after: hard).recovered.hasFindings == isKept)
    }

    @Test("So it is if that release has begun a new incarnation, whose start counter is lower (M10)")
    func otherIncarnation() throws {
        let file = MemoryPeerFile()
        try Self.informed(file).reach(2, start: 5, logEnd: 3)
        var hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), startCounter: 1, term: 1)
        hard.beginNewIncarnation(as: hard.member.incarnation.next(random: 1))
        #expect(!PeerStore(file, after: hard).recovered.hasFindings)
    }

    @Test("The records of another cluster do not count, so that a recovery ends every doubt (M10, Q1)")
    func otherCluster() throws {
        let file = MemoryPeerFile()
        _ = try Self.informed(file)
        #expect(PeerRecords(decoding: file.read(), of: ClusterID(high: 77, low: 77)).peers.isEmpty)
    }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        (.forgetPeersAtRestart, { try doubts(start: 4, logEnd: 9, $0) }),
        (.ignoreShorterLog, { try doubts(start: 5, logEnd: 8, $0) }),
    ]

    @Test("The tests notice a node that forgets what its peers had (M10)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }
    #endif
}
