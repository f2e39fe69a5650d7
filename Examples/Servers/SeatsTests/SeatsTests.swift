import HTTPTypes
import Hummingbird
import Logging
import RaftService
import RaftTesting
import Synchronization
import Testing

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

@testable import Seats

@Suite("Seats", .timeLimit(.minutes(1)))
struct SeatsTests {
    let cluster = TestCluster(Hall())

    @Test("A reservation ends after 30 seconds, and not before")
    func expiry() async throws {
        #expect(try await put("/seats/7/reservation/ada") == .ok)
        cluster.advance(by: .seconds(30) - .milliseconds(1))
        #expect(try await put("/seats/7/reservation/bob") == .conflict)
        cluster.advance(by: .milliseconds(1))
        #expect(try await put("/seats/7/payment/ada") == .notFound)
        #expect(try await put("/seats/7/reservation/bob") == .ok)
    }

    @Test("A seat that is paid stays with its guest")
    func payment() async throws {
        #expect(try await put("/seats/7/reservation/ada") == .ok)
        cluster.advance(by: .seconds(29))
        #expect(try await put("/seats/7/payment/bob") == .notFound)
        #expect(try await put("/seats/7/payment/ada") == .ok)
        cluster.advance(by: .seconds(3600))
        #expect(SeatingPlan(cluster.machine) == SeatingPlan(lastChange: 2, reserved: [:], paid: [7: "ada"]))
    }

    @Test("A payment after the deadline is refused, also if the timer is late")
    func lateTimer() throws {
        var hall = Hall()
        _ = try hall.apply(.reserve(seat: 7, guest: "ada", hold: .seconds(30)), at: EntryPosition(index: 1))
        let late = EntryPosition(index: 2, time: .seconds(30))
        #expect(throws: SeatError.notReserved) { try hall.apply(.pay(seat: 7, guest: "ada"), at: late) }
    }

    @Test("Requests for what does not exist are refused")
    func mistakes() async throws {
        #expect(try await put("/seats/0/reservation/ada") == .notFound)
        #expect(try await put("/seats/best/reservation/ada") == .badRequest)
        #expect(try await put("/seats/7/reservation/" + String(repeating: "a", count: 101)) == .badRequest)
        #expect(try await put("/seats/7/reservation/ada", key: String(repeating: "k", count: 101)) == .badRequest)
    }

    @Test("A guest learns whether a request may have worked, and repeats it without getting more time")
    func failures() async throws {
        cluster.failure = RaftError(.notLeader, "there is no leader")
        #expect(try await put("/seats/7/reservation/ada") == .serviceUnavailable)
        cluster.failure = RaftError(.unknown, "the leader was lost")
        #expect(try await put("/seats/7/reservation/ada") == .gatewayTimeout)
        cluster.failure = nil
        cluster.advance(by: .seconds(20))
        #expect(try await put("/seats/7/reservation/ada") == .ok)
        cluster.advance(by: .seconds(10))
        #expect(cluster.machine.bookings.isEmpty)
    }

    @Test("A late retry with a key does not reserve the seat again, also through a process with other options")
    func retry() async throws {
        cluster.failure = RaftError(.unknown, "the leader was lost")
        #expect(try await put("/seats/7/reservation/ada", key: "1") == .gatewayTimeout)
        cluster.failure = nil
        cluster.advance(by: .seconds(30))
        #expect(try await put("/seats/7/reservation/ada", key: "1", hold: 60) == .ok)
        #expect(cluster.machine.bookings.isEmpty)
    }

    @Test("A key belongs to one request of one guest")
    func reusedKey() async throws {
        #expect(try await put("/seats/7/reservation/ada", key: "1") == .ok)
        #expect(try await put("/seats/7/payment/ada", key: "1") == .unprocessableContent)
        #expect(try await put("/seats/8/reservation/bob", key: "1") == .ok)
    }

    @Test("A reader gets the plan, and then each change")
    func changes() async throws {
        _ = try await put("/seats/7/reservation/ada")
        try await withReader { events in
            try await expect("plan", SeatingPlan(lastChange: 1, reserved: [7: "ada"], paid: [:]), in: &events)
            _ = try await put("/seats/8/reservation/bob")
            _ = try await put("/seats/8/payment/bob")
            cluster.advance(by: .seconds(30))
            try await expect("changes", [Change(number: 2, kind: .reserved, seat: 8, guest: "bob")], in: &events)
            try await expect("changes", [Change(number: 3, kind: .paid, seat: 8, guest: "bob")], in: &events)
            try await expect("changes", [Change(number: 4, kind: .expired, seat: 7, guest: "ada")], in: &events)
        }
    }

    @Test("A reader that reconnects gets the changes that it has missed, and no event for a command without any")
    func resuming() async throws {
        var last: String?
        try await withReader { events in
            try await expect("plan", SeatingPlan(lastChange: 0, reserved: [:], paid: [:]), in: &events)
            _ = try await put("/seats/7/reservation/ada")
            last = try await expect("changes", [Change(number: 1, kind: .reserved, seat: 7, guest: "ada")], in: &events)
        }
        _ = try await put("/seats/7/reservation/ada")
        _ = try await put("/seats/8/reservation/bob")
        cluster.advance(by: .seconds(30))
        try await withReader(after: last) { events in
            try await expect("changes", [Change(number: 2, kind: .reserved, seat: 8, guest: "bob")], in: &events)
            let expired = [
                Change(number: 3, kind: .expired, seat: 7, guest: "ada"),
                Change(number: 4, kind: .expired, seat: 8, guest: "bob"),
            ]
            try await expect("changes", expired, in: &events)
        }
    }

