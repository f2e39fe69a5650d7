import TestHelpers
import Testing

@Suite("The lines about the cluster in the examples")
struct ClusterLinesTests {
    /// The files of the example Seats. `make check-servers` builds them.
    private func seats() throws -> [Article] {
        try ["Hall", "Reporter", "Seats", "SeatsController"].map { try Article("Examples/Servers/Seats/\($0).swift") }
    }

    @Test("Seats has at most 12 lines about the cluster, and imports one module of this package")
    func linesOfSeats() throws {
        let lines = try seats().flatMap { $0.text.split(separator: "\n") }
        #expect((1...12).contains(lines.count { $0.hasSuffix("  // cluster") }))
        #expect(Set(lines.filter { $0.hasPrefix("import Raft") }) == ["import RaftService"])
    }

    @Test("Jobs has at most 30 lines about the cluster")
    func jobs() throws {
        let jobs = try ["JobQueue", "Jobs", "JobsController"].map { try Article("Examples/Servers/Jobs/\($0).swift") }
        #expect(
            (1...30).contains(jobs.flatMap { $0.text.split(separator: "\n") }.count { $0.hasSuffix("  // cluster") }))
    }
}
