import FoundationEssentials
import RaftMemory
import RaftService
import Synchronization
import TestHelpers
import Testing

private protocol Release: StateMachine, Codable where Query == Int, Answer == String {
    init()
}

extension Release {
    static var name: String { "Plans" }
}

private struct FirstRelease: Release {
    enum Command: Codable { case subscribe(plan: String?, note: String?) }
    var plan: String?
    var note: String?
    var price = 0

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        guard case .subscribe(let plan, let note) = command else { return }
        self.plan = plan ?? "free"
        self.note = note
        price += 5
    }
    func answer(_ query: Int) -> String { "\(plan ?? "nothing") for \(price)" }
}

/// A careful second release.
private struct Plans: Release {
    enum Command: Codable { case subscribe(tier: String?) }
    var tier: String?
    var price = 0

    mutating func apply(_ command: Command, at entry: EntryPosition) {
        guard case .subscribe(let tier) = command else { return }
        self.tier = tier ?? "free"
        price += 5
    }
    func answer(_ query: Int) -> String { "\(tier ?? "nothing") for \(price)" }
}

extension Plans: EvolvedCodable {
    static var fieldChanges: [FieldChange] { [.renamed("plan", to: "tier"), .dropped("note")] }
}

extension Plans.Command: EvolvedCodable {
    static var fieldChanges: [FieldChange] { [.renamed("subscribe.plan", to: "tier"), .dropped("subscribe.note")] }
}

private struct RenamedLabel: Release {
    enum Command: Codable { case subscribe(tier: String?, note: String?) }
    func apply(_ command: Command, at entry: EntryPosition) {}
    func answer(_ query: Int) -> String { "free" }
}

private struct RenamedProperty: Release {
    var tier: String?
    var note: String?
    var price = 0
    func apply(_ command: FirstRelease.Command, at entry: EntryPosition) {}
    func answer(_ query: Int) -> String { tier ?? "nothing" }
}

private struct AddedProperty: Release {
    var discount = 0
    func apply(_ command: FirstRelease.Command, at entry: EntryPosition) {}
    func answer(_ query: Int) -> String { "nothing" }
}

/// A release with other arithmetic, and the same stored state.
private struct InCents: Release {
    var state = FirstRelease()

    init() {}
    init(from decoder: any Decoder) throws { state = try FirstRelease(from: decoder) }
    func encode(to encoder: any Encoder) throws { try state.encode(to: encoder) }

    mutating func apply(_ command: FirstRelease.Command, at entry: EntryPosition) {
        state.apply(command, at: entry)
        state.price += 495
    }
    func answer(_ query: Int) -> String { state.answer(query) }
    var isInline: Bool { true }
}

/// A release whose snapshots depend on the process.
private struct Unordered: StateMachine {
    struct View: SnapshotView {
        func write(to sink: SnapshotSink) throws { try sink.write(UInt64.random(in: 0 ... .max)) }
    }

    static var name: String { "Plans" }
    func apply(_ command: FirstRelease.Command, at entry: EntryPosition) {}
    func answer(_ query: Int) -> String { "served" }
    func snapshot() -> (any SnapshotView)? { View() }
    func restore(from source: SnapshotSource) throws { _ = try source.read(Int(source.remaining)) }
}

private final class Warnings: TraceSink {
    let messages = Mutex<[String]>([])
    let progress = Mutex<[String]>([])

    func record(_ event: TraceEvent) {
        if event.kind.name == "raft.replay.unverified" { messages.withLock { $0.append(event.message) } }
        if ["raft.replay.checkpoint", "raft.replay.check", "raft.snapshot.restore"].contains(event.kind.name) {
            progress.withLock { $0.append(event.message) }
        }
    }

    func flush() {}
}

@Suite("The second release of a service", .timeLimit(.minutes(1)))
struct SecondReleaseTests {
    private let directory: TemporaryDirectory
    private let events = Warnings()

    init() throws { directory = try TemporaryDirectory() }

    private var checkpoint: URL { URL(filePath: "\(directory.path)/1/CHECKPOINT") }
    private var warnings: [String] { events.messages.withLock { $0 } }

    private func start<Machine: StateMachine>(_ machine: Machine, _ options: RaftOptions) async throws -> Raft<Machine>
    {
        let raft = try await Raft.start(
            machine, as: 1, storage: .lmdb(at: "\(directory.path)/1"), transport: .memory("1", on: MemoryNetwork()),
            options: options, tracer: RaftTracer(sink: events, level: .info))
        try await raft.bootstrap([1: "memory:1"])
        try await raft.waitForLeader()
        return raft
    }

