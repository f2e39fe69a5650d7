import FileStorage
import RaftCore
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

@Suite("The storage of the guide, with all cases", .enabled(if: isProving))
struct FileStorageConformanceTests {
    /// With much space for purged entries, and with none, so that the file is written anew at each purge.
    @Test("The storage passes the conformance suite (D1-D3, L4, L7, L8, L13, S10)", arguments: [1 << 20, 0])
    func conforms(spareBytes: Int) async throws {
        var options = StorageConformanceOptions()
        options.recorder = .systemCalls
        let suite = StorageConformance(options: options) { directory in
            try StorageProvider.file(at: directory, spareBytes: spareBytes)
                .open(StorageContext(node: 1, clusterName: "test"))
        }
        try await suite.check().requireConformance()
    }
}
