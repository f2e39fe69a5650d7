import RaftProof
import RaftSimulation
import Testing

/// The seeds of `make test`. `make prove` runs many more, in an optimised build.
@Suite("A few seeds")
struct FewSeedsTests {
    @Test("All properties hold under five seconds of random faults", arguments: 1...4 as ClosedRange<UInt64>)
    func properties(seed: UInt64) throws {
        let report = try SeedRun.run(seed, requirements: .short, selection: SeedRun.Selection(end: 5_000_000_000))
        #expect(report.faults > 0)
        #expect(report.completedOperations > 0)
    }
}
