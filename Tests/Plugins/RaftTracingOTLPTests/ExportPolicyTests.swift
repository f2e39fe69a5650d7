import FoundationEssentials
import NIOCore
import NIOHTTP1
import RaftTracing
import Testing

@testable import RaftTracingOTLP

@Suite("The queue, the backoff, the warnings and the meaning of responses")
struct ExportPolicyTests {
    private func outcome(_ status: Int, _ body: [UInt8] = [], headers: HTTPHeaders = [:]) -> ExportOutcome {
        let head = HTTPResponseHead(version: .http1_1, status: .init(statusCode: status), headers: headers)
        return CollectorResponse(head: head, body: body)
            .outcome(spans: 5, secrets: ["Authorization": "Bearer s3cr3t"], now: Date(timeIntervalSince1970: 0))
    }

    @Test("Only the statuses 429, 502, 503 and 504 are retried")
    func statuses() {
        let retried = (200..<600).filter { if case .retryable = outcome($0) { true } else { false } }
        #expect(retried == [429, 502, 503, 504])
        #expect(outcome(500, Array("<html>".utf8)) == .rejected(spans: 5, reason: "HTTP status 500"))
        #expect(outcome(307) == .rejected(spans: 5, reason: "HTTP status 307"))
    }

    @Test("A success needs no body", arguments: [[], [0x0A, 0], Array("{}".utf8), Array("OK".utf8)] as [[UInt8]])
    func success(body: [UInt8]) { #expect(outcome(200, body) == .accepted) }

    @Test(
        "A partial success loses the spans that it counts, but never more than were sent",
        arguments: [(2, 2), (0, 0), (-1, 0), (Int64.max, 5)] as [(Int64, Int)])
    func partialSuccess(count: Int64, lost: Int) {
        #expect(
            outcome(200, partialSuccessBody(rejected: count, message: "too old"))
                == .rejected(spans: lost, reason: "the collector rejected \(lost) of 5 spans: too old"))
    }

    @Test(
        "Retry-After has seconds or a date",
        arguments: [
            ("120", 120), ("Thu, 01 Jan 1970 00:01:30 GMT", 90), ("soon", nil), ("-1", nil),
            ("Fri, 31 Dec 9999 23:59:59 GMT", Int64(UInt32.max)),
        ] as [(String, Int64?)])
    func retryAfter(text: String, seconds: Int64?) {
        #expect(
            outcome(429, headers: ["Retry-After": text])
                == .retryable(reason: "HTTP status 429", after: seconds.map { .seconds($0) }))
    }

    @Test("A message of the collector loses the secrets that it quotes")
    func redaction() {
        #expect(
            outcome(401, statusBody("token s3cr3t has expired"))
                == .rejected(spans: 5, reason: "HTTP status 401: token *** has expired"))
    }

    @Test("The backoff doubles up to its bound, has jitter, and starts again after a success")
    func backoff() {
        var backoff = Backoff(.seconds(2) ... .seconds(8))
        for seconds: Int64 in [2, 4, 8, 8] {
            let delay = backoff.next()
            #expect((TimeAmount.seconds(seconds / 2) ... .seconds(seconds)).contains(delay))
        }
        #expect(Set((0..<10).map { _ in backoff.next() }).count > 1)
        backoff.reset()
        let delay = backoff.next()
        #expect(delay <= .seconds(2))
    }

    @Test("The sender is woken for the first span and the first full batch, and a full queue drops new spans")
    func queueCount() throws {
        var queue = SpanQueue(capacity: .init(spans: 4, bytes: 1 << 20), batch: .init(spans: 3, bytes: 1 << 20))
        let wakes = try (1...6).map { queue.add(try makeSpan("\($0)"), at: .distantPast) }
        #expect(wakes == [true, false, true, false, false, false])
        #expect(queue.dropped == 2)
        #expect(queue.firstBatch().map(\.name) == ["1", "2", "3"])
        queue.removeFirst(3, lost: 1)
        #expect(queue.firstBatch().map(\.name) == ["4"])
        #expect(queue.dropped == 3)
    }

    @Test("The queue and its batches are bounded in bytes, and a span that no batch can hold is dropped")
    func queueBytes() throws {
        var queue = SpanQueue(capacity: .init(spans: 100, bytes: 35_000), batch: .init(spans: 100, bytes: 25_000))
        func add(_ bytes: Int) throws {
            let field = TraceField("text", .string(String(repeating: "x", count: bytes)))
            _ = queue.add(try makeSpan("large", fields: [field]), at: .distantPast)
        }
        try add(30_000)
        #expect([queue.count, queue.dropped] == [0, 1])
        for _ in 0..<4 {
            try add(10_000)
        }
        #expect([queue.count, queue.dropped, queue.firstBatch().count] == [3, 2, 2])
        queue.removeFirst(2, lost: 0)
        try add(20_000)
        #expect(queue.count == 2)
    }

    @Test("Each warning appears once a minute, and the reports of drops add up")
    func warnings() throws {
        let sink = MemorySink()
        var reporter = ExportReporter(
            tracer: RaftTracer(sink: sink, level: .info), endpoint: try makeOptions().endpoint)
        for second in 1...100 {
            let now = NIODeadline.distantPast + .seconds(Int64(second))
            reporter.reportFailure("refused", at: now)
            reporter.reportDrops(total: second, at: now)
        }
        reporter.reportDropsNow(total: 100)
        #expect(sink.events(of: .exportFailed).count == 2)
        #expect(sink.events(of: .spansDropped).map(\.fields.last) == [.count(1), .count(60), .count(39)])
    }
}
