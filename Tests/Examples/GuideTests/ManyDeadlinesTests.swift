import HeapModule
import RaftService
import RaftTesting
import TestHelpers
import Testing

struct Expiries: StateMachine, Codable {
    enum Command: Codable, Sendable {
        case hold(String, seconds: UInt16)
        case expire
    }

    private struct Due: Comparable {
        let deadline: Duration
        let name: String
        static func < (lhs: Due, rhs: Due) -> Bool { (lhs.deadline, lhs.name) < (rhs.deadline, rhs.name) }
    }

    private(set) var deadlines: [String: Duration] = [:]
    /// An index of `deadlines`. It also has replaced ones, but never as its minimum.
    private var queue = Heap<Due>()

    private enum CodingKeys: CodingKey { case deadlines }

    init() {}

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        deadlines = try container.decode([String: Duration].self, forKey: .deadlines)
        queue = Heap(deadlines.map { Due(deadline: $0.value, name: $0.key) })
    }

    var nextTimer: CommandTimer<Command>? { queue.min.map { CommandTimer(at: $0.deadline, .expire) } }

    /// Returns the names whose holds have ended.
    mutating func apply(_ command: Command, at entry: EntryPosition) -> [String] {
        if case .hold(let name, let seconds) = command {
            let deadline = entry.time + .seconds(seconds)
            deadlines[name] = deadline
            queue.insert(Due(deadline: deadline, name: name))
        }
        var ended: [String] = []
        while let due = queue.min {
            if deadlines[due.name] == due.deadline {
                guard due.deadline <= entry.time else { break }
                deadlines[due.name] = nil
                ended.append(due.name)
            }
            _ = queue.popMin()
        }
        return ended
    }
}

/// The section "Many deadlines" of the guide "A large or busy state".
@Suite("A state machine with many deadlines", .timeLimit(.minutes(2)))
struct ManyDeadlinesTests {
    @Test("Each hold ends at its last deadline, also in a restored state (K4)", arguments: [false, true])
    func deadlines(isRestored: Bool) async throws {
        var state = Expiries()
        for number in 0..<2000 {
            let command = Expiries.Command.hold(
                "\(number % 1000)", seconds: UInt16(number < 1000 ? 50 : number % 100 + 1))
            _ = state.apply(command, at: EntryPosition(index: LogIndex(UInt64(number + 1))))
        }
        if isRestored {
            state = try BinaryCoder.decode(Expiries.self, from: BinaryCoder.encode(state), strictly: true)
        }
        let cluster = TestCluster(state)
        for second in 1...100 {
            cluster.advance(by: .seconds(1))
            #expect(cluster.machine.deadlines.count == 1000 - 10 * second)
        }
        #expect(cluster.machine.nextTimer == nil)
    }

    @Test("It conforms", .slow)
    func conformance() async throws {
        let suite = StateMachineConformance(
            make: { Expiries() },
            command: { .hold("seat \($0.index(below: 9))", seconds: UInt16($0.index(below: 60))) },
            state: { $0.deadlines })
        try await suite.check().requireConformance()
    }
}
