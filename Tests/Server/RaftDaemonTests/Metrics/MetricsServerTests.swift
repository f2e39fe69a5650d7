import NIOPosix
import RaftCore
import RaftTracing
import Testing

@testable import RaftDaemon
@testable import RaftService

@Suite("Serving probes, metrics and the page over HTTP", .timeLimit(.minutes(1)), .serialized)
struct MetricsServerTests {
    private static let get = "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n"

    private static func request(ofBytes count: Int) -> String {
        let start = "GET /metrics HTTP/1.1\r\nA: "
        return start + String(repeating: "x", count: count - start.utf8.count - 4) + "\r\n\r\n"
    }

    /// Runs `body` with a server whose metrics do not change.
    private func withServer(
        _ limits: MetricsLimits = MetricsLimits(), at text: String? = nil, isStarting: Bool = false,
        ask: (@Sendable (@escaping @Sendable (MetricReport) -> Void) -> Void)? = nil,
        _ body: (RaftAddress) async throws -> Void
    ) async throws {
        try await withTemporaryDirectory { directory in
            let server = MetricsServer(
                eventLoop: MultiThreadedEventLoopGroup.singleton.next(), limits: limits, tracer: .silent)
            var report = MetricReport()
            report.add(.term, 7)
            let source = MetricsSource(
                liveness: { RaftProbe(isPassing: true, reason: "runs") },
                readiness: { RaftProbe(isPassing: false, reason: $0 ? "no vote" : "lags") },
                metrics: ask ?? { [report] in $0(report) },
                cluster: { "{}" }, rejection: { _ in nil })
            if !isStarting { server.serve(source) }
            let address = try RaftAddress(text ?? "unix:\(directory)/m.sock")
            let bound = try await server.start(listening: [address])
            try await body(bound[0])
            await server.shutdown()
            #expect(throws: TransportError.self) { try PlainSocket(bound[0]) }
        }
    }

    @Test("GET /metrics is answered, over TCP and a Unix domain socket", arguments: [nil, "tcp:127.0.0.1:0"])
    func served(_ address: String?) async throws {
        try await withServer(at: address) { address in
            for finishing in [false, true] {
                let answer = try #require(try PlainSocket.ask(Self.get, at: address, finishing: finishing))
                #expect(answer.head.hasPrefix("HTTP/1.1 200 OK\r\n"))
                #expect(answer.head.contains("\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n"))
                #expect(answer.head.contains("\r\nContent-Length: \(answer.body.utf8.count)\r\n"))
                #expect(answer.body.hasSuffix("\nraft_term 7\n"))
            }
            let head = try #require(try PlainSocket.ask("HEAD /metrics HTTP/1.1\r\n\r\n", at: address))
            #expect(head.head.hasPrefix("HTTP/1.1 200 OK\r\n") && head.body.isEmpty)
        }
    }

    @Test(
        "Each valid form of a request is answered",
        arguments: [
            "GET http://a:1/metrics HTTP/1.1\r\nHost: a:1\r\n\r\n", "\r\n" + get, "GET /metrics?a=b HTTP/1.0\r\n\r\n",
            "GET /metrics HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n", get + "and more",
            "GET /metrics HTTP/1.1\r\nContent-Length: 9000\r\n\r\n" + String(repeating: "x", count: 9000),
            request(ofBytes: 8192),
        ])
    func valid(_ request: String) async throws {
        try await withServer { address in
            let answer = try #require(try PlainSocket.ask(request, at: address))
            #expect(answer.head.hasPrefix("HTTP/1.1 200 ") && answer.body.hasSuffix("\nraft_term 7\n"), "\(answer)")
        }
    }

    @Test(
        "Any other request is refused, with the correct one",
        arguments: [
            ("GET /health HTTP/1.1\r\n\r\n", 404), ("POST /other HTTP/1.1\r\n\r\n", 404),
            ("POST /metrics HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello", 405),
            ("DELETE /metrics HTTP/1.0\r\n\r\n", 405), ("OPTIONS /metrics HTTP/1.0\r\n\r\n", 405),
            ("hello\r\n\r\n", 400), ("GET /metrics HTTP/3.0\r\n\r\n", 505),
            ("GET http://metrics/a HTTP/1.1\r\n\r\n", 404), ("GET /metrics HTTP/1.1\r\nno field\r\n\r\n", 400),
            (request(ofBytes: 8193), 431),
            ("GET /metrics HTTP/1.1\r\nA:" + String(repeating: " ", count: 100_000), 431),
        ])
    func refused(_ request: String, _ code: Int) async throws {
        try await withServer { address in
            let answer = try #require(try PlainSocket.ask(request, at: address))
            #expect(answer.head.hasPrefix("HTTP/1.1 \(code) "), "\(answer.head)")
            #expect(answer.head.contains("\r\nAllow: GET, HEAD") == (code == 405))
        }
    }

    @Test("A client that sends no request in time gets an error, and one that disconnects is forgotten")
    func late() async throws {
        var limits = MetricsLimits()
        limits.requestTimeout = .milliseconds(50)
        try await withServer(limits) { address in
            let answer = try #require(try PlainSocket.ask("GET /met", at: address))
            #expect(answer.head.hasPrefix("HTTP/1.1 408 "))
        }
        try await withServer { address in
            let quick = try PlainSocket(address)
            quick.send("GET /met")
            quick.finish()
            #expect(quick.readAll() == "")
        }
    }

