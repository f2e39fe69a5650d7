import FileStorage
import RaftCore
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

/// The test that the guide shows has all cases, and runs in `make prove`.
@Test("The storage of the guide passes a few cases of the conformance suite (D1-D3, L4, L7, L8, L13, S10)", .slow)
func conforms() async throws {
    var options = StorageConformanceOptions()
    options.recorder = .systemCalls
    options.crashedCommits = 1
    options.corruptions = 20
    options.histories = 1
    options.largestEntry = 1 << 17
    options.maximumCommitEntries = 500
    let suite = StorageConformance(options: options) { directory in
        try StorageProvider.file(at: directory, spareBytes: 0)
            .open(StorageContext(node: 1, clusterName: "test"))
    }
    try await suite.check().requireConformance()
}
