import RaftMemory
import Synchronization
import TestHelpers
import Testing

@testable import RaftService

@Suite("A node remembers the archiver of its cluster", .timeLimit(.minutes(1)))
struct ArchiverFileTests {
    private let directory: TemporaryDirectory
    private var data: String { directory.path + "/1" }

    init() throws { directory = try TemporaryDirectory() }

    /// Runs the only node of a cluster, with a supervisor that has no memory of earlier runs.
    private func run<Value>(_ body: (Raft<Tally>, SupervisorRunner) async throws -> Value) async throws -> Value {
        let raft = try await Raft.start(
            Tally(), as: 1, storage: .lmdb(at: data), transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        let supervisor = SupervisorRunner(raft)
        let value = try await body(raft, supervisor)
        supervisor.stop()
        await raft.shutdown()
        return value
    }

    /// Reports to the node, and waits until it has saved that.
    private func report(isRetired: Bool?, to raft: Raft<Tally>, _ supervisor: SupervisorRunner) async throws {
        try await raft.wait(for: .role(.leader))
        let status = await raft.status()
        var report = ReportArchive(cluster: try #require(status.cluster))
        report.isRetired = isRetired
        supervisor.archive.record(report, term: status.term, commitIndex: status.commitIndex, timeOfDay: 0)
        let isSaved = await eventually { [report] in ArchiverFile(in: data).saved?.report == report }
        #expect(isSaved)
    }

    /// Returns whether a restarted node warns after a minute without a report.
    private func warnsAfterRestart() async throws -> Bool {
        guard let status = try await run({ $1.archive.status }) else { return false }
        let seconds = Mutex(0)
        let progress = ArchiveProgress { .seconds(seconds.withLock { $0 }) }
        progress.merge(status)
        #expect(progress.status?.report.failure == nil)
        seconds.withLock { $0 = 60 }
        return progress.status?.report.failure != nil
    }

    @Test("The warning of a stopped archiver survives a restart of all nodes, until it is retired (H6)", .slow)
    func restart() async throws {
        try await run { raft, supervisor in
            try await raft.bootstrap([1: "memory:1"])
            try await report(isRetired: nil, to: raft, supervisor)
        }
        #expect(try await warnsAfterRestart())
        #if TestBuild
        if Mutation.hasSwitches { #expect(try await !Mutation.forgetArchiver.during(warnsAfterRestart)) }
        #endif
        try await run { try await report(isRetired: true, to: $0, $1) }
        #expect(try await !warnsAfterRestart())
    }

    @Test("A report to a recovered cluster replaces one to the former cluster, whatever its term")
    func recoveredCluster() throws {
        let progress = ArchiveProgress()
        for (digit, term) in [("1", 9), ("2", 1)] as [(String, Term)] {
            let cluster = try #require(ClusterID(String(repeating: digit, count: 32)))
            progress.merge(ArchiverStatus(ReportArchive(cluster: cluster), term: term, number: 1))
        }
        #expect(progress.status?.term == 1)
    }
}
