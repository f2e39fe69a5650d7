import FoundationEssentials
import NIOCore
import NIOHTTP1
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTracingOTLP

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

#if TLS
import NIOSSL
#endif

@Suite("The exporter otlp, against a scripted collector", .timeLimit(.minutes(2)))
struct OTLPExporterTests {
    private let sink = MemorySink()
    private var failures: [String] { sink.events(of: .exportFailed).map(\.message) }

    /// Returns an exporter with batches of two spans. It retries at once, and has no other timer that a test outlasts.
    private func makeExporter(
        for collector: ScriptedCollector, origin: String = "http://127.0.0.1", environment: [String: String] = [:],
        adjust: (inout ExportOptions) -> Void = { _ in }
    ) throws -> OTLPExporter {
        var options = try makeOptions("endpoint: '\(origin):\(collector.port)'", environment: environment)
        options.batchSpans = 2
        options.batchDelay = .hours(1)
        options.flushTimeout = .hours(1)
        options.timeout = nil
        options.backoff = .milliseconds(1) ... .milliseconds(4)
        adjust(&options)
        return try OTLPExporter(options, tracer: RaftTracer(sink: sink, level: .info))
    }

    @Test("Full batches are sent at once and the rest at a flush, all over one connection")
    func batches() async throws {
        let collector = try await ScriptedCollector()
        let exporter = try makeExporter(for: collector, environment: ["OTEL_EXPORTER_OTLP_HEADERS": "api-key=a%20b"])
        try exporter.export("a", "b", "c", "d", "e")
        #expect(await eventually { collector.batches == [["a", "b"], ["c", "d"]] })
        exporter.flush()
        exporter.flush()
        #expect(collector.batches == [["a", "b"], ["c", "d"], ["e"]])
        #expect(Set(collector.requests.map(\.peer)).count == 1)
        #expect(exporter.droppedSpans == 0)
        #expect(sink.events.isEmpty)

        let request = try #require(collector.requests.first)
        #expect("\(request.head.method) \(request.head.uri)" == "POST /v1/traces")
        #expect(request.head.headers["host"] == ["127.0.0.1:\(collector.port)"])
        #expect(request.head.headers["content-type"] == ["application/x-protobuf"])
        #expect(request.head.headers["api-key"] == ["a b"])
        let resource = ProtobufMessage(request.body[...])?.messages(1).first?.messages(1).first
        #expect(resource?.messages(1).first?.string(1) == "service.instance.id")
    }

    @Test("A child process would not inherit the connection")
    func closeOnExec() async throws {
        let collector = try await ScriptedCollector()
        let exporter = try makeExporter(for: collector)
        try exporter.export("a", "b")
        #expect(await eventually { collector.batches == [["a", "b"]] })
        #expect(OpenSocket.all.filter { $0.peerPort == collector.port }.map(\.closesOnExec) == [true])
        withExtendedLifetime(exporter) {}
    }

    @Test("A batch that does not fill is sent after its delay")
    func delay() async throws {
        let collector = try await ScriptedCollector()
        let exporter = try makeExporter(for: collector) { $0.batchDelay = .milliseconds(5) }
        try exporter.export("a")
        #expect(await eventually { collector.batches == [["a"]] })
        #expect(exporter.droppedSpans == 0)
    }

    @Test(
        "A transient failure is reported, and the batch is retried",
        arguments: [
            (.status(503), "HTTP status 503"), (.disconnect, "closed the connection"), (.garbage, "is not HTTP/1.1"),
        ] as [(ScriptedCollector.Reply, String)])
    func retries(reply: ScriptedCollector.Reply, reason: String) async throws {
        let collector = try await ScriptedCollector([reply, reply])
        let exporter = try makeExporter(for: collector)
        try exporter.export("a", "b")
        #expect(await eventually { collector.requests.count == 3 })
        exporter.flush()
        #expect(collector.batches == [["a", "b"], ["a", "b"], ["a", "b"]])
        #expect(exporter.droppedSpans == 0)
        #expect(failures.map { $0.contains(reason) } == [true], "\(failures)")
    }

    @Test("A request without a response times out, and is retried on a new connection")
    func timeout() async throws {
        let collector = try await ScriptedCollector(Array(repeating: .hang, count: 1000))
        let exporter = try makeExporter(for: collector) { $0.timeout = .milliseconds(100) }
        try exporter.export("a", "b")
        #expect(await eventually { collector.requests.count >= 2 })
        #expect(collector.requests.first?.peer != collector.requests.last?.peer)
        #expect(exporter.droppedSpans == 0)
    }

