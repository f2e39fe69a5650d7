import RaftCore
import RaftTesting
import Testing

@Suite("The conformance suite with a former release of the state machine")
struct FormerReleaseTests {
    struct Former: StateMachine, Codable {
        enum Command: Codable, Sendable { case add(Int) }
        private var total = 0
        mutating func apply(_ command: Command, at entry: EntryPosition) -> Int {
            switch command {
            case .add(let number): total += number
            }
            return total
        }
    }

    /// The former release does not know `reset`.
    struct WithoutVersion: StateMachine, Codable, Equatable {
        enum Command: Codable, Sendable { case add(Int), reset }
        private var total = 0
        mutating func apply(_ command: Command, at entry: EntryPosition) -> Int {
            if case .add(let number) = command { total += number } else { total = 0 }
            return total
        }
    }

    struct OtherEffect: StateMachine, Codable, Equatable {
        static var version: Int { 2 }
        private var total = 0
        mutating func apply(_ command: Former.Command, at entry: EntryPosition) -> Int {
            switch command {
            case .add(let number): total += 2 * number
            }
            return total
        }
    }

    /// It writes the new state before the new version is in use.
    struct OtherSnapshot: StateMachine, Codable, Equatable {
        static var version: Int { 2 }
        private var sum = 0
        mutating func apply(_ command: Former.Command, at entry: EntryPosition) -> Int {
            switch command {
            case .add(let number): sum += number
            }
            return sum
        }
    }

    /// An old command sets the new field, which the snapshots of the former release lack.
    struct EarlyField: StateMachine, Codable, Equatable {
        static var version: Int { 2 }
        private var total = 0
        private var count: Int?
        mutating func apply(_ command: Former.Command, at entry: EntryPosition) -> Int {
            switch command {
            case .add(let number): total += number
            }
            count = (count ?? 0) + 1
            return total
        }
    }

    private static var options: StateMachineConformanceOptions {
        var options = StateMachineConformanceOptions()
        options.runs = 1
        options.commands = 30
        return options
    }

    /// Returns the names of the properties that a state machine breaks beside the former release.
    private func broken<Machine: StateMachine & Equatable>(
        _ make: @escaping @Sendable () -> Machine,
        _ command: @escaping @Sendable (inout SeededRandom) -> Machine.Command
    ) async -> [String] {
        await StateMachineConformance(options: Self.options, make: make, command: command, state: { $0 })
            .upgrading(from: { Former() }).check().failures.map(\.property.name)
    }

