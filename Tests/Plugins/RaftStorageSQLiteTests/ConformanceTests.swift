#if SQLite
import RaftCore
import RaftCrashRecorder
import RaftMembership
import RaftStorageSQLite
import RaftTesting
import TestHelpers
import Testing

@Suite("The SQLite storage and the conformance suite")
struct ConformanceTests {
    @Test("It conforms, also with crashes and failures at any system call (D1-D4, L4, L7, L8, L13, S10)")
    func conforms() async throws {
        var options = StorageConformanceOptions()
        options.recorder = .systemCalls
        options.keepsReserve = true
        options.scratchFiles = ["LOCK"]
        if !isProving {
            options.crashedCommits = 2
            options.corruptions = 60
            options.histories = 1
        }
        let report = await StorageConformance(options: options) { directory in
            // With so small a reserve, crashes also come during checkpoints and garbage collection.
            try StorageProvider.sqlite(at: directory, reserve: 0).open(StorageContext(node: 1, clusterName: "test"))
        }.check()
        try report.requireConformance()
        #expect(report.outcomes.allSatisfy { $0.outcome == .held }, "\(report)")
    }
}
#endif
