import RaftCore
import RaftTesting
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@Suite("The conformance suite of state machines", .serialized)
struct BrokenMachineTests {
    /// Each mistake, and the property that it breaks.
    static let table: [(MachineFault, ConformanceProperty)] = [
        (.encodesInHashOrder, .commandCodec),
        (.decodesWithoutAmount, .commandCodec),
        (.decodeFailsByTurns, .commandCodec),
        (.decodeByAlignment, .commandCodec),
        (.refusalsByTurns, .decoding),
        (.amountRounded, .throughTheLog),
        (.throwsAnything, .refusals),
        (.outputByClock, .equalOutputs),
        (.outputInHashOrder, .equalOutputs),
        (.outputByAddress, .equalOutputs),
        (.lateMetrics, .metrics),
        (.repeatedMetric, .metrics),
        (.negativeGauge, .metrics),
        (.problemWithoutAdvice, .metrics),
        (.randomState, .equalStates),
        (.sharedBox, .copiesStay),
        (.refusedCounts, .refusedChangesNothing),
        (.skippingCounts, .skipping),
        (.answersByTurns, .equalStates),
        (.askingCounts, .equalStates),
        (.askingChangesOutputs, .answers),
        (.queryDecodesByTurns, .queryDecoding),
        (.viewInHashOrder, .equalViews),
        (.viewByTurns, .equalViews),
        (.snapshotOfSome, .equalViews),
        (.liveView, .viewsStay),
        (.restoreForgets, .restoring),
        (.restoreAdds, .restoring),
        (.outputOutsideSnapshot, .restoring),
        (.restoresOriginals, .restoring),
        (.digestInHashOrder, .equalDigests),
        (.digestCountsCommands, .equalDigests),
        (.restoresToTheEnd, .corruptViews),
        (.ignoresRest, .corruptViews),
        (.swallowsErrors, .corruptViews),
        (.restoreByTurns, .corruptViews),
    ]

    /// Makes the suite for a state machine with a mistake. The answers to queries are the state that can be seen.
    private static func suite(_ fault: MachineFault? = nil) -> StateMachineConformance<TallyMachine> {
        TallyMachine.currentFault.withLock { $0 = fault }
        var options = StateMachineConformanceOptions()
        options.runs = 2
        options.commands = 150
        options.decodings = 250
        let queries = (0..<21).map { TallyMachine.Query(name: $0) }
        return StateMachineConformance(
            options: options, make: { TallyMachine() },
            command: { random in
                TallyMachine.Command(
                    names: Set((0...random.index(below: 6)).map { _ in UInt8(random.index(below: 20)) }),
                    amount: Int.random(in: -1000...1000, using: &random))
            },
            queries: queries, state: { machine in queries.map { machine.answer($0) } })
    }

    @Test("A correct state machine conforms, and every property is checked")
    func conforms() async throws {
        let report = await Self.suite().check()
        try report.requireConformance()
        #expect(report.outcomes.allSatisfy { $0.outcome == .held }, "\(report)")
    }

    @Test("The report names the property that a mistake breaks, and no property before it", .slow, arguments: table)
    func broken(fault: MachineFault, property: ConformanceProperty) async throws {
        let suite = Self.suite(fault)
        let report = await suite.check(only: isProving ? suite.properties.names(through: property) : [property.name])
        #expect(report.failures.map(\.property) == [property], "\(report)")
        #expect(report.failures.allSatisfy { !$0.message.contains("unexpected error") }, "\(report)")
    }

    /// The properties that shared state breaks after `copies-stay`.
    static let sharingProperties: [ConformanceProperty] = [.originalsStay, .readersBeside]

    @Test("Each property of copies finds state that they share", arguments: sharingProperties)
    func sharedState(property: ConformanceProperty) async {
        let report = await Self.suite(.sharedBox).check(only: [property.name])
        #expect(report.failures.first?.message.contains("changed with") == true, "\(report)")
    }

    /// Counts only while it has a tracer.
    private struct Traced: TracedStateMachine {
        private var hasTracer = false
        private(set) var count = 0
        mutating func useTracer(_ tracer: RaftTracer) { hasTracer = true }
        mutating func apply(_ command: Int, at entry: EntryPosition) { if hasTracer { count += 1 } }
    }

    private static let traced = StateMachineConformance(make: { Traced() }, command: { _ in 1 }, state: { $0.count })

    @Test("A state that depends on the tracer is found")
    func tracer() async {
        let report = await Self.traced.check(only: [ConformanceProperty.tracerChangesNothing.name])
        #expect(report.failures.first?.message.contains("without a tracer") == true, "\(report)")
    }

    @Test("The table has every mistake, and every property has one")
    func completeness() {
        #expect(Set(Self.table.map(\.0)) == Set(MachineFault.allCases))
        let planted = [
            Self.table.map(\.1), Self.sharingProperties, BrokenTimerTests.properties,
            FormerReleaseTests.Careless.allCases.flatMap(\.properties),
            // The tests `tracer` and `differentAnswers`.
            [.tracerChangesNothing, .equalAnswers],
        ]
        #expect(Set(planted.joined()) == Set(Self.traced.upgrading { Traced() }.properties))
    }