    @Test("It finds what two releases do differently before the new version is in use (C10)")
    func mistakes() async {
        #expect(
            await broken({ WithoutVersion() }) { random in random.chance(100) ? .reset : .add(1) }
                == ["former-outputs", "former-snapshots"])
        #expect(await broken({ OtherEffect() }) { _ in .add(1) } == ["former-outputs", "former-snapshots"])
        #expect(await broken({ OtherSnapshot() }) { _ in .add(1) } == ["former-snapshots"])
        #expect(await broken({ EarlyField() }) { _ in .add(1) } == ["former-snapshots"])
    }

    // MARK: Refusals

    /// An error whose derived description names its own type and that of its field.
    struct Limit: Error, Codable {
        enum Kind: Codable { case daily, monthly }
        var kind = Kind.daily
        var note = ""
    }

    /// The copy of `Limit` in the former release.
    struct FormerLimit: Error, Codable {
        enum Kind: Codable { case daily, monthly }
        var kind = Kind.daily
        var note = ""
    }

    struct RewordedLimit: Error, Codable, CustomStringConvertible {
        var kind = Limit.Kind.daily
        var note = ""
        var description: String { "the limit is reached" }
    }

    struct Refusing<Refusal: Error & Codable>: StateMachine {
        let error: Refusal
        func apply(_ command: Int, at entry: EntryPosition) throws(Refusal) { throw error }
    }

    /// A former release that does not declare its error.
    struct Wrapping: StateMachine {
        let error: FormerLimit
        func apply(_ command: Int, at entry: EntryPosition) throws { throw CommandRefused(error) }
    }

    private func conforms<Refusal>(_ machine: Refusing<Refusal>, after former: some StateMachine) async -> Bool {
        await StateMachineConformance(options: Self.options, make: { machine }, command: { _ in 1 }, state: { _ in 0 })
            .upgrading(from: { former }).check(only: ["former-outputs"]).isConforming
    }

    @Test("A release may have its own copy of an error type, declared or not (C10)", arguments: [0, 2000])
    func copiedError(bytes: Int) async {
        let note = String(repeating: "a", count: bytes)
        let machine = Refusing(error: Limit(note: note))
        #expect(await conforms(machine, after: Refusing(error: FormerLimit(note: note))))
        #expect(await conforms(machine, after: Wrapping(error: FormerLimit(note: note))))
    }

    @Test("It finds a refusal with another value or reason (C10)")
    func changedError() async {
        let former = Refusing(error: FormerLimit())
        #expect(await !conforms(Refusing(error: Limit(kind: .monthly)), after: former))
        #expect(await !conforms(Refusing(error: RewordedLimit()), after: former))
    }

    // MARK: Releases whose outputs show nothing

    enum Careless: CaseIterable {
        case renamedField, renamedLabel, removedField, newCommand, changedArithmetic, changedType
        case changedAnswer, lossyRestore, lossySnapshot

        var release: any ShopRelease.Type {
            switch self {
            case .renamedField: Shop.RenamedField.self
            case .renamedLabel: Shop.RenamedLabel.self
            case .removedField: Shop.RemovedField.self
            case .newCommand: Shop.NewCommand.self
            case .changedArithmetic: Shop.ChangedArithmetic.self
            case .changedType: Shop.ChangedType.self
            case .changedAnswer: Shop.ChangedAnswer.self
            case .lossyRestore: Shop.LossyRestore.self
            case .lossySnapshot: Shop.LossySnapshot.self
            }
        }

        /// The properties that it breaks in memory.
        var properties: [ConformanceProperty] {
            [.renamedLabel, .removedField, .newCommand, .changedAnswer].contains(self)
                ? [.formerOutputs, .formerSnapshots] : [.formerSnapshots]
        }

        /// The queries that are needed to find it.
        var queries: [String] { [.removedField, .changedAnswer].contains(self) ? ["price", "note"] : [] }
    }

    /// The property that every careless release breaks on disk.
    static let storedProperty = ConformanceProperty.rollingUpgrade

    private func checkInMemory<Release: ShopRelease>(_: Release.Type, queries: [String]) async -> ConformanceReport {
        await StateMachineConformance(
            options: Self.options, make: { Release() }, command: { Release.command(using: &$0) }, queries: queries,
            state: { $0 }
        ).upgrading(from: { Shop() }, command: { Shop.command(using: &$0) })
            .check(only: ["former-outputs", "former-snapshots"])
    }

    private func checkOnDisk<Release: ShopRelease>(_: Release.Type, queries: [String]) async -> ConformanceReport {
        var options = StoredStateMachineConformanceOptions()
        options.commands = 8
        return await StoredStateMachineConformance(
            options: options, make: { StoredValue(Release(), in: $0) }, command: { Release.command(using: &$0) },
            queries: queries, state: { $0 }
        ).upgrading(from: { StoredValue(Shop(), in: $0) }, command: { Shop.command(using: &$0) })
            .check(only: [Self.storedProperty.name])
    }

    @Test("Both suites find a careless second release (C10)", arguments: Careless.allCases)
    func careless(mistake: Careless) async {
        let inMemory = await checkInMemory(mistake.release, queries: mistake.queries)
        #expect(inMemory.failures.map(\.property) == mistake.properties, "\(inMemory)")
        let onDisk = await checkOnDisk(mistake.release, queries: mistake.queries)
        #expect(onDisk.failures.map(\.property) == [Self.storedProperty], "\(onDisk)")
        #expect(!"\(inMemory) \(onDisk)".contains("unexpected error"), "\(inMemory) \(onDisk)")
    }

    @Test("Both suites pass a release that keeps the stored name, or drops a field with a new version (C10)")
    func careful() async throws {
        for release in [Shop.self, Shop.KeepsStoredName.self, Shop.DropsFieldInVersion.self] as [any ShopRelease.Type] {
            try await checkInMemory(release, queries: ["price", "note"]).requireConformance()
            try await checkOnDisk(release, queries: ["price", "note"]).requireConformance()
        }
    }

    @Test("A state in memory may drop a field deliberately, unless an answer shows it (C10)")
    func droppedField() async throws {
        try await checkInMemory(Shop.DropsFieldAtOnce.self, queries: ["price"]).requireConformance()
        #expect(await !checkInMemory(Shop.DropsFieldAtOnce.self, queries: ["note"]).isConforming)
    }
}