    @Test(
        "Rejected spans are counted and not retried, and later ones are sent",
        arguments: [
            (.status(400), 2), (.status(200, body: partialSuccessBody(rejected: 1)), 1),
            (.status(500, body: [UInt8](repeating: 0x78, count: 1 << 20)), 2),
        ] as [(ScriptedCollector.Reply, Int)])
    func rejection(reply: ScriptedCollector.Reply, dropped: Int) async throws {
        let collector = try await ScriptedCollector([reply])
        let exporter = try makeExporter(for: collector)
        try exporter.export("a", "b", "c")
        exporter.flush()
        #expect(collector.batches == [["a", "b"], ["c"]])
        #expect(exporter.droppedSpans == dropped)
        #expect(sink.events(of: .spansDropped).map(\.fields.last) == [.count(dropped)])
    }

    @Test("Neither the backoff nor a flush retries before Retry-After")
    func throttling() async throws {
        let collector = try await ScriptedCollector([.status(429, headers: ["Retry-After": "3600"])])
        let exporter = try makeExporter(for: collector) { $0.flushTimeout = .milliseconds(200) }
        try exporter.export("a", "b")
        #expect(await eventually { !failures.isEmpty })
        exporter.flush()
        #expect(await eventually { exporter.droppedSpans == 2 })
        #expect(collector.requests.count == 1)
    }

    @Test("A flush makes one more attempt during a backoff, and no second one", arguments: [200, 503])
    func lastAttempt(status: Int) async throws {
        let collector = try await ScriptedCollector([.status(503), .status(status)])
        let exporter = try makeExporter(for: collector) { $0.backoff = .hours(1) ... .hours(1) }
        try exporter.export("a", "b")
        #expect(await eventually { !failures.isEmpty })
        exporter.flush()
        #expect(collector.requests.count == 2)
        #expect(exporter.droppedSpans == (status == 200 ? 0 : 2))
    }

    @Test("After a failed flush, the next one does not wait, until the collector has answered again")
    func repeatedFlush() async throws {
        let collector = try await ScriptedCollector([.disconnect])
        let exporter = try makeExporter(for: collector)
        for name in ["a", "b"] {
            try exporter.export(name)
            exporter.flush()
        }
        #expect(collector.batches == [["a"]])
        #expect(exporter.droppedSpans == 2)
        // The second request shows that the response to the first was handled.
        try exporter.export("c", "d", "e", "f", "g")
        #expect(await eventually { collector.requests.count == 3 })
        exporter.flush()
        #expect(collector.batches == [["a"], ["c", "d"], ["e", "f"], ["g"]])
    }

    @Test("A hung collector fills only the queue, and a flush gives up on it")
    func hung() async throws {
        let collector = try await ScriptedCollector([.hang])
        let exporter = try makeExporter(for: collector) { options in
            options.queueSpans = 10
            options.flushTimeout = .milliseconds(10)
        }
        for _ in 0..<100 {
            try exporter.export("a")
        }
        #expect(await eventually { collector.requests.count == 1 })
        #expect(exporter.droppedSpans == 90)
        exporter.flush()
        #expect(await eventually { exporter.droppedSpans == 100 })
    }

    @Test("Spans that a collector never accepts expire")
    func expiry() async throws {
        let collector = try await ScriptedCollector(Array(repeating: .status(503), count: 10_000))
        let exporter = try makeExporter(for: collector) { options in
            options.maximumAge = .milliseconds(20)
            options.batchDelay = .zero
        }
        try exporter.export("a", "b")
        #expect(await eventually { exporter.droppedSpans == 2 })
    }

