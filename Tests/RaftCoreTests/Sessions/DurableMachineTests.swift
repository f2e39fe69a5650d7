import RaftMembership
import RaftMemory
import Synchronization
import Testing

@testable import RaftCore

/// The disk of a durable state machine: a total, and the framework's data that is stored with it.
final class LedgerDisk: Sendable {
    /// The moment at which a write fails and the process crashes.
    enum Crash: Sendable {
        case beforeWrite, afterWrite
        /// After the state, and before the index that belongs to it. Such a state machine breaks rule C5.
        case between
    }

    private struct Content {
        var total = 0
        var state = DurableState.initial
        var writes = 0
        var crash: (at: Int, how: Crash)?
    }

    struct Crashed: Error {}

    private let content = Mutex(Content())

    var total: Int { content.withLock { $0.total } }
    var state: DurableState { content.withLock { $0.state } }
    var writes: Int { content.withLock { $0.writes } }

    func crash(at write: Int, _ how: Crash) { content.withLock { $0.crash = ($0.writes + write, how) } }

    func write(_ total: Int, _ state: DurableState) throws {
        try content.withLock { content in
            content.writes += 1
            let crash = content.crash.flatMap { $0.at == content.writes ? $0.how : nil }
            if crash == .beforeWrite { throw Crashed() }
            content.total = total
            if crash == .between { throw Crashed() }
            content.state = state
            if crash == .afterWrite { throw Crashed() }
        }
    }
}

/// A state machine that adds numbers. It stores the total and the applied index in one transaction.
struct Ledger: DurableStateMachine {
    private let disk: LedgerDisk
    private(set) var total: Int

    init(_ disk: LedgerDisk) {
        self.disk = disk
        total = disk.total
    }

    var isInline: Bool { true }

    mutating func apply(_ command: Int) -> Int {
        total += command
        return total
    }

    func recoverDurableState() throws -> DurableState? { disk.state }

    mutating func makeDurable(_ state: DurableState) throws { try disk.write(total, state) }

    func snapshot() -> (any SnapshotView)? { View(total: total) }

    struct View: SnapshotView {
        let total: Int
        func write(to sink: SnapshotSink) throws { try sink.write(Int64(total)) }
    }

    mutating func restore(from source: SnapshotSource) throws { total = Int(try source.read(Int64.self)) }
}

@Suite("A state machine that stores its applied index gets each entry once, also after crashes (C5)")
struct DurableMachineTests {
    private typealias Entry = (kind: EntryKind, extensions: EntryExtensions, payload: [UInt8])

    /// Returns a log with repeated commands of two sessions, one of which expires, and with commands without a session.
    private static func history() throws -> [Entry] {
        let limits = SessionTableTests.limits(timeout: 100_000_000)
        let ids = [SessionID(index: 1, nonce: 7), SessionID(index: 2, nonce: 8)]
        var entries: [Entry] = ids.map {
            (.session, EntryExtensions(leaderTime: 1), SessionCommand.open(nonce: $0.nonce, limits).encode())
        }
        func add(
            _ number: Int, _ session: Int?, serial: UInt64, at time: UInt64, lowest: UInt64 = 1
        ) throws {
            let call = session.map {
                SessionCall(session: ids[$0], serial: serial, lowestUnanswered: lowest)
            }
            entries.append(
                (.command, EntryExtensions(call: call, leaderTime: time * 1_000_000), try Ledger.encoded(number)))
        }
        try add(1, 0, serial: 1, at: 5)
        try add(10, 1, serial: 1, at: 6)
        try add(1, 0, serial: 1, at: 7)
        try add(100, nil, serial: 0, at: 8)
        entries.append((.noOp, EntryExtensions(), []))
        try add(1000, 0, serial: 2, at: 60)
        try add(10, 1, serial: 1, at: 61)
        try add(1000, 0, serial: 2, at: 90)
        try add(10_000, 1, serial: 2, at: 170)
        try add(100_000, 0, serial: 3, at: 171, lowest: 3)
        return entries
    }

    private static let total = 101_111

    /// Returns the record of client sessions, which follows the cluster and the version.
    private static func sessions(on disk: LedgerDisk) -> [UInt8] { Array(disk.state.record.dropFirst(20)) }

    /// Runs a process that applies the remaining entries in steps, until it fails or has applied all.
    private func live(on disk: LedgerDisk) throws -> SessionBench<Ledger> {
        let bench = SessionBench(Ledger(disk))
        for entry in try Self.history() {
            bench.append(entry.kind, entry.extensions, payload: entry.payload)
            bench.apply()
        }
        return bench
    }

    @Test("Without a crash it has the same state, index and sessions as a state machine in memory (C5, W4)")
    func whole() throws {
        let disk = LedgerDisk()
        let bench = try live(on: disk)
        #expect(disk.total == Self.total && bench.failures.isEmpty)
        #expect(disk.state.applied == LogIndex(UInt64(try Self.history().count)))
        #expect(try Self.sessions(on: disk) == bench.view().sessions.encode())
    }