    @Test("A reader with an unknown id gets the plan", arguments: ["7", String(repeating: "a", count: 32) + "-1"])
    func unknownID(id: String) async throws {
        _ = try await put("/seats/7/reservation/ada")
        try await withReader(after: id) { events in
            try await expect("plan", SeatingPlan(lastChange: 1, reserved: [7: "ada"], paid: [:]), in: &events)
        }
    }

    @Test("A reader that is too slow gets a new plan, and then the next change")
    func gap() async throws {
        // While the first plan is written, the node has more outputs than it keeps for a reader.
        @Sendable func delay() async throws {
            guard cluster.machine.lastChange == 0 else { return }
            let reserve = Hall.Command.reserve(seat: 7, guest: "ada", hold: .seconds(30))
            _ = try await cluster.propose(batch: Array(repeating: reserve, count: 17_000))
            _ = try await cluster.propose(.pay(seat: 7, guest: "ada"))
        }
        try await withReader(delay: delay) { events in
            try await expect("plan", SeatingPlan(lastChange: 0, reserved: [:], paid: [:]), in: &events)
            try await expect("plan", SeatingPlan(lastChange: 2, reserved: [:], paid: [7: "ada"]), in: &events)
            _ = try await put("/seats/8/reservation/bob")
            try await expect("changes", [Change(number: 3, kind: .reserved, seat: 8, guest: "bob")], in: &events)
        }
    }

    @Test("The reporter reports at once, and again after each minute")
    func reports() async throws {
        _ = try await put("/seats/7/reservation/ada")
        let reports = Mutex<[String]>([])
        let reporter = Reporter(
            hall: cluster, send: { report in reports.withLock { $0.append(report) } },
            pause: {
                if reports.withLock({ $0.count }) == 2 { throw CancellationError() }
                cluster.advance(by: .seconds(60))
            })
        await #expect(throws: CancellationError.self) { try await reporter.run(in: 3) }
        #expect(reports.withLock { $0 } == [1, 0].map { "report of term 3: 0 seats are paid, \($0) are reserved" })
    }

    @Test("The hall is the same on every node")
    func conformance() async throws {
        @Sendable func command(_ random: inout SeededRandom) -> Hall.Command {
            let seat = Int.random(in: 0...9, using: &random)
            let guest = Bool.random(using: &random) ? "ada" : "bob"
            let hold = Duration.milliseconds(Int.random(in: 1...30_000, using: &random))
            return Bool.random(using: &random)
                ? .reserve(seat: seat, guest: guest, hold: hold) : .pay(seat: seat, guest: guest)
        }
        let suite = StateMachineConformance(make: { Hall() }, command: command, state: { SeatingPlan($0) })
        try await suite.check().requireConformance()
    }

    // MARK: Requests without a server

    private struct Context: RequestContext {
        struct Source: RequestContextSource { let logger = Logger(label: "test") }
        var coreContext: CoreRequestContextStorage
        init(source: Source) { coreContext = CoreRequestContextStorage(source: source) }
    }

    private struct Writer: ResponseBodyWriter {
        let events: AsyncStream<String>.Continuation
        let delay: () async throws -> Void

        func write(_ buffer: ByteBuffer) async throws {
            try await delay()
            events.yield(String(decoding: buffer.readableBytesView, as: UTF8.self))
        }

        func finish(_ trailers: HTTPFields?) { events.finish() }
    }

    private func request(_ method: HTTPRequest.Method, _ path: String, header: (String, String?)) throws -> Request {
        var head = HTTPRequest(method: method, scheme: "http", authority: "localhost", path: path)
        let name = try #require(HTTPField.Name(header.0))
        head.headerFields[name] = header.1
        return Request(head: head, body: RequestBody(buffer: ByteBuffer()))
    }

    private func put(_ path: String, key: String? = nil, hold: Int = 30) async throws -> HTTPResponse.Status {
        let router = Router(context: Context.self)
        SeatsController(hall: cluster, hold: .seconds(hold)).addRoutes(to: router)
        let request = try request(.put, path, header: ("Idempotency-Key", key))
        return try await router.buildResponder().respond(to: request, context: Context(source: .init())).status
    }

    /// Passes the server-sent events of a new reader to `body`.
    /// - Parameter delay: Runs before each event is written.
    private func withReader(
        after lastEventID: String? = nil, delay: @escaping @Sendable () async throws -> Void = {},
        _ body: (inout AsyncStream<String>.Iterator) async throws -> Void
    ) async throws {
        let (stream, continuation) = AsyncStream<String>.makeStream()
        let request = try request(.get, "/changes", header: ("Last-Event-ID", lastEventID))
        let sending = Task {
            var writer: any ResponseBodyWriter = Writer(events: continuation, delay: delay)
            try await SeatsController(hall: cluster).sendChanges(for: request, to: &writer)
        }
        defer { sending.cancel() }
        var events = stream.makeAsyncIterator()
        try await body(&events)
    }

    /// Checks the next event, and returns its id.
    @discardableResult
    private func expect<Value: Decodable & Equatable>(
        _ name: String, _ value: Value, in events: inout AsyncStream<String>.Iterator
    ) async throws -> String {
        let event = await events.next() ?? ""
        let fields = try #require(event.wholeMatch(of: /event: (.+)\ndata: (.+)\nid: (.+)\n\n/), "\(event)")
        #expect(fields.1 == name)
        #expect(try JSONDecoder().decode(Value.self, from: Data(fields.2.utf8)) == value)
        return String(fields.3)
    }
}
