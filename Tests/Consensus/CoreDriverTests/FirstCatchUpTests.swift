import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Reads of any age on a node that has not caught up")
struct FirstCatchUpTests {
    /// The cluster before and after node 1 has joined it.
    private static let before = TestEngine.membership([2, 3, 4])
    private static let after = TestEngine.membership([2, 3, 4], learners: [1])

    /// Passes entries of the leader to the node, as committed.
    private static func commit(to bench: DriverBench, _ build: (inout EntryBatchBuilder) -> Void) {
        var builder = EntryBatchBuilder(firstIndex: bench.engine.log.last.index.next)
        build(&builder)
        let entries = builder.finish()
        bench.receive(
            .appendEntries(
                AppendEntries(
                    term: 2, attempt: 1, sequence: 1, previous: bench.engine.log.last, leaderCommit: entries.lastIndex,
                    entries: entries)))
        bench.settle()
    }

    /// R8: a node that is not a member yet refuses a read of any age.
    static func refusesAtFirst(_ options: RaftOptions) throws -> Bool {
        let bench = try DriverBench(before, options: options)
        bench.read(.anyAge)
        bench.settle()
        return bench.reads.errors.map(\.code) == [.tooStale]
    }

    @Test("A node answers only when it has all that was committed before it joined (R8)", arguments: [true, false])
    func joins(isInline: Bool) throws {
        let bench = try DriverBench(Self.before, isInline: isInline)
        Self.commit(to: bench) { $0.append(.command, term: 2, payload: [7]) }
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.reads.errors.map(\.code) == [.tooStale] && bench.reads.values.isEmpty)
        Self.commit(to: bench) {
            $0.append(.command, term: 2, payload: [8])
            TestEngine.append(Self.after, term: 2, to: &$0)
        }
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.reads.values.map(\.commands) == [[7, 8]])
        #expect(try bench.storage.recover().hardState?.commitHint == 4, "a restart knows it too")
    }

    @Test("A restart neither makes a node caught up nor takes that away (R8)", arguments: [1, 2] as [LogIndex])
    func restarts(commit: LogIndex) throws {
        let node = try TestEngine(1, Self.before, Self.after, commit: commit)
        #expect(node.engine.hasCaughtUp == (commit == 2))
    }

    @Test("A node that has less than before its start has not caught up (R8, D3)")
    func corrupt() throws {
        let disk = MemoryStorage()
        let hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: 1)
        try disk.commit([StorageBatch(entries: TestEngine.log([1]), hardState: hard)])
        var recovered = try disk.recover()
        recovered.hardState?.commitHint = 9
        let node = try TestEngine(disk: disk, recovered: recovered)
        #expect(node.engine.applySubmitted == 2 && !node.engine.hasCaughtUp)
    }

    @Test("A read does not overtake the entries that were committed in the same turn (R8)")
    func sameIteration() throws {
        let bench = try DriverBench(TestEngine.three)
        var builder = EntryBatchBuilder(firstIndex: 2)
        builder.append(.command, term: 2, payload: [7])
        bench.receive(
            .appendEntries(
                AppendEntries(
                    term: 2, attempt: 1, sequence: 1, previous: TestEngine.id(1, 1), leaderCommit: 0,
                    entries: builder.finish())))
        bench.settle()
        bench.receive(
            .heartbeat(Heartbeat(term: 2, attempt: 1, previous: TestEngine.id(2, 2), leaderCommit: 2, round: 1)))
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.reads.values.map(\.commands) == [[7]])
    }

    @Test("A node records its commit index when it is quiet, and when it stops (R8, C6)", arguments: [true, false])
    func records(isStopped: Bool) throws {
        let bench = try DriverBench()
        bench.lead()
        bench.propose(7)
        bench.settle()
        #expect(try bench.storage.recover().hardState?.commitHint == 2)
        if isStopped { #expect(bench.stop()) }
        for _ in 0..<100 where !isStopped {
            bench.ring()
            bench.settle()
        }
        #expect(bench.engine.hard.commitHint == 3 && bench.engine.times.writes.count <= (isStopped ? 1 : 0))
    }
}