    @Test("A replaced file of headers applies to the next request, and its token stays out of the log")
    func rotation() async throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/headers"
        try Data("Authorization: Bearer first\n".utf8).write(to: URL(filePath: path))
        let collector = try await ScriptedCollector([.status(401, body: statusBody("first has expired"))])
        let exporter = try makeExporter(for: collector) {
            $0.headers = .file(GivenOption(text: path, setting: "headersFile"))
        }
        try exporter.export("a")
        exporter.flush()
        try Data("Authorization: Bearer second\n".utf8).write(to: URL(filePath: path))
        try exporter.export("b")
        exporter.flush()
        #expect(collector.requests.flatMap { $0.head.headers["authorization"] } == ["Bearer first", "Bearer second"])
        #expect(failures.map { $0.hasSuffix("HTTP status 401: *** has expired") } == [true])
        withExtendedLifetime(directory) {}
    }

    #if TLS
    @Test(
        "Spans are sent over TLS only if both ends accept each other's certificate",
        arguments: [
            ("localhost", "localhost", true, true, 1), ("127.0.0.1", "127.0.0.1", true, true, 1),
            ("other.example", "localhost", true, true, 0), ("localhost", "localhost", false, true, 0),
            ("localhost", "localhost", true, false, 0),
        ])
    func tls(certified: String, host: String, trustsAuthority: Bool, hasCertificate: Bool, requests: Int) async throws {
        let directory = try TemporaryDirectory()
        let files = try TestCertificates(in: directory.path, hosts: certified)
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: try NIOSSLCertificate.fromPEMFile(files.path("member-1.pem")).map { .certificate($0) },
            privateKey: .privateKey(try NIOSSLPrivateKey(file: files.path("member-1.key"), format: .pem)))
        configuration.trustRoots = .file(files.path("authorities.pem"))
        configuration.certificateVerification = .noHostnameVerification
        let context = try NIOSSLContext(configuration: configuration)
        let collector = try await ScriptedCollector {
            try $0.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: context))
        }
        let exporter = try makeExporter(
            for: collector, origin: "https://\(host)",
            environment: [
                "OTEL_EXPORTER_OTLP_CERTIFICATE": trustsAuthority ? files.path("authorities.pem") : "",
                "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": hasCertificate ? files.path("client-write.pem") : "",
                "OTEL_EXPORTER_OTLP_CLIENT_KEY": hasCertificate ? files.path("client-write.key") : "",
            ])
        try exporter.export("a")
        exporter.flush()
        #expect(collector.requests.count == requests, "\(failures)")
        #expect(exporter.droppedSpans == 1 - requests)
        withExtendedLifetime(directory) {}
    }

    @Test("A host without certificate authorities says what an https endpoint lacks")
    func withoutAuthorities() throws {
        let directory = try TemporaryDirectory()
        let empty = try directory.write("", to: "authorities")
        let options = try makeOptions("endpoint: 'https://a'")
        let thrown = #expect(throws: OptionProblem.self) {
            _ = try options.tls.makeHandler(for: options.endpoint, system: .file(empty))
        }
        #expect(thrown?.message.contains("install the package ca-certificates") == true)
        withExtendedLifetime(directory) {}
    }

    @Test("A node does not start with files for TLS that it cannot use")
    func wrongFiles() throws {
        let directory = try TemporaryDirectory()
        let files = try TestCertificates(in: directory.path)
        let certificate = "certificate: \(files.path("client-write.pem"))"
        let cases = [
            ("authorities: /none", "authorities: names /none, which is not a readable PEM file"),
            (certificate, "certificate: is set without its key"), ("key: /k", "key: is set without its certificate"),
            ("\(certificate), key: /none", "key: names /none, which is not a readable PEM file"),
            ("\(certificate), key: \(files.path("client-read.key"))", "key: is not the key of the client certificate"),
        ]
        for (section, message) in cases {
            let line = try problem("endpoint: 'https://a', \(section)")
            #expect(line.contains("tracing.otlp.\(message)"), "\(line)")
        }
        withExtendedLifetime(directory) {}
    }

    @Test(
        "A variable for TLS that is not the path of a file is rejected, and not quoted",
        arguments: ["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"])
    func wrongFileVariables(option: String) throws {
        let directory = try TemporaryDirectory()
        let files = try TestCertificates(in: directory.path)
        let variable = "OTEL_EXPORTER_OTLP_" + option
        var environment = [
            "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE": files.path("client-write.pem"),
            "OTEL_EXPORTER_OTLP_CLIENT_KEY": files.path("client-write.key"),
        ]
        let pipe = directory.path + "/pipe"
        try #require(mkfifo(pipe, 0o600) == 0)
        for value in ["-----BEGIN PRIVATE KEY-----\ns3cr3t", pipe] {
            environment[variable] = value
            let options = try makeOptions("endpoint: 'https://a'", environment: environment)
            let thrown = #expect(throws: OptionProblem.self) { _ = try options.tls.makeHandler(for: options.endpoint) }
            #expect(thrown?.variable == variable)
            #expect(thrown?.message.contains("s3cr3t") == false)
        }
        withExtendedLifetime(directory) {}
    }
    #endif
}

extension OTLPExporter {
    fileprivate func export(_ names: String...) throws {
        for name in names {
            export(try makeSpan(name))
        }
    }
}
