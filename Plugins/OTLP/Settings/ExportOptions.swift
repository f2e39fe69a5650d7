import NIOCore
import NIOHTTP1
import RaftDaemon
import RaftMembership
import RaftTracing

/// The options of the exporter, from its settings and OpenTelemetry's environment variables.
struct ExportOptions: Sendable {
    var endpoint: Endpoint
    var headers = RequestHeaders.fixed([:])
    var tls = ClientTLS()
    /// The attributes that describe this node, sorted by key.
    var resource: [TraceField] = []
    /// The sampler of the variables; nil leaves the sampling to `tracing.sampleOneIn`.
    var sampler: Sampler?
    /// The time limit of one request, including its connection; nil for none.
    var timeout: TimeAmount? = .seconds(10)
    /// The longest time for which a span waits for its batch to fill.
    var batchDelay = TimeAmount.seconds(1)
    var batchSpans = 512
    var queueSpans = 8192
    /// The longest time that a flush takes.
    var flushTimeout = TimeAmount.seconds(1)
    /// The age at which a span that still waits is dropped; longer than `batchDelay`. It also limits `Retry-After`.
    var maximumAge = TimeAmount.minutes(5)
    /// The first and the longest delay between retries, before jitter.
    var backoff = TimeAmount.seconds(1) ... .seconds(30)

    private static let spanCounts = 1...1 << 20

    /// The settings. Those with a variable have no default here, so that `check` does not print a value that the
    /// variable overrides.
    static let keys = [
        SettingKey(
            "endpoint", .text,
            summary: "The collector's base URL, to which v1/traces is appended; if not set, http://localhost:4318"),
        SettingKey("headersFile", .path, summary: "A file of request headers, with one NAME: VALUE on each line"),
        SettingKey(
            "authorities", .path,
            summary: "The authorities of an https endpoint, as a PEM file; if not set, those of the system"),
        SettingKey("certificate", .path, summary: "The client certificate for mutual TLS, as a PEM file"),
        SettingKey("key", .path, summary: "The private key of the client certificate, as a PEM file"),
        SettingKey("serviceName", .text, summary: "The attribute service.name; if not set, the name of the daemon"),
        SettingKey(
            "resourceAttributes",
            .list("a list of NAME=VALUE, such as deployment.environment.name=staging") {
                attribute($0) == nil ? "does not have the form NAME=VALUE" : nil
            }, summary: "Further attributes that describe this node"),
        SettingKey(
            "timeout", .duration(in: .milliseconds(1) ... .seconds(3600)),
            summary: "The time limit of one request; if not set, 10s"),
        SettingKey(
            "batchDelay", .duration(in: .zero ... .seconds(60)),
            summary: "How long a span waits for its batch to fill; if not set, 1s"),
        SettingKey(
            "batchSpans", .integer(in: spanCounts), summary: "The maximum number of spans in a request; if not set, 512"
        ),
        SettingKey(
            "queueSpans", .integer(in: spanCounts),
            summary: "The maximum number of spans that wait, beyond which new ones are dropped; if not set, 8192"),
        SettingKey(
            "flushTimeout", .duration(in: .zero ... .seconds(10)), default: "1s",
            summary: "How long a stopping node waits for the collector to accept the last spans"),
    ]
}

extension ExportOptions {
    /// Reads and checks the options. It opens no file.
    /// - Throws: `OptionProblem`.
    init(_ context: ModuleContext, environment: [String: String]) throws {
        let sources = OptionSources(context: context, environment: environment)
        if let given = sources.variable(Self.variables("PROTOCOL"), for: "protocol"),
            given.text.lowercased() != "http/protobuf"
        {
            throw given.problem(
                "is “\(given.text)”, but only http/protobuf is supported, on the collector's port for HTTP")
        }
        self.init(endpoint: try Self.endpoint(sources))
        tls = try Self.tls(sources, for: endpoint)
        resource = try Self.resource(sources)
        sampler = try Sampler.read(sources)
        if let file = sources.text("headersFile", or: []) {
            headers = .file(file)
        } else if let list = sources.variable(Self.variables("HEADERS"), for: "headersFile") {
            headers = try RequestHeaders(list: list)
        }

        // The variables have durations in milliseconds.
        if let value = try? context.duration("timeout") {
            timeout = TimeAmount(value)
        } else if let value = try sources.integer(Self.variables("TIMEOUT"), for: "timeout", in: 0...Int(Int32.max)) {
            timeout = value == 0 ? nil : .milliseconds(Int64(value))
        }
        if let value = try? context.duration("batchDelay") {
            batchDelay = TimeAmount(value)
        } else if let value = try sources.integer(["OTEL_BSP_SCHEDULE_DELAY"], for: "batchDelay", in: 0...60_000) {
            batchDelay = .milliseconds(Int64(value))
        }
        func spanCount(_ setting: String, or variable: String) throws -> Int? {
            if let value = try? context.integer(setting) { return value }
            return try sources.integer([variable], for: setting, in: Self.spanCounts)
        }
        queueSpans = try spanCount("queueSpans", or: "OTEL_BSP_MAX_QUEUE_SIZE") ?? queueSpans
        batchSpans = min(queueSpans, try spanCount("batchSpans", or: "OTEL_BSP_MAX_EXPORT_BATCH_SIZE") ?? batchSpans)
        flushTimeout = TimeAmount(try context.duration("flushTimeout"))
    }

