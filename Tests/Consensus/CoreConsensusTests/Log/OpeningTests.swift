import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests which corruption prevents a node from starting (rule D3).
@Suite("Starting on corrupt data")
struct OpeningTests {
    /// The condition of an entry on disk.
    enum Fate { case whole, rotten, wiped, missing }

    /// Returns a log with a configuration, an entry in this condition, and one more entry.
    private func corrupt(
        _ membership: Membership, _ kind: EntryKind = .command, fate: Fate = .whole, provenThrough: LogIndex = .zero
    ) throws -> RecoveredLog {
        var builder = EntryBatchBuilder(firstIndex: 1)
        TestEngine.append(membership, term: 1, to: &builder)
        if kind == .configuration {
            TestEngine.append(TestEngine.three, term: 1, to: &builder)
        } else {
            TestEngine.append(1, to: &builder)
        }
        TestEngine.append(1, to: &builder)
        let log = builder.finish()
        var recovery = LogRecovery()
        for position in 0..<log.count {
            try log.withUnsafeBytes(ofEntryAt: position) { bytes in
                var bytes = [UInt8](bytes)
                guard position == 1 else { return try bytes.withUnsafeBytes { try recovery.visit($0) } }
                switch fate {
                case .whole: break
                case .rotten: bytes[bytes.count - 1] ^= 1
                case .wiped: bytes = [UInt8](repeating: 0, count: bytes.count)
                case .missing: return try recovery.visitMissing()
                }
                try bytes.withUnsafeBytes { try recovery.visit($0) }
            }
        }
        let hard = HardState(
            cluster: TestEngine.cluster, member: TestEngine.member(1), term: 2, votedFor: TestEngine.member(1),
            provenThrough: provenThrough)
        return recovery.finish(hardState: hard, snapshot: nil)
    }

    @Test("A node with a corrupt log does not start if its readable log shows that it is the only voter (D3)")
    func alone() throws {
        let one = TestEngine.membership([1])
        for found in [try corrupt(one, .command, fate: .rotten), try corrupt(one, provenThrough: 1)] {
            let error = #expect(throws: StorageError.self) { try NodeStartup.checkForOtherMembers(found, 1) }
            #expect(error?.code == .corrupt && error?.message.contains("the only voter") == true)
        }
        // The unreadable entries may have added further members.
        for fate in [Fate.rotten, .wiped, .missing] {
            let found = try corrupt(one, .configuration, fate: fate)
            #expect(found.corruption != nil && found.configurations.count == 1)
            try NodeStartup.checkForOtherMembers(found, 1)
        }
        try NodeStartup.checkForOtherMembers(try corrupt(TestEngine.three, .command, fate: .rotten), 1)
    }

    @Test("A node that lost its snapshot does not start if it is the only voter (D3)")
    func aloneWithoutSnapshot() throws {
        let snapshot = Snapshot(
            last: LogID(term: 1, index: 5), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.membership([1])),
            size: 3)
        let lost = RecoveredLog(terms: TermRuns(base: snapshot.last), snapshot: snapshot).losing(snapshot, "gone")
        #expect(throws: StorageError.self) { try NodeStartup.checkForOtherMembers(lost, 1) }
    }

    private final class Unreadable: CompleteStorage, SnapshotStore {
        let error: StorageError
        init(_ error: StorageError) { self.error = error }
        var snapshots: (any SnapshotStore)? { self }
        func recover() throws -> RecoveredLog { throw error }
        func commit(_ batches: [StorageBatch]) throws { throw error }
        func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch { throw error }
        func close() {}
        func create() throws -> any SnapshotWriter { throw error }
        func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter { throw error }
        func open(_ snapshot: SnapshotID) throws -> any SnapshotReader { throw error }
    }

    @Test("A snapshot with a missing, incomplete or unreadable body counts as lost, and the node starts (D3)")
    func body() throws {
        let snapshot = Snapshot(
            last: LogID(term: 1, index: 1), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.three), size: 3)
        let found = RecoveredLog(terms: TermRuns(base: snapshot.last), snapshot: snapshot)
        for code in [StorageError.Code.corrupt, .missing, .io] {
            let rest = try NodeStartup.checkSnapshot(of: found, in: Unreadable(StorageError(code, "bad disk"))) {}
            #expect(rest.snapshot == nil && rest.lostSnapshot == 1 && rest.fault == "bad disk")
        }
        #expect(throws: StorageError.self) {
            _ = try NodeStartup.checkSnapshot(of: found, in: Unreadable(StorageError(.tooNew, "newer"))) {}
        }
    }
}
