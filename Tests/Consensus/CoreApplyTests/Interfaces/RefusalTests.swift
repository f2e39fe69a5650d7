import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("A refusal can carry a value")
struct RefusalTests {
    private enum Seat: Error, Codable, Equatable {
        case taken
        case reserved(by: String)
    }

    /// A type that encodes `taken` as `Seat` does.
    private enum Table: Error, Codable, Equatable {
        case taken
    }

    /// A state machine that refuses each command with the number of commands before it.
    private struct Doorman: StateMachine, Codable {
        var count = 0
        var isInline: Bool { true }

        mutating func apply(_ command: Int, at entry: EntryPosition) throws -> Int {
            defer { count += 1 }
            throw CommandRefused(Seat.reserved(by: "guest \(count)"))
        }
    }

    /// A state machine that declares its error, and has one seat.
    private struct Usher: StateMachine, Codable {
        var guest: String?

        mutating func apply(_ name: String, at entry: EntryPosition) throws(Seat) {
            if let guest { throw .reserved(by: guest) }
            guest = name
        }
    }

    /// Returns an applier whose seat is taken.
    private func occupied(atFeatureLevel level: Int, options: RaftOptions = RaftOptions()) throws -> SessionBench<Usher>
    {
        let bench = SessionBench(Usher(), options: options)
        var extensions = EntryExtensions()
        if Versions(machine: 1, features: level).hasRandomKeys {
            extensions.randomKey = RandomKey { 7 }
        }
        bench.append(.noOp, extensions, payload: [])
        _ = try bench.propose("ada", nil)
        return bench
    }

    @Test("A declared error is a refusal from feature level 2 on, also after a snapshot (C7, L13)")
    func declared() throws {
        let bench = try occupied(atFeatureLevel: 2)
        let other = SessionBench(Usher())
        try other.install(try bench.view(), log: bench.log)
        for member in [bench, other] {
            let error = #expect(throws: RaftError.self) { try member.propose("bob", nil)?.get() }
            #expect(error == RaftError(refusal: CommandRefused(Seat.reserved(by: "ada"))))
            #expect(member.failures.isEmpty)
        }
    }

    @Test("Below that level a declared error halts the state machine, as in release 0.1.0 (C7, L13)")
    func declaredBeforeUpgrade() throws {
        let bench = try occupied(atFeatureLevel: 1)
        let error = #expect(throws: RaftError.self) { try bench.propose("bob", nil)?.get() }
        #expect(error?.code == .unknown)
        #expect(bench.failures.first?.hasPrefix("3: the state machine failed: reserved") == true)
    }

    #if TestBuild
    @Test("A state machine that continues after a declared error below that level is noticed (C7)")
    func caughtBeforeUpgrade() throws {
        try check((.declareBeforeLevel, { try haltsBeforeUpgrade($0) }))
    }

    private func haltsBeforeUpgrade(_ options: RaftOptions) throws -> Bool {
        let bench = try occupied(atFeatureLevel: 1, options: options)
        _ = try bench.propose("bob", nil)
        return !bench.failures.isEmpty
    }
    #endif

    @Test("A skipped entry stays skipped, although it would now be a refusal (C22)", arguments: [1, 2])
    func declaredAndSkipped(level: Int) throws {
        let bench = try occupied(atFeatureLevel: level)
        var orders = SkipOrders(named: [3])
        orders.committed.decided = [3]
        bench.applier.submit(.skips(orders))
        let error = #expect(throws: RaftError.self) { try bench.propose("bob", nil)?.get() }
        #expect(error?.message == "an operator has skipped this command, at entry 3")
        #expect(bench.failures.isEmpty)
    }

    @Test("The caller gets the value only if it asks for its type")
    func types() {
        let error = RaftError(refusal: CommandRefused(Seat.taken))
        #expect(error.code == .refused && error.outcome == .committed && error.message == "taken")
        #expect(error.refusal(as: Seat.self) == .taken)
        #expect(error.refusal(as: Table.self) == nil)
        #expect(RaftError(refusal: CommandRefused("taken")).refusal(as: Seat.self) == nil)
    }

    @Test("The bytes of a value name neither its module nor an address, so they are the same in every process (C7)")
    func bytes() throws {
        let name = Array("RefusalTests.Seat".utf8)
        let value = try #require(CommandRefused(Seat.taken).value)
        let parts: [[UInt8]] = [[17, 0], name, [9, 11, 0, 0, 0, 5], Array("taken".utf8), [9, 0, 0, 0, 0]]
        #expect(value == Array(parts.joined()))
    }

    @Test("A value that is too large is left out, and the reason says so")
    func tooLarge() {
        let error = RaftError(refusal: CommandRefused(Seat.reserved(by: String(repeating: "a", count: 1024))))
        #expect(error.refusal(as: Seat.self) == nil)
        #expect(error.message.hasPrefix("a refusal's value cannot be encoded in 1024 bytes: reserved"))
    }

    @Test("A repeated command gets the value of the first attempt, also after a snapshot (W4, S2)")
    func repeated() throws {
        let bench = SessionBench(Doorman())
        let call = SessionCall(session: bench.open(), serial: 1, lowestUnanswered: 1)
        let first = try bench.propose(1, call)
        let other = SessionBench(Doorman())
        try other.install(try bench.view(), log: bench.log)
        for result in [first, try bench.propose(1, call), try other.propose(1, call)] {
            let error = #expect(throws: RaftError.self) { try result?.get() }
            #expect(error?.refusal(as: Seat.self) == .reserved(by: "guest 0"))
        }
    }
}
