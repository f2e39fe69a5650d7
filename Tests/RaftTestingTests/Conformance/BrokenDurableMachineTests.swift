import RaftCore
import RaftCrashRecorder
import RaftTesting
import Testing

@Suite("The conformance suite of durable state machines", .serialized)
struct BrokenDurableMachineTests {
    /// Each mistake, and the property that it breaks.
    static let table: [(DurableMachineFault, ConformanceProperty)] = [
        (.nothingWhenNew, .newMachine),
        (.recordForgotten, .savedState),
        (.indexOfNextEntry, .savedState),
        (.writtenWhenApplied, .unsavedCommands),
        (.countForgotten, .repeatedCommands),
        (.restoredAtOnce, .restoredCopy),
        (.writtenInPlace, .killedWhileSaving),
        (.indexInAnotherFile, .killedWhileSaving),
        (.fileNotSynced, .powerLostWhileSaving),
        (.nameNotSynced, .powerLostWhileSaving),
        (.failedSyncIgnored, .failedSave),
    ]

    private static func suite(_ fault: DurableMachineFault? = nil) -> DurableMachineConformance<FileTotal> {
        var options = StateMachineConformanceOptions()
        options.recorder = .systemCalls
        return DurableMachineConformance(
            options: options, open: { directory in try FileTotal(in: directory, fault: fault) },
            command: { random in UInt8(random.index(below: 100)) }, state: { $0.total })
    }

    @Test("A correct durable state machine conforms, and every property is checked (C5)")
    func conforms() async throws {
        let report = await Self.suite().check()
        try report.requireConformance()
        #expect(report.outcomes.allSatisfy { $0.outcome == .held }, "\(report)")
    }

    @Test(
        "The report names the property that a mistake breaks, and no property before it (C5, D1, D2)", arguments: table)
    func broken(fault: DurableMachineFault, property: ConformanceProperty) async throws {
        let suite = Self.suite(fault)
        let report = await suite.check(only: suite.properties.names(through: property))
        #expect(report.failures.map(\.property) == [property], "\(report)")
        #expect(report.failures.allSatisfy { !$0.message.contains("unexpected error") }, "\(report)")
    }

    @Test("The table has every mistake")
    func completeness() {
        #expect(Set(Self.table.map(\.0)) == Set(DurableMachineFault.allCases))
    }
}
