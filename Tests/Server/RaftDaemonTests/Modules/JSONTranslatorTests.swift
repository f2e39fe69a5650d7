import RaftClient
import RaftCore
import RaftMembership
import RaftTracing
import Testing

@testable import RaftDaemon
@testable import RaftService

/// A state machine with types for all checks of JSON text.
struct Shelf: StateMachine, Codable {
    enum Command: Codable, Sendable {
        case add(book: String, copies: Int)
        case clear
    }

    struct Query: Codable, Sendable {
        var book: String
    }

    private(set) var books: [String: Int] = [:]

    mutating func apply(_ command: Command, at entry: EntryPosition) throws {
        switch command {
        case .add(let book, let copies):
            guard copies > 0 else { throw CommandRefused("there must be a copy") }
            books[book, default: 0] += copies
        case .clear: books = [:]
        }
    }

    func answer(_ query: Query) -> Int? { books[query.book] }
}

@Suite("Translation between JSON and a state machine's types", .timeLimit(.minutes(1)))
struct JSONTranslatorTests {
    private let shelf = JSONTranslator(Shelf.self, named: "shelf")

    @Test("Commands and queries are translated from JSON, and outputs and answers to JSON")
    func translations() throws {
        let command = Shelf.Command.add(book: "Emma", copies: 2)
        let json = Array(#"{"add":{"book":"Emma","copies":2}}"#.utf8)
        #expect(try shelf.translate(json, .command) == Shelf.encoded(command))
        var query: [UInt8] = []
        try Shelf.encodeQuery(Shelf.Query(book: "Emma"), into: &query)
        #expect(try shelf.translate(Array(#"{"book":"Emma"}"#.utf8), .query) == query)
        for (answer, text) in [(2, "2"), (nil, "null")] as [(Int?, String)] {
            var bytes: [UInt8] = []
            try Shelf.encodeAnswer(answer, into: &bytes)
            #expect(try shelf.translate(bytes, .answer) == Array(text.utf8))
        }
        #expect(try shelf.translate([], .output) == Array("null".utf8))
    }

    @Test(
        "An error is one line with the state machine, the type and the mistake",
        arguments: [
            (#"{"add":{"book":"Emma"}}"#, "at add: “copies” is missing"),
            (#"{"add":{"book":"Emma","copies":"two"}}"#, "at add.copies: Expected to decode Int"),
            (#"{"burn":{}}"#, #"expected one case of Command; a case of an enum is written {"name":{}}"#),
            (#""clear""#, #"expected an object; a case of an enum is written {"name":{}}"#),
            ("clear", "not valid JSON"), ("", "not valid JSON"),
        ])
    func mistakes(json: String, reason: String) throws {
        let error = #expect(throws: CommandRefused.self) { try shelf.translate(Array(json.utf8), .command) }
        let message = error?.description ?? "accepted"
        #expect(message.contains(reason) && !message.contains("\n"), "\(message)")
        #expect(message.hasPrefix("state machine shelf expects a command of type Command"))
    }

    @Test("A state machine without queries, or with types that are not Codable, is refused with that reason")
    func withoutTypes() throws {
        let counter = JSONTranslator(Register.self, named: "register")
        let query = #expect(throws: CommandRefused.self) { try counter.translate(Array("1".utf8), .query) }
        #expect(query?.description == "state machine register answers no queries")
        let keyValue = JSONTranslator(Uncodable.self, named: "plain")
        let command = #expect(throws: CommandRefused.self) { try keyValue.translate(Array("1".utf8), .command) }
        #expect(command?.description.contains("not Codable") == true)
    }

    @Test("Clients without the state machine's types can propose and query in JSON")
    func client() async throws {
        try await withTemporaryDirectory { directory in
            let registry = try ModuleRegistry(modules: [.machine("shelf") { _ in Shelf() }])
            let configuration = try load(
                """
                node: { id: 1 }
                storage: { module: memory }
                clients: { listen: ['unix:\(directory)/c'] }
                members: ['1=unix:\(directory)/s']
                raft: { bootstrapDelay: 0s }
                """, registry: registry)
            let node = try await DaemonNode.start(configuration: configuration, registry: registry, tracer: .silent)
            try await node.raft.bootstrap([1: "unix:\(directory)/s"])
            let client = RaftClient(endpoints: [try RaftAddress("unix:\(directory)/c")], timeout: .seconds(20))
            let command = try await client.translate(Array(#"{"add":{"book":"Emma","copies":2}}"#.utf8), .command)
            let output = try await client.translate(try await client.propose(command), .output)
            #expect(output == Array("null".utf8))
            let query = try await client.translate(Array(#"{"book":"Emma"}"#.utf8), .query)
            #expect(try await client.translate(try await client.query(query), .answer) == Array("2".utf8))
            let error = await #expect(throws: RaftError.self) { try await client.translate([1], .command) }
            #expect(error?.code == .refused && error?.outcome == .rejected)
            await client.close()
            await node.shutdown()
        }
    }
}

/// A state machine with its own codecs.
private struct Uncodable: StateMachine {
    struct Command {}
    mutating func apply(_ command: Command, at entry: EntryPosition) {}
    static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) {}
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> Command { Command() }
}
