import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rule M10 in the driver: the updates of the mark, and rejections by peers.
@Suite("The mark and lost data in the driver")
struct DriverMarkTests {
    @Test("The mark contains entries a second after they were written (M10)", arguments: [false, true])
    func refresh(_ commitsInstantly: Bool) throws {
        let history = MarkHistory()
        let bench = try DriverBench(commitsInstantly: commitsInstantly, marks: history)
        bench.lead()
        bench.propose(1, 2)
        bench.settle()
        let written = bench.environment.now()
        let before = try MarkedStorageTests.mark(history.last)
        #expect(before?.term == bench.engine.term && before.map { $0.last < bench.engine.log.last } == true)
        while try MarkedStorageTests.mark(history.last) == before, bench.environment.now() - written < 3_000_000_000 {
            bench.ring()
            bench.settle()
        }
        #expect(try MarkedStorageTests.mark(history.last)?.last == bench.engine.log.last)
        #expect(bench.environment.now() - written <= 1_000_000_000)
        for _ in 0..<40 where bench.engine.canRecordCommit {
            bench.ring()
            bench.settle()
        }
        // Once the commit index is recorded, neither the data nor the mark is written without new entries.
        let steps = history.images.count
        for _ in 0..<40 {
            bench.ring()
            bench.settle()
        }
        #expect(history.images.count == steps)
    }

    @Test("The mark is updated while another commit waits for the disk (M10)")
    func besideCommits() throws {
        let history = MarkHistory()
        let bench = try DriverBench(marks: history)
        bench.lead()
        bench.propose(1)
        bench.settle()
        let durable = bench.engine.log.last
        bench.propose(2)
        bench.environment.driver.run()
        var rings = 0
        while try MarkedStorageTests.mark(history.last)?.last != durable, rings < 40 {
            bench.ring()
            bench.environment.machine.run()
            rings += 1
        }
        #expect(try MarkedStorageTests.mark(history.last)?.last == durable)
        #expect(!bench.environment.storage.isIdle)
    }

    @Test("If the mark cannot be written, the node stops, as after any failed write (M10, D2)")
    func failedRefresh() throws {
        let history = MarkHistory()
        let bench = try DriverBench(marks: history)
        bench.lead()
        bench.propose(1)
        bench.settle()
        history.failMarks(StorageError(.io, "the disk of the mark is gone"))
        for _ in 0..<60 where !bench.engine.hasFailed {
            bench.ring()
            bench.settle()
        }
        #expect(bench.failures.errors.first?.message.contains("the disk of the mark is gone") == true)
    }

    @Test("A stopped node does not write its mark (M10)")
    func stopped() throws {
        let history = MarkHistory()
        let bench = try DriverBench(marks: history)
        bench.lead()
        bench.propose(1)
        bench.settle()
        #expect(bench.stop())
        #expect(try MarkedStorageTests.mark(history.last)?.last == bench.engine.log.last)
        let steps = history.images.count
        for _ in 0..<40 {
            bench.ring()
            bench.settle()
        }
        #expect(history.images.count == steps)
    }

    @Test("Peers learn a term only when it is durable (M10)")
    func durableTerm() throws {
        let bench = try DriverBench(TestEngine.three, marks: MarkHistory())
        let before = bench.driver.host.processRun
        #expect(before.startCounter == 1 && before.nonce == 7 && before.term == 1)
        bench.receive(.heartbeat(Heartbeat(term: 5, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)), from: 3)
        bench.environment.driver.run()
        #expect(bench.engine.term == 5 && bench.driver.host.processRun.term == 1)
        bench.settle()
        #expect(bench.driver.host.processRun.term == 5)
    }

    @Test("The only voter fences itself when a working cluster rejects it because of lost data (M10)")
    func told() throws {
        let bench = try DriverBench(TestEngine.membership([1]))
        bench.driver.host.rejectedAsAmnesiac(
            by: 2, AmnesiaClaim("node 1 shows start 4 in term 2, and start 6 was seen before", canReadmit: true))
        bench.settle()
        let error = try #require(bench.failures.errors.first)
        #expect(error.code == .amnesiac && error.outcome == .unknown && !error.message.contains("\n"))
        #expect(error.message.contains("start 6 was seen before") && error.message.contains("cannot rejoin"))
        #expect(bench.engine.hasFailed)
        _ = bench.transport.drainMessages()
        bench.receive(.heartbeat(Heartbeat(term: 9, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)), from: 3)
        bench.settle()
        #expect(bench.transport.drainMessages().isEmpty)
    }

    @Test("A later run in an incoming handshake is not remembered, because any node can send it (M10, N6)")
    func incomingHandshake() throws {
        let bench = try DriverBench(TestEngine.three)
        let member = TestEngine.member(2)
        let processRun = ProcessRun(startCounter: 3, nonce: 1, term: 4)
        bench.driver.host.reached(member, processRun: processRun)
        bench.driver.host.accepted(member, processRun: ProcessRun(startCounter: 1 << 40, nonce: 7, term: 4))
        #expect(bench.driver.host.lastSeen(of: member) == processRun)
        let next = ProcessRun(startCounter: 4, nonce: 2, term: 4)
        bench.driver.host.reached(member, processRun: next)
        #expect(bench.driver.host.lastSeen(of: member) == next)
    }

