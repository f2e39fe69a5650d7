import RaftCore
import RaftMembership
import RaftTesting
import TestHelpers
import Testing

/// The section "Leases and fencing tokens" of the guide "Time, timers and outputs".
@Suite("Leases with fencing tokens, as the guide shows them", .timeLimit(.minutes(2)))
struct FencingTokenTests {
    struct Documents: StateMachine, Codable {
        enum Command: Codable, Sendable {
            case lock(name: String, holder: String)
            case write(name: String, text: String, token: UInt64)
        }
        struct Lease: Codable, Equatable { let holder: String, token: UInt64, deadline: Duration }

        private(set) var texts: [String: String] = [:]
        private(set) var leases: [String: Lease] = [:]

        mutating func apply(_ command: Command, at entry: EntryPosition) throws -> UInt64 {
            switch command {
            case .lock(let name, let holder):
                let live = leases[name].flatMap { entry.time < $0.deadline ? $0 : nil }
                if let live, live.holder != holder { throw CommandRefused("\(live.holder) holds the lease") }
                let token = live?.token ?? entry.index.rawValue
                leases[name] = Lease(holder: holder, token: token, deadline: entry.time + .seconds(10))
                return token
            case .write(let name, let text, let token):
                guard leases[name]?.token == token else { throw CommandRefused("the token is stale") }
                texts[name] = text
                return token
            }
        }
    }

    private let documents = TestCluster(Documents())

    private func lock(as holder: String) async throws -> UInt64 {
        try await documents.propose(.lock(name: "plan", holder: holder))
    }

    @Test("A lease excludes others until its deadline, and a renewal moves that and keeps the token (K3)")
    func renewal() async throws {
        let token = try await lock(as: "ada")
        documents.advance(by: .seconds(9))
        #expect(try await lock(as: "ada") == token)
        documents.advance(by: .seconds(9))
        let error = await #expect(throws: RaftError.self) { try await lock(as: "bob") }
        #expect(error?.code == .refused)
    }

    @Test("The next holder gets a higher token, and the writes of the former one are refused")
    func fencing() async throws {
        let stale = try await lock(as: "ada")
        documents.advance(by: .seconds(10))
        let token = try await lock(as: "bob")
        #expect(token > stale)
        _ = try await documents.propose(.write(name: "plan", text: "new", token: token))
        let error = await #expect(throws: RaftError.self) {
            try await documents.propose(.write(name: "plan", text: "old", token: stale))
        }
        #expect(error?.code == .refused)
        #expect(documents.machine.texts == ["plan": "new"])
    }

    @Test("The state machine conforms", .slow)
    func conformance() async throws {
        struct State: Equatable {
            let texts: [String: String]
            let leases: [String: Documents.Lease]
        }
        let suite = StateMachineConformance<Documents>(
            make: { Documents() },
            command: { random in
                let name = "document \(random.index(below: 3))"
                let number = random.index(below: 9)
                if random.chance(500) { return .lock(name: name, holder: "holder \(number)") }
                return .write(name: name, text: "text \(number)", token: UInt64(number))
            },
            state: { State(texts: $0.texts, leases: $0.leases) })
        try await suite.check().requireConformance()
    }
}
