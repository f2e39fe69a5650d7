import RaftCore
import RaftMembership
import Synchronization
import Testing

@testable import ClientTestHelpers
@testable import RaftClient

@Suite("A client offers the cluster's state machine with its types", .timeLimit(.minutes(1)))
struct ClientMachineTests {
    struct Counter: StateMachine, Codable {
        private(set) var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            guard amount > 0 else { throw CommandRefused(Samples.Full(free: total)) }
            total += amount
            return total
        }

        func answer(_ question: String) -> Int { total }
    }

    /// A node with a counter that applies each command of a client session once.
    private final class Server: Sendable {
        private struct State {
            var machine = AnyStateMachine(Counter())
            var applied = LogIndex(1)
            var answers: [UInt64: ClientResponse] = [:]
        }

        private let state = Mutex(State())

        func respond(to request: ClientRequest) -> ClientResponse {
            state.withLock { state in
                switch request.kind {
                case .openSession:
                    return ClientResponse(.session(OpenedSession(id: Samples.session, limits: SessionLimits())))
                case .proposeInSession(let command, let call):
                    if let answer = state.answers[call.serial] { return answer }
                    state.applied = state.applied.next
                    let entry = EntryPosition(index: state.applied)
                    let answer = ClientResponse(
                        Self.answer { .output(try state.machine.apply(command, at: entry), state.applied) })
                    state.answers[call.serial] = answer
                    return answer
                case .query(let query, _):
                    return ClientResponse(Self.answer { .bytes(try state.machine.answer(query)) })
                default: return .reply(Samples.status)
                }
            }
        }

        private static func answer(_ body: () throws -> ClientResponse.Kind) -> ClientResponse.Kind {
            do { return try body() } catch { return .error(RaftError(refusal: error)) }
        }
    }

    /// Runs `body` with a client of the node.
    /// - Parameter isLost: Whether the first answer to each command is lost.
    private func withClient(isLost: Bool = false, _ body: (RaftClient) async throws -> Void) async throws {
        let server = Server()
        let seen = Mutex<Set<UInt64>>([])
        let node = try await FakeNode.start { request, _ in
            let response = server.respond(to: request)
            if isLost, case .proposeInSession(_, let call) = request.kind,
                seen.withLock({ $0.insert(call.serial).inserted })
            {
                return .hangUp
            }
            return .answer(response)
        }
        let client = RaftClient(endpoints: [node.address], timeout: .seconds(20))
        try await body(client)
        await client.close()
    }

    @Test("Commands and queries are encoded, and their results decoded")
    func calls() async throws {
        try await withClient { client in
            let counter = client.machine(Counter.self)
            let total = try await counter.propose(5)
            let answer = try await counter.query("total", .linearizable)
            #expect(total == 5 && answer == 5)
            let refused = await #expect(throws: RaftError.self) { try await counter.propose(-5) }
            #expect(refused?.code == .refused && refused?.outcome == .committed)
            #expect(refused?.refusal(as: Samples.Full.self) == Samples.Full(free: 5))
        }
    }

    @Test(
        "A batch is applied once and in order, even if answers are lost and a command is refused (W4)",
        arguments: [false, true])
    func batch(isLost: Bool) async throws {
        try await withClient(isLost: isLost) { client in
            let counter = client.machine(Counter.self)
            let outcomes = try await counter.propose(batch: [1, -1, 2])
            #expect(outcomes.map { try? $0.get() } == [1, nil, 3])
            #expect(try await counter.query("total", .linearizable) == 3)
        }
    }
}