    @Test("Connections with many different ids use no memory (N6)")
    func unknownPeers() throws {
        let bench = try DriverBench(TestEngine.three)
        for id in 100..<200 as Range<UInt64> {
            bench.driver.host.connected(Member(id: NodeID(id), incarnation: 1), clientAddresses: ["tcp:nowhere:1"])
            bench.driver.host.disconnected(NodeID(id))
        }
        bench.settle()
        #expect(bench.driver.host.directory.clientAddresses.isEmpty && bench.engine.knownPeers.incarnations.isEmpty)
    }

    @Test(
        "The next incarnation of a suspect has the data on its disk, and no unfinished write (M10, C6, D3)",
        arguments: [false, true])
    func disowned(commitsInstantly: Bool) throws {
        let bench = try DriverBench(TestEngine.three, commitsInstantly: commitsInstantly)
        func append(_ index: LogIndex, after previous: LogID, commit: LogIndex) {
            var builder = EntryBatchBuilder(firstIndex: index)
            builder.append(.command, term: 2, payload: [1])
            bench.receive(
                .appendEntries(
                    AppendEntries(
                        term: 2, attempt: 1, sequence: index.rawValue, previous: previous, leaderCommit: commit,
                        entries: builder.finish())))
        }
        append(2, after: LogID(term: 1, index: 1), commit: 2)
        append(3, after: LogID(term: 2, index: 2), commit: 3)
        let notice = OutdatedIncarnation(
            highest: TestEngine.member(1).incarnation, answers: bench.engine.queryNonce, acknowledged: 9)
        bench.receive(.outdatedIncarnation(notice))
        bench.settle()
        #expect(bench.failures.errors.first?.code == .amnesiac && bench.engine.hard.commitHint == 2)
        let found = try bench.storage.recover()
        let hard = try #require(found.hardState)
        #expect(hard.member.incarnation > TestEngine.member(1).incarnation && hard.votedFor == nil)
        // Otherwise the next start would report a truncated log.
        #expect(hard.commitHint <= found.terms.last.index && hard.term <= max(1, found.terms.last.term))
    }
}

/// Rule M10 on the peers: they notice that a node was rolled back.
@Suite("Earlier runs of peers")
struct PeerRunsTests {
    struct Case: CustomTestStringConvertible, Sendable {
        var testDescription: String
        var seen: [ProcessRun]
        var shown: ProcessRun
        /// A part of the expected evidence; nil if there is none.
        var evidence: String?
    }

    static func processRun(_ start: UInt64, _ nonce: UInt64, term: Term) -> ProcessRun {
        ProcessRun(startCounter: start, nonce: nonce, term: term)
    }

    static let cases: [Case] = [
        Case(testDescription: "first seen", seen: [], shown: processRun(3, 1, term: 4)),
        Case(testDescription: "the same run", seen: [processRun(3, 1, term: 4)], shown: processRun(3, 1, term: 4)),
        Case(
            testDescription: "the same run in a later term", seen: [processRun(3, 1, term: 4)],
            shown: processRun(3, 1, term: 5)),
        Case(
            testDescription: "the same run with a delayed message", seen: [processRun(3, 1, term: 5)],
            shown: processRun(3, 1, term: 4)),
        Case(testDescription: "the next start", seen: [processRun(3, 1, term: 4)], shown: processRun(4, 2, term: 4)),
        Case(testDescription: "a later start", seen: [processRun(3, 1, term: 4)], shown: processRun(9, 2, term: 6)),
        Case(
            testDescription: "an earlier start", seen: [processRun(3, 1, term: 4), processRun(4, 2, term: 4)],
            shown: processRun(3, 3, term: 4),
            evidence: "start 4 was seen before"),
        Case(
            testDescription: "an earlier start in a later term", seen: [processRun(4, 2, term: 4)],
            shown: processRun(2, 3, term: 9),
            evidence: "start 4 was seen before"),
        Case(
            testDescription: "the same start number of another run", seen: [processRun(4, 2, term: 4)],
            shown: processRun(4, 3, term: 9),
            evidence: "another process had the same start number"),
        Case(
            testDescription: "a later start in an earlier term",
            seen: [processRun(4, 2, term: 4), processRun(4, 2, term: 7)],
            shown: processRun(5, 3, term: 6), evidence: "term 7 was seen before"),
        Case(testDescription: "an unknown run", seen: [processRun(4, 2, term: 4)], shown: .unknown),
    ]

    @Test("A node tells later runs of a peer from earlier ones and copies (M10)", arguments: cases)
    func evidence(_ example: Case) {
        let memory = PeerRuns(own: .unknown)
        let member = TestEngine.member(2)
        for processRun in example.seen {
            #expect(memory.evidenceOfRollback(of: member, in: processRun) == nil)
            memory.remember(member, processRun, at: .origin)
        }
        let evidence = memory.evidenceOfRollback(of: member, in: example.shown)
        #expect((evidence != nil) == (example.evidence != nil))
        if let expected = example.evidence {
            #expect(evidence?.contains(expected) == true && evidence?.contains("node 2") == true)
        }
        // Another incarnation is another member.
        #expect(memory.evidenceOfRollback(of: Member(id: 2, incarnation: 999), in: example.shown) == nil)
    }
}
