@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules D4, L7 and C6: the order of writes to a full disk.
@Suite("Writes to a full disk")
struct WriteSequenceTests {
    /// A disk that may be full, and the batches that were committed to it.
    private struct Bench {
        var sequence = WriteSequence()
        var commits: [[StorageBatch]] = []
        var isFull = true
        private var last: UInt64 = 0

        mutating func write(_ batches: StorageBatch...) throws -> (persisted: [UInt64], rejected: [UInt64]) {
            let ids = batches.indices.map { WriteID(rawValue: last + UInt64($0) + 1) }
            last += UInt64(batches.count)
            let isFull = isFull
            var commits: [[StorageBatch]] = []
            let outcome = try sequence.write(batches, ids) { batches in
                if isFull, batches.contains(where: { !$0.entries.isEmpty }) { throw StorageError(.full, "no space") }
                commits.append(batches)
            }
            self.commits += commits
            return ((outcome?.persisted ?? ids).map(\.rawValue), (outcome?.rejected ?? []).map(\.rawValue))
        }
    }

    private func entries(_ first: LogIndex, _ count: Int, after: LogIndex? = nil) -> StorageBatch {
        var builder = EntryBatchBuilder(firstIndex: first)
        for _ in 0..<count { TestEngine.append(1, to: &builder) }
        return StorageBatch(truncateAfter: after, entries: builder.finish(), hardState: hard(commit: 9))
    }

    private func hard(commit: LogIndex) -> HardState {
        HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: 2, commitHint: commit)
    }

    @Test(
        "Hard states are written to a full disk, with a commit index that its log contains (D4, C6)"
    )
    func hardStates() throws {
        var bench = Bench()
        let vote = StorageBatch(hardState: hard(commit: 7))
        let outcome = try bench.write(entries(5, 2), vote, entries(7, 1))
        #expect(outcome.persisted == [2] && outcome.rejected == [1, 3])
        #expect(bench.commits.map { $0.map(\.hardState?.commitHint) } == [[4]])
        _ = try bench.write(vote)
        #expect(bench.commits.count == 2 && bench.commits[1][0].hardState?.commitHint == 4)
    }

    @Test(
        "After refused entries, later ones are refused until a write begins where the log on the disk ends (D4, L7)"
    )
    func gaps() throws {
        var bench = Bench()
        #expect(try bench.write(entries(5, 2)).rejected == [1])
        bench.isFull = false
        #expect(try bench.write(entries(7, 2)).rejected == [2])
        #expect(try bench.write(entries(7, 2, after: 6)).rejected == [3])
        #expect(try bench.write(entries(5, 4, after: 4)).persisted == [4])
        #expect(try bench.write(entries(9, 1)).persisted == [5])
    }

    @Test("After a snapshot beyond the refused entries, the log continues from the snapshot (D4)")
    func snapshots() throws {
        var bench = Bench()
        _ = try bench.write(entries(5, 2))
        let purge = StorageBatch(purgeThrough: LogID(term: 1, index: 8))
        #expect(try bench.write(purge).persisted == [2])
        bench.isFull = false
        #expect(try bench.write(entries(9, 1, after: 8)).persisted == [3])
    }

    @Test("Repairs are written to a full disk, even if the entries after them are refused (D3, D4)")
    func repairs() throws {
        var bench = Bench()
        func repairs(_ first: LogIndex) -> StorageBatch {
            StorageBatch(repairs: entries(first, 2).entries, hardState: hard(commit: 1))
        }
        var outcome = try bench.write(repairs(3), entries(5, 2))
        #expect(outcome.persisted == [1] && outcome.rejected == [2])
        outcome = try bench.write(repairs(1))
        #expect(outcome.persisted == [3])
        bench.isFull = false
        // Entries after the refused ones are still refused.
        #expect(try bench.write(entries(7, 1)).rejected == [4])
        #expect(try bench.write(entries(5, 3, after: 4)).persisted == [5])
    }

    @Test("Other failed writes are final, even if the disk is only full (D4, D2)")
    func final() {
        var bench = Bench()
        #expect(throws: StorageError.self) {
            _ = try bench.sequence.write(
                [StorageBatch(hardState: hard(commit: 1))], [WriteID(rawValue: 1)]
            ) { _ in throw StorageError(.full, "no space") }
        }
        #expect(throws: StorageError.self) {
            _ = try bench.sequence.write([entries(1, 1)], [WriteID(rawValue: 2)]) { _ in
                throw StorageError(.io, "the sync failed")
            }
        }
    }

    @Test(
        "A driver with a full disk keeps running, and accepts commands again when there is space (D4)",
        arguments: [true, false])
    func driver(_ commitsInstantly: Bool) throws {
        let bench = try DriverBench(commitsInstantly: commitsInstantly)
        bench.lead()
        // The no-op is durable after the first heartbeat.
        bench.ring()
        bench.settle()
        bench.storage.isFull = true
        bench.propose(1)
        bench.settle()
        bench.propose(2)
        bench.settle()
        #expect(bench.proposals.errors.map(\.code) == [.diskFull])
        #expect(bench.proposals.errors.first?.message.contains("node 1 has no space for entries") == true)
        #expect(bench.proposals.errors.first?.outcome == .rejected)
        bench.read()
        bench.settle()
        #expect(bench.reads.values.map(\.commands) == [[]])
        #expect(bench.driver.status(at: bench.environment.now()).isDiskFull && bench.failures.results.isEmpty)
        bench.storage.isFull = false
        for _ in 0..<100 where bench.engine.logSpace.isFull {
            bench.ring()
            bench.settle()
        }
        bench.propose(3)
        bench.settle()
        #expect(!bench.driver.status(at: bench.environment.now()).isDiskFull)
        // The first command is applied too, even if its call has ended as unknown.
        #expect(bench.proposals.values.last == 2)
    }
}