    @Test(
        "After a crash at any write it continues at its own index, and applies nothing twice (C5, W4)",
        arguments: [LedgerDisk.Crash.beforeWrite, .afterWrite])
    func crashes(how: LedgerDisk.Crash) throws {
        let whole = LedgerDisk()
        _ = try live(on: whole)
        for write in 1...whole.writes {
            let disk = LedgerDisk()
            disk.crash(at: write, how)
            #expect(try live(on: disk).failures.map { $0.contains("could not write its state") } == [true])
            let second = try live(on: disk)
            #expect(second.failures.isEmpty && disk.total == Self.total, "crash at write \(write)")
            #expect(disk.state == whole.state, "crash at write \(write)")
            // A third process has nothing left to apply.
            #expect(try live(on: disk).look().total == Self.total)
            #expect(disk.total == Self.total)
        }
    }

    /// A queue that runs each job immediately.
    private struct InlineQueue: SerialQueue {
        func schedule(_ job: any Job) { job.run() }
        func stop() {}
    }

    @Test("A state beyond the known commit index is not saved as a snapshot of an earlier entry (C5, S1)")
    func snapshotAfterRestart() throws {
        let disk = LedgerDisk()
        _ = try live(on: disk)
        // The next process knows that three entries are committed. The state machine has applied all.
        let second = SessionBench(Ledger(disk))
        for entry in try Self.history().prefix(3) {
            second.append(entry.kind, entry.extensions, payload: entry.payload)
        }
        second.apply()
        let view = try second.view()
        #expect(view.applied == disk.state.applied && view.applied > 3)
        let reports = Mutex<[Mail]>([])
        let store = try #require(MemoryStorage().snapshots)
        let builder = SnapshotBuilder(
            store: store, group: .first, serialQueue: InlineQueue(), pulse: LivenessCounters()
        ) { report in
            reports.withLock { $0.append(report) }
        }
        for index in [3, view.applied] as [LogIndex] {
            let id = LogID(term: 1, index: index)
            builder.take(
                1,
                Snapshot(
                    last: id, cluster: TestEngine.cluster,
                    configuration: LoggedMembership(id: id, membership: TestEngine.three)), from: view)
        }
        let results = reports.withLock { $0 }.map { report in
            if case .input(.snapshotTaken(_, .taken)) = report { true } else { false }
        }
        #expect(results == [false, true])
    }

    @Test("A crash between writing state and index exposes a state machine that writes them separately (C5)")
    func broken() throws {
        let whole = LedgerDisk()
        _ = try live(on: whole)
        let wrong = try (1...whole.writes).filter { write in
            let disk = LedgerDisk()
            disk.crash(at: write, .between)
            _ = try live(on: disk)
            _ = try live(on: disk)
            return disk.total != Self.total
        }
        #expect(!wrong.isEmpty)
    }

    @Test("A state machine that is behind the snapshot is restored from it, and is durable at once (C5, S2)")
    func restored() throws {
        let source = SessionBench(Ledger(LedgerDisk()))
        for entry in try Self.history().prefix(6) {
            source.append(entry.kind, entry.extensions, payload: entry.payload)
        }
        source.apply()
        let view = try source.view()

        let disk = LedgerDisk()
        let bench = SessionBench(Ledger(disk))
        try bench.install(view, log: source.log)
        #expect(disk.total == 111 && disk.state.applied == 6)
        #expect(Self.sessions(on: disk) == view.sessions.encode())
        for entry in try Self.history().dropFirst(6) {
            bench.append(entry.kind, entry.extensions, payload: entry.payload)
            bench.apply()
        }
        #expect(disk.total == Self.total)
    }

    @Test("A state machine at or beyond the snapshot is not restored, and reports it as installed (C5, S3)")
    func above() throws {
        let source = SessionBench(Ledger(LedgerDisk()))
        for entry in try Self.history().prefix(3) {
            source.append(entry.kind, entry.extensions, payload: entry.payload)
        }
        source.apply()
        let view = try source.view()
        let disk = LedgerDisk()
        _ = try live(on: disk)
        let bench = SessionBench(Ledger(disk))
        try bench.install(view, log: source.log)
        #expect(disk.total == Self.total)
        #expect(try bench.look().total == Self.total)
    }

    @Test("A snapshot of another cluster replaces the state, even if the state is at a later entry (C5, Q1)")
    func otherCluster() throws {
        let backup = SessionBench(Ledger(LedgerDisk()))
        for entry in try Self.history().prefix(3) {
            backup.append(entry.kind, entry.extensions, payload: entry.payload)
        }
        backup.apply()
        // The database of the former cluster was not deleted.
        let disk = LedgerDisk()
        _ = try live(on: disk)
        var former = ApplierState(applied: disk.state.applied)
        former.cluster = ClusterID(high: 1, low: 1)
        try disk.write(disk.total, DurableState(applied: former.applied, record: former.encodeRecord()))
        let bench = SessionBench(Ledger(disk))
        try bench.install(try backup.view(), log: backup.log)
        #expect(try bench.look().total == 1)
        #expect(disk.total == 1 && disk.state.applied == 3)
        // Commands of the new cluster are applied, though the former one had entries with these indices.
        _ = try bench.propose(5, nil)
        #expect(disk.total == 6)
    }
}
