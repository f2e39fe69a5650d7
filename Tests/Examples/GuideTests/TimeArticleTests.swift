import RaftService
import RaftTesting
import TestHelpers
import Testing

/// The guide "Time, timers and outputs".
@Suite("The article about time", .timeLimit(.minutes(2)))
struct TimeArticleTests {
    struct Holds: StateMachine, Codable {
        enum Command: Codable, Sendable {
            case hold(String)
            case expire
        }

        private(set) var deadlines: [String: Duration] = [:]

        var nextTimer: CommandTimer<Command>? { deadlines.values.min().map { CommandTimer(at: $0, .expire) } }

        /// Returns the names whose holds have ended.
        mutating func apply(_ command: Command, at entry: EntryPosition) -> [String] {
            let ended = deadlines.filter { $0.value <= entry.time }.keys.sorted()
            for name in ended { deadlines[name] = nil }
            if case .hold(let name) = command { deadlines[name] = entry.time + .seconds(30) }
            return ended
        }
    }

    private static func makeBoard(
        _ raft: some RaftNode<Holds>, show: @escaping @Sendable ([String: Duration]) -> Void,
        announce: @escaping @Sendable ([String]) -> Void
    ) -> any Service {
        let board = raft.following(\.deadlines) { deadlines in
            show(deadlines)
        } onOutput: { ended in
            announce(ended)
        }
        return board
    }

    @Test("A timer of a test cluster runs at its deadline (K4)")
    func timer() async throws {
        let holds = TestCluster(Holds())
        _ = try await holds.propose(.hold("seat 7"))
        holds.advance(by: .seconds(29))
        #expect(holds.machine.deadlines.count == 1)
        holds.advance(by: .seconds(1))
        #expect(holds.machine.deadlines.isEmpty)
    }

    @Test("A reader sees the output of a timer, and a node tells the time that is left")
    func outputs() async throws {
        let raft = TestCluster(Holds())
        _ = try await raft.propose(.hold("seat 7"))
        raft.advance(by: .seconds(10))
        func timeLeft(_ raft: some RaftNode<Holds>) async throws -> Duration? {
            let deadline = try await raft.read { $0.deadlines["seat 7"] }
            let now = try await raft.logTime()
            let left = deadline.map { max($0 - now, .zero) }
            return left
        }
        #expect(try await timeLeft(raft) == .seconds(20))
        let notes = Notes<[String]>()
        let board = Self.makeBoard(raft, show: { _ in raft.advance(by: .seconds(3600)) }, announce: { notes.add($0) })
        async let _ = board.run()
        #expect(await notes.become([["seat 7"]]))
    }

    @Test("Its state machine conforms", .slow)
    func examples() async throws {
        let suite = StateMachineConformance(
            make: { Holds() }, command: { .hold("seat \($0.index(below: 9))") }, state: { $0.deadlines })
        try await suite.check().requireConformance()
    }
}
