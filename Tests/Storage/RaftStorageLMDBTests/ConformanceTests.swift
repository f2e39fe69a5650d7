import RaftCore
import RaftCrashRecorder
import RaftMembership
import RaftTesting
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("The LMDB storage and the conformance suite")
struct ConformanceTests {
    /// Returns the suite for this storage.
    /// - Parameter isShort: Whether to try only few crashes and corruptions. That misses some broken rules.
    static func suite(withWriteAheadLog: Bool, isShort: Bool = false) -> StorageConformance {
        var options = StorageConformanceOptions()
        options.recorder = .systemCalls
        options.keepsReserve = true
        // The lock file with the process id, and a file that would only draw corruptions away from the data.
        options.scratchFiles = ["LOCK", "STORAGE"]
        // The transaction number on each meta page.
        options.uncheckedBytes = ["raft.mdb": [144..<152, 4240..<4248]]
        // Half of the corruptions are in the file OWNER.
        options.corruptions = 300
        if isShort {
            options.crashedCommits = 1
            options.corruptions = 40
            options.histories = 1
        }
        return StorageConformance(options: options) { directory in
            var options = LMDBOptions()
            options.initialMapSize = 1 << 20
            options.reserve = 1 << 18
            // Some crashes then come while commits are only in the write-ahead log, and others while they are copied.
            options.writeAheadLogBytes = withWriteAheadLog ? 1 << 16 : 0
            options.copyStep = 3
            return try StorageProvider.lmdb(at: directory, options: options)
                .open(StorageContext(node: 1, clusterName: "test"))
        }
    }

    @Test(
        "It conforms, also with crashes and failures at any system call (D1-D4, D7-D13, L4, L7, L8, L13, S10)", .slow,
        arguments: isProving ? [false, true] : [true])
    func conforms(withWriteAheadLog: Bool) async throws {
        let report = await Self.suite(withWriteAheadLog: withWriteAheadLog, isShort: !isProving).check()
        try report.requireConformance()
        #expect(report.outcomes.allSatisfy { $0.outcome == .held }, "\(report)")
    }
}
