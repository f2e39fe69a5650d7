import Logging
import RaftClient
import RaftMemory
import RaftService
import TestHelpers
import Testing

/// Runs the code of the guide "Using a cluster from another program" against an embedded node.
@Suite("The guide to the client", .timeLimit(.minutes(1)))
struct ClientGuideTests {
    struct SoldOut: Error, Codable { var left: Int }

    struct Tickets: StateMachine, Codable {
        private var left = 10

        mutating func apply(_ count: UInt8, at entry: EntryPosition) throws(SoldOut) -> Int {
            guard count <= left else { throw SoldOut(left: left) }
            left -= Int(count)
            return left
        }

        func answer(_ question: String) throws(SoldOut) -> Int {
            guard left > 0 else { throw SoldOut(left: 0) }
            return left
        }
    }

    private func buy(_ count: UInt8, from tickets: some Replicated<Tickets>) async -> String {
        do {
            return "done, \(try await tickets.propose(count)) are left"
        } catch {
            if let soldOut = error.refusal(as: SoldOut.self) { return "only \(soldOut.left) are left" }
            return error.outcome == .rejected ? "nothing was bought: \(error)" : "check before you retry: \(error)"
        }
    }

    private func buy(inOrder counts: [UInt8], from tickets: some Replicated<Tickets>) async throws -> [Int] {
        var pending: [PendingOutput<Int>] = []
        for count in counts {
            pending.append(try await tickets.submit(count))
        }
        var left: [Int] = []
        for output in pending {
            left.append(try await output.value)
        }
        return left
    }

    private func use(_ addresses: [String]) async throws {
        var options = RaftClientOptions()
        options.machine = Tickets.name
        options.timeout = .seconds(30)
        let client = RaftClient(endpoints: try addresses.map { try RaftAddress($0) }, options: options)
        let tickets = client.machine(Tickets.self)
        let left = try await tickets.propose(3)
        let seen = try await tickets.query("left")

        #expect(left == 7 && seen == 7)
        #expect(await buy(8, from: tickets) == "only 7 are left")
        #expect(try await buy(inOrder: [1, 2, 1], from: tickets) == [6, 4, 3])
        #expect(await buy(3, from: tickets) == "done, 0 are left")
        let refused = await #expect(throws: RaftError.self) { try await tickets.query("left") }
        #expect(refused?.refusal(as: SoldOut.self)?.left == 0)
        let ended = await #expect(throws: RaftError.self) { for try await _ in tickets.stream("left") { break } }
        #expect(ended?.refusal(as: SoldOut.self)?.left == 0)
        await client.close()
        #expect(await buy(1, from: tickets).hasPrefix("nothing was bought"))
    }

    @Test("A client gets outputs, answers, and the values of refusals (W1)")
    func calls() async throws {
        let directory = try TemporaryDirectory()
        let address = "unix:\(directory.path)/admin.sock"
        let raft = try await Raft.start(
            Tickets(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        let group = ServiceGroup(
            services: [RaftService(raft, bootstrap: [1: "memory:1"], admin: address)], logger: Logger(label: "test"))
        async let running: Void = group.run()
        try await raft.wait(for: .role(.leader))
        try await use([address])
        await group.triggerGracefulShutdown()
        try await running
        withExtendedLifetime(directory) {}
    }
}