    /// Returns the variables of an option of the exporter: that for traces, and that for all signals.
    private static func variables(_ option: String) -> [String] {
        ["OTEL_EXPORTER_OTLP_TRACES_\(option)", "OTEL_EXPORTER_OTLP_\(option)"]
    }

    private static func endpoint(_ sources: OptionSources) throws(OptionProblem) -> Endpoint {
        let names = variables("ENDPOINT")
        let given =
            sources.text("endpoint", or: names) ?? GivenOption(text: "http://localhost:4318", setting: "endpoint")
        // Only the variable for traces has the whole URL.
        let endpoint = try Endpoint(given, isBase: given.variable != names[0])
        guard !endpoint.usesTLS || ClientTLS.isAvailable else {
            throw given.problem(
                "needs TLS, which this \(sources.context.daemon) lacks: build it with --traits default,TLS")
        }
        return endpoint
    }

    private static func tls(_ sources: OptionSources, for endpoint: Endpoint) throws(OptionProblem) -> ClientTLS {
        let tls = ClientTLS(
            authorities: sources.text("authorities", or: variables("CERTIFICATE")),
            certificate: sources.text("certificate", or: variables("CLIENT_CERTIFICATE")),
            key: sources.text("key", or: variables("CLIENT_KEY")))
        guard endpoint.usesTLS else {
            // A variable may be meant for the endpoint of another signal, but a setting shows that TLS is expected.
            for case let file? in [tls.authorities, tls.certificate, tls.key] where file.variable == nil {
                guard endpoint.given.variable == nil else {
                    throw endpoint.given.problem(
                        "is in clear text, but tracing.otlp.\(file.setting) is set: use https://")
                }
                throw file.problem("is set, but \(endpoint) is in clear text: use an endpoint with https://")
            }
            return ClientTLS()
        }
        if let certificate = tls.certificate, tls.key == nil {
            throw certificate.problem("is set without its key: set tracing.otlp.key or OTEL_EXPORTER_OTLP_CLIENT_KEY")
        }
        if let key = tls.key, tls.certificate == nil {
            throw key.problem(
                "is set without its certificate: set tracing.otlp.certificate or OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE")
        }
        return tls
    }

    /// Merges the attributes of all sources. Each one overrides those before it.
    private static func resource(_ sources: OptionSources) throws(OptionProblem) -> [TraceField] {
        let context = sources.context
        var attributes = [
            "service.name": context.daemon, "service.namespace": context.cluster,
            "service.instance.id": "\(context.node)",
        ]
        for pair in try sources.variable(["OTEL_RESOURCE_ATTRIBUTES"], for: "resourceAttributes")?.pairs() ?? [] {
            attributes[pair.name] = pair.value
        }
        if let name = sources.variable(["OTEL_SERVICE_NAME"], for: "serviceName") {
            attributes["service.name"] = name.text
        }
        for pair in ((try? context.list("resourceAttributes")) ?? []).compactMap(attribute) {
            attributes[pair.name] = pair.value
        }
        if let name = try? context.text("serviceName") {
            attributes["service.name"] = name
        }
        return attributes.sorted { $0.key < $1.key }.map { TraceField($0.key, .string($0.value)) }
    }

    /// Splits `NAME=VALUE`; returns nil for any other text.
    private static func attribute(_ text: String) -> (name: String, value: String)? {
        guard let equals = text.firstIndex(of: "="), equals != text.startIndex else { return nil }
        return (String(text[..<equals]), String(text[equals...].dropFirst()))
    }
}
