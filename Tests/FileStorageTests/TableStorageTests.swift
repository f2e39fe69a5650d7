import FileStorage
import RaftTesting
import TestHelpers
import Testing

@Test("The guide's storage without a log in memory passes the conformance suite")
func tableConforms() async throws {
    var options = StorageConformanceOptions()
    options.keepsFiles = false
    if !isProving {
        options.histories = 1
        options.largestEntry = 1 << 17
        options.maximumCommitEntries = 500
    }
    try await StorageConformance(options: options) { _ in TableStorage(Database()) }.check().requireConformance()
}