    @Test("A broken property does not end the run, and is reported with the shortest history")
    func shortestHistory() async throws {
        let suite = Self.suite(.refusedCounts)
        let report = await suite.check()
        #expect(report.outcomes.map(\.property) == suite.properties)
        let failure = try #require(report.failures.first)
        #expect(failure.property == .refusedChangesNothing)
        #expect(failure.history.count == 1, "one refused command is enough: \(failure)")

        // The count that a snapshot lacks shows when a state machine that has applied this command is restored and
        // applies it again.
        let other = await Self.suite(.outputOutsideSnapshot).check(only: ["restoring"])
        #expect(other.failures.first?.history.count == 1, "\(other)")
    }

    @Test("If state machines differ, the report has one failure with the usual causes")
    func rootCause() async throws {
        let report = await Self.suite(.outputInHashOrder).check()
        #expect(report.failures.map(\.property) == [.equalOutputs], "\(report)")
        #expect(report.failures.first?.message.contains("the order of a dictionary or a set") == true)
        #expect(report.skipped.last == "equal-timers: this needs equal-outputs, which is broken")
    }

    @Test("For a stored state machine the report names the right suite")
    func stored() async throws {
        let report = await StateMachineConformance(make: { StoredList() }, command: { _ in 1 }, state: { _ in 0 })
            .check()
        #expect(report.failures.map { $0.message.hasSuffix("StoredStateMachineConformance") } == [true], "\(report)")
    }

    /// Fails when it applies its third command.
    private struct Fragile: StateMachine, Codable {
        private(set) var count = 0
        mutating func apply(_ command: Int, at entry: EntryPosition) throws {
            count += 1
            if count == 3 { throw TallyMachine.Failure(description: "worn out") }
        }
    }

    @Test("A step that is repeated in a history takes one line")
    func repeatedSteps() async throws {
        let report = await StateMachineConformance(
            make: { Fragile() }, command: { _ in 7 }, state: { $0.count }
        ).check()
        #expect("\(report)".hasSuffix("\n  after\n    1 to 3. apply 7"), "\(report)")
    }

    /// Its answers depend on the order of a dictionary, and its state does not.
    private struct Scores: StateMachine, Codable {
        private(set) var scores: [String: Int] = [:]
        mutating func apply(_ name: String, at entry: EntryPosition) { scores[name, default: 0] += 1 }
        func answer(_ limit: UInt8) -> [String] { Array(scores.keys.prefix(Int(limit))) }
    }

    @Test("Answers that differ between nodes are found")
    func differentAnswers() async throws {
        let report = await StateMachineConformance(
            make: { Scores() }, command: { random in "\(random.index(below: 9))" }, queries: [3],
            state: { $0.scores }
        ).check()
        #expect(report.failures.map(\.property) == [.equalAnswers], "\(report)")
        #expect(report.failures.first?.message.hasPrefix("query 3 gave [") == true, "\(report)")
    }

    private struct Counter: StateMachine, Codable {
        private(set) var total = 0
        mutating func apply(_ amount: Int, at entry: EntryPosition) -> Int {
            total += amount
            return total
        }
    }

    /// Records the index of each command, as a state machine that issues identifiers does.
    private struct Numbering: StateMachine, Codable {
        private(set) var indexes: [UInt64] = []
        mutating func apply(_ command: Int, at entry: EntryPosition) throws -> UInt64 {
            guard command > 0 else { throw CommandRefused("zero") }
            guard entry.index.rawValue > indexes.last ?? 0 else { throw TallyMachine.Failure(description: "repeated") }
            indexes.append(entry.index.rawValue)
            return entry.index.rawValue
        }
    }

    @Test("Each command has a higher index, and the same one on every state machine, also after a restore")
    func indexes() async throws {
        var options = StateMachineConformanceOptions()
        options.runs = 1
        options.commands = 20
        let suite = StateMachineConformance(
            options: options, make: { Numbering() }, command: { random in random.index(below: 4) },
            state: { $0.indexes })
        try await suite.upgrading(from: { Numbering() }).check().requireConformance()
    }

    private struct Plain: StateMachine {
        private(set) var total = 0
        mutating func apply(_ amount: Int, at entry: EntryPosition) { total += amount }
    }

    @Test("Properties of queries and snapshots are skipped for a state machine without them, with the reason")
    func skipped() async throws {
        let plain = await StateMachineConformance(
            make: { Plain() }, command: { random in Int.random(in: -9...9, using: &random) }, state: { $0.total }
        ).check()
        try plain.requireConformance()
        #expect(
            plain.skipped == [
                "equal-answers: the state machine answers no queries",
                "answers: the state machine answers no queries", "query-decoding: the state machine answers no queries",
                "equal-views: the state machine does not support snapshots",
                "views-stay: the state machine does not support snapshots",
                "restoring: the state machine does not support snapshots",
                "equal-digests: the state machine does not support snapshots",
                "corrupt-views: the state machine does not support snapshots",
            ])

        let counter = await StateMachineConformance(
            make: { Counter() }, command: { random in Int.random(in: -9...9, using: &random) }, state: { $0.total }
        ).check()
        try counter.requireConformance()
        #expect(counter.outcomes.count { $0.outcome != .held } == 3, "\(counter)")
    }
}

extension [ConformanceProperty] {
    /// Returns the names of the properties up to and including `last`.
    func names(through last: ConformanceProperty) -> [String] {
        prefix { $0 != last }.map(\.name) + [last.name]
    }
}