    @Test("A connection ends after a limited time if the node does not answer")
    func silent() async throws {
        var limits = MetricsLimits()
        limits.answerTimeout = .milliseconds(50)
        try await withServer(limits, ask: { _ in }) { address in
            let connection = try PlainSocket(address)
            connection.send(Self.get)
            #expect(connection.readAll() == "")
        }
    }

    /// Returns the status and the body of the answer for a path.
    private func fetch(_ path: String, at address: RaftAddress) throws -> String {
        let answer = try #require(try PlainSocket.ask("GET \(path) HTTP/1.1\r\n\r\n", at: address))
        return answer.head.dropFirst(9).prefix(4) + answer.body
    }

    @Test(
        "A probe answers HAProxy's default check as it answers GET",
        arguments: [("/livez", "200 runs\n"), ("/readyz", "503 lags\n"), ("/readyz?voter", "503 no vote\n")])
    func defaultCheckOfHAProxy(path: String, expected: String) async throws {
        try await withServer { address in
            let answer = try #require(try PlainSocket.ask("OPTIONS \(path) HTTP/1.0\r\n\r\n", at: address))
            #expect(String(answer.head.dropFirst(9).prefix(4)) + answer.body == expected)
        }
    }

    @Test("Probes have their reason in the body, and a node that is starting is live but not ready")
    func probes() async throws {
        let paths = ["/livez", "/readyz", "/readyz?voter", "/cluster.json"]
        try await withServer { address in
            let answers = try paths.map { try fetch($0, at: address) }
            #expect(answers == ["200 runs\n", "503 lags\n", "503 no vote\n", "200 {}"])
            #expect(try fetch("/readyz?voter=1", at: address).hasPrefix("400 unknown query"))
        }
        try await withServer(isStarting: true) { address in
            let answers = try (paths + ["/metrics"]).map { try fetch($0, at: address) }
            #expect(
                answers == [200, 503, 503, 503, 503].map { "\($0) the node is starting, and reads its data\n" })
        }
    }

    @Test("The page and its data are served only under the node's names, and the rest under any (N3)")
    func hosts() async throws {
        let yaml = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']"
        #expect(throws: SettingsError.self) { try load(yaml, settings: ["metrics.hosts=proxy.example:80"]) }
        var configuration = try load(yaml, settings: ["metrics.hosts=Proxy.example,*.pods.example"])
        configuration.advertise = ["tcp:one.example:7101"]
        var limits = MetricsLimits()
        limits.hosts = PageHosts(configuration)
        limits.maximumRequests = 100
        let own = ["10.0.0.1", "[::1]:80", "LOCALHOST:1", "one.example.:9464", "proxy.example", "a.pods.example"]
        let foreign = ["other.example", "127.0.0.1.other.example", "localhost.example", "a.b.pods.example", "[a]"]
        try await withServer(limits) { address in
            for host in own + foreign {
                let statuses = try ["/", "/cluster.json", "/metrics", "/livez"].map { path in
                    let answer = try PlainSocket.ask("HEAD \(path) HTTP/1.1\r\nHost: \(host)\r\n\r\n", at: address)
                    return Int(answer?.head.dropFirst(9).prefix(3) ?? "") ?? 0
                }
                #expect(statuses == (own.contains(host) ? [200, 200, 200, 200] : [403, 403, 200, 200]), "\(host)")
            }
        }
    }

    @Test("The page may run only its own script and style, by a nonce that is new each time")
    func page() async throws {
        try await withServer { address in
            var nonces: Set<Substring> = []
            for _ in 1...2 {
                let page = try #require(try PlainSocket.ask("GET / HTTP/1.1\r\n\r\n", at: address))
                let policy =
                    /Content-Security-Policy: default-src 'none'; script-src 'nonce-(\w+)'; style-src 'nonce-\1';/
                let nonce = try #require(page.head.firstMatch(of: policy)).1
                #expect(
                    page.body.contains("<script nonce=\"\(nonce)\">")
                        && page.body.contains("<style nonce=\"\(nonce)\">"))
                nonces.insert(nonce)
            }
            #expect(nonces.count == 2)
        }
    }

    @Test("Requests above the limit get a 503, but neither they nor idle connections keep a probe out")
    func full() async throws {
        var limits = MetricsLimits()
        limits.maximumRequests = 1
        limits.requestTimeout = .seconds(3600)
        let asked = AsyncStream.makeStream(of: (@Sendable (MetricReport) -> Void).self)
        try await withServer(limits, ask: { asked.continuation.yield($0) }) { address in
            let served = try PlainSocket(address)
            served.send(Self.get)
            let answer = await asked.stream.first { _ in true }
            let idle = try (0..<2 * limits.maximumConnections).map { _ in try PlainSocket(address) }
            let answers = try ["/livez", "/metrics"].map { try fetch($0, at: address) }
            #expect(answers == ["200 runs\n", "503 too many requests: retry later\n"])
            #expect(idle[0].readAll() == "", "the oldest idle connection was evicted")
            answer?(MetricReport())
            #expect(served.readAll()?.hasPrefix("HTTP/1.1 200 ") == true)
        }
    }

    @Test("TCP beyond loopback is refused unless it is allowed (N3)")
    func beyondLoopback() async throws {
        for isAllowed in [false, true] {
            var limits = MetricsLimits()
            limits.allowInsecureTCP = isAllowed
            let server = MetricsServer(
                eventLoop: MultiThreadedEventLoopGroup.singleton.next(), limits: limits, tracer: .silent)
            let address = try RaftAddress("tcp:0.0.0.0:0")
            if isAllowed {
                try await server.start(listening: [address])
            } else {
                await #expect(throws: TransportError.self) { try await server.start(listening: [address]) }
            }
            await server.shutdown()
        }
    }
}