    private func subscribe(snapshot: Bool = false, note: String? = nil) async throws {
        let raft = try await start(FirstRelease(), RaftOptions())
        try await raft.propose(.subscribe(plan: "gold", note: note))
        if snapshot { _ = try await raft.compact() }
        await raft.shutdown()
    }

    /// Runs a release, and returns its answer or the reason why it has halted.
    private func run<Machine: StateMachine>(_ machine: Machine, _ options: RaftOptions = RaftOptions()) async throws
        -> String where Machine.Query == Int, Machine.Answer == String
    {
        let raft = try await start(machine, options)
        let answer = try? await raft.query(0)
        let halt = await raft.status().halt
        await raft.shutdown()
        return try #require(answer ?? halt?.reason)
    }

    @Test("A renamed label halts the state machine with its name and the remedy, and a rollback heals it (C7, C11)")
    func label() async throws {
        try await subscribe()
        let reason = try await run(RenamedLabel())
        #expect(reason.contains("\"subscribe.plan\"") && reason.contains("EvolvedCodable"))
        #expect(try await run(FirstRelease()) == "gold for 5")
    }

    @Test(
        "A changed property halts it, whether or not there is a snapshot (C11, C20)", .slow, arguments: [false, true])
    func property(snapshot: Bool) async throws {
        try await subscribe(snapshot: snapshot)
        #expect(try await run(RenamedProperty()).contains("has the field \"plan\""))
        #expect(try await run(AddedProperty()).contains("make it optional"))
        #expect(try await run(FirstRelease()) == "gold for 5")
    }

    @Test(
        "Declared changes pass, and a rename can be rolled back (C20)", .slow, arguments: [false, true],
        [nil, "by phone"])
    func declared(snapshot: Bool, note: String?) async throws {
        try await subscribe(snapshot: snapshot, note: note)
        #expect(try await run(Plans()) == "gold for 5")
        #expect(warnings.isEmpty)
        // The first release would replay a dropped note, which the checkpoint lacks.
        if note == nil { #expect(try await run(FirstRelease()) == "gold for 5") }
    }

    @Test("Changed arithmetic halts it at each start, and writes no snapshot, so that a rollback heals it (C20)")
    func arithmetic() async throws {
        try await subscribe()
        var options = RaftOptions()
        options.snapshotEntries = 1
        for _ in 1...2 { #expect(try await run(InCents(), options).contains("`apply` has changed")) }
        #expect(try await run(FirstRelease()) == "gold for 5")
    }

    @Test("The log says when a node writes its checkpoint, restores a snapshot and compares releases (C20)")
    func progress() async throws {
        try await subscribe(snapshot: true)
        try await subscribe()
        #expect(try await run(Plans()) == "gold for 10")
        let lines = events.progress.withLock { $0 }
        for beginning in [
            "writing the checkpoint", "wrote the checkpoint in", "restoring the snapshot at entry",
            "restored the snapshot at entry", "the program has changed", "verified that the replay leads to",
        ] {
            #expect(lines.contains { $0.hasPrefix(beginning) }, "\(beginning)")
        }
    }

    @Test("The option accepts the difference, also for later starts (C20)")
    func accepted() async throws {
        try await subscribe()
        var options = RaftOptions()
        options.verifiesReplay = false
        #expect(try await run(InCents(), options) == "gold for 500")
        #expect(try await run(InCents()) == "gold for 500")
    }

    @Test("A digest that is not reproducible only causes a warning (C20)")
    func notReproducible() async throws {
        try await subscribe()
        #expect(try await run(Unordered()) == "served")
        #expect(warnings.count == 1 && warnings[0].contains("Plans is not reproducible"))
    }

    @Test("A command with a field that its own type does not read is rejected, and halts no member (C9)")
    func unreadableCommand() async throws {
        struct Stamped: Codable {
            init() {}
            init(from decoder: any Decoder) {}
            func encode(to encoder: any Encoder) throws { try ["id": UUID().uuidString].encode(to: encoder) }
        }
        struct Stamps: StateMachine {
            func apply(_ command: Stamped, at entry: EntryPosition) {}
        }
        let raft = try await start(Stamps(), RaftOptions())
        let error = await #expect(throws: RaftError.self) { try await raft.propose(Stamped()) }
        #expect(error?.outcome == .rejected && error?.message.contains("\"id\"") == true)
        await raft.shutdown()
    }

    @Test("A corrupt checkpoint only causes a warning (C20)")
    func corrupt() async throws {
        try await subscribe()
        var bytes = try Data(contentsOf: checkpoint)
        bytes[bytes.count - 5] ^= 1
        try bytes.write(to: checkpoint)
        #expect(try await run(Plans()) == "gold for 5")
        #expect(warnings.count == 1 && warnings[0].contains("corrupt"))
    }
}
