import TestHelpers
import Testing

@Suite("The imports of the example Seats")
struct SeatsImportTests {
    @Test("Seats imports one module of this package")
    func oneModule() throws {
        // `Tests/EndToEnd/run -k servers` builds these files.
        let files = try ["Hall", "Reporter", "Seats", "SeatsController"].map {
            try Article("Examples/Servers/Seats/\($0).swift")
        }
        let lines = files.flatMap { $0.text.split(separator: "\n") }
        #expect(Set(lines.filter { $0.hasPrefix("import Raft") }) == ["import RaftDaemon"])
    }
}
