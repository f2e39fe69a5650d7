import RaftCore
import RaftMembership
import RaftMemory
import RaftSimulation
import Synchronization
import TestHelpers
import Testing

/// Simulates whole clusters with a user's own storage. Its files lose all data that was not synced.
@Suite("Simulated storages")
struct OwnStorageTests {
    /// The faults of the log file. Each leaves out one step.
    enum Fault: CaseIterable, Sendable {
        case notSynced, failedSyncIgnored, firstStartOnly
    }

    @Test(
        "A log file survives crashes in the middle of its commits (D1, D2, L7, M10)",
        .enabled(if: isProving), arguments: 1...12 as ClosedRange<UInt64>)
    func logFile(seed: UInt64) throws {
        let simulation = try Simulation(
            SimulationPlan(seed: seed), workload: RegisterWorkload(keys: 2), requirements: .short,
            storage: { _, files in try LogFile(on: files) })
        let report = try simulation.run()
        #expect(report.completedOperations >= 100)
    }

    @Test("Each run of a seed is the same with a custom storage", .enabled(if: isProving))
    func replay() throws {
        func fingerprint() throws -> UInt64 {
            try Simulation(
                SimulationPlan(seed: 5), workload: RegisterWorkload(keys: 2), requirements: .short,
                storage: { _, files in try LogFile(on: files) }
            ).run().fingerprint
        }
        #expect(try fingerprint() == fingerprint())
    }

    @Test(
        "The simulator detects a log file with a mistake (D1, D2)", arguments: isProving ? Fault.allCases : [.notSynced]
    )
    func faults(fault: Fault) throws {
        for seed in UInt64(1)...40 {
            let simulation = try Simulation(
                SimulationPlan(seed: seed), workload: RegisterWorkload(keys: 2), requirements: .short,
                storage: { _, files in try FaultyLogFile(on: files, fault) })
            do {
                _ = try simulation.run()
            } catch {
                // A log file that cannot read its own data stops the node, which is also a failure.
                #expect(["D1", "D3", "W1"].contains(error.property), "\(fault): \(error)")
                return
            }
        }
        Issue.record("a log file with the fault \(fault) comes through 40 seeds")
    }
}

/// The log file of the article, with a fault.
private final class FaultyLogFile: LogStorage {
    private let files: SimulatedFiles
    private let fault: OwnStorageTests.Fault
    private let memory = MemoryStorage()
    private let end: Mutex<Int>

    init(on files: SimulatedFiles, _ fault: OwnStorageTests.Fault) throws {
        self.files = files
        self.fault = fault
        let bytes = files.read("log")
        var end = 0
        while let record = LogFileRecord(in: bytes, at: end) {
            try memory.commit(record.batches)
            end += record.bytes.count
        }
        try files.truncate("log", to: end)
        // A storage that does not know the end of its file overwrites its data.
        self.end = Mutex(fault == .firstStartOnly ? 0 : end)
    }

    func commit(_ batches: [StorageBatch]) throws {
        try end.withLock { end in
            let record = LogFileRecord(batches)
            try files.write(record.bytes, to: "log", at: end)
            switch fault {
            case .notSynced: break
            case .failedSyncIgnored: try? files.sync("log")
            case .firstStartOnly: try files.sync("log")
            }
            try memory.commit(batches)
            end += record.bytes.count
        }
    }

    func recover() throws -> RecoveredLog { try memory.recover() }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try memory.entries(in: range, maxBytes: maxBytes)
    }

    func close() {}
}
