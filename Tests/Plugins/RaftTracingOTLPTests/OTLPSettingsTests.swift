import FoundationEssentials
import NIOCore
import NIOHTTP1
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@testable import RaftTracingOTLP

@Suite("The settings and variables of the exporter otlp")
struct OTLPSettingsTests {
    private static let prefix = "OTEL_EXPORTER_OTLP_"

    @Test(
        "v1/traces is appended to a base URL, and the URL for traces is used as it is",
        arguments: [
            ("ENDPOINT", "", "http://localhost:4318/v1/traces"),
            ("ENDPOINT", "http://collector:4318", "http://collector:4318/v1/traces"),
            ("ENDPOINT", "http://collector:4318/mine/", "http://collector:4318/mine/v1/traces"),
            ("ENDPOINT", "HTTP://collector/a%20b", "http://collector/a%20b/v1/traces"),
            ("TRACES_ENDPOINT", "http://collector:4318", "http://collector:4318/"),
            ("TRACES_ENDPOINT", "http://[::1]:4318/spans/", "http://[::1]:4318/spans/"),
        ])
    func endpoints(variable: String, value: String, url: String) throws {
        #expect(try makeOptions(environment: [Self.prefix + variable: value]).endpoint.description == url)
    }

    @Test("A URL without a port has that of its scheme, and an IP address is no server name")
    func hosts() throws {
        func parse(_ url: String) throws -> Endpoint {
            try Endpoint(GivenOption(text: url, setting: "endpoint"), isBase: true)
        }
        #expect(try parse("http://collector").port == 80)
        #expect(try parse("https://collector").port == 443)
        #expect(try parse("https://collector").serverName == "collector")
        #expect(try parse("https://[::1]:1").host == "::1")
        #expect(try parse("https://[::1]:1").serverName == nil)
    }

    @Test("A setting overrides the variable for traces, and that one the variable for all signals")
    func priority() throws {
        let environment = [
            Self.prefix + "ENDPOINT": "http://all", Self.prefix + "TIMEOUT": "1000", Self.prefix + "HEADERS": "a=1",
            Self.prefix + "PROTOCOL": "grpc", Self.prefix + "TRACES_PROTOCOL": "HTTP/Protobuf",
            Self.prefix + "TRACES_ENDPOINT": "http://traces", Self.prefix + "TRACES_TIMEOUT": "2000",
            Self.prefix + "TRACES_HEADERS": "b=2",
        ]
        let fromVariables = try makeOptions(environment: environment)
        #expect(fromVariables.endpoint.description == "http://traces/")
        #expect(fromVariables.timeout == .seconds(2))
        #expect(try fromVariables.headers.load() == ["b": "2"])

        let fromSettings = try makeOptions("endpoint: 'http://set', timeout: 3s", environment: environment)
        #expect(fromSettings.endpoint.description == "http://set/v1/traces")
        #expect(fromSettings.timeout == .seconds(3))
    }

    @Test("A timeout of zero is no limit, and a batch is no larger than the queue")
    func numbers() throws {
        let options = try makeOptions(environment: [
            Self.prefix + "TIMEOUT": "0", "OTEL_BSP_SCHEDULE_DELAY": "250", "OTEL_BSP_MAX_QUEUE_SIZE": "100",
            "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": "200",
        ])
        #expect(options.timeout == nil)
        #expect(options.batchDelay == .milliseconds(250))
        #expect([options.queueSpans, options.batchSpans] == [100, 100])
    }

    @Test("The resource merges the node, the variables and the settings, in this order")
    func resource() throws {
        func attributes(_ section: String, _ environment: [String: String]) throws -> [String] {
            try makeOptions(section, environment: environment).resource.map { "\($0.key)=\($0.value)" }
        }
        let node = ["service.instance.id=7", "service.name=raftd", "service.namespace=demo"]
        #expect(try attributes("", [:]) == node)
        var environment = ["OTEL_RESOURCE_ATTRIBUTES": "a=x%2Cy, b=1,service.name=listed"]
        #expect(try attributes("", environment) == ["a=x,y", "b=1", node[0], "service.name=listed", node[2]])
        environment["OTEL_SERVICE_NAME"] = "named"
        #expect(try attributes("", environment).contains("service.name=named"))
        #expect(
            try attributes("serviceName: set, resourceAttributes: ['b=2']", environment)
                == ["a=x,y", "b=2", node[0], "service.name=set", node[2]])
    }

    @Test("Headers in a variable are percent-decoded, and keep their plus and equals signs")
    func headers() throws {
        let options = try makeOptions(environment: [
            Self.prefix + "HEADERS": " Authorization = Basic%20a+b== ,x=%c3%a4,"
        ])
        #expect(try options.headers.load() == ["Authorization": "Basic a+b==", "x": "ä"])
    }

    @Test(
        "A wrong variable is named in a warning, and a secret in it is not quoted",
        arguments: [
            ("PROTOCOL", "grpc", "is “grpc”, but only http/protobuf is supported"),
            ("TRACES_PROTOCOL", "http/json", "is “http/json”, but only http/protobuf is supported"),
            ("TIMEOUT", "10s", "is “10s”; accepted: a whole number"), ("TIMEOUT", "-1", "is “-1”"),
            ("ENDPOINT", "collector:4318", "is not a URL"), ("ENDPOINT", "http://a:65536", "is not a URL"),
            ("ENDPOINT", "http://a:99999999999999999999", "is not a URL"),
            ("ENDPOINT", "http://", "is not a URL"), ("ENDPOINT", "http://a/b c", "is not a URL"),
            ("ENDPOINT", "http://me:s3cr3t@a", "has a user"), ("ENDPOINT", "http://a/?key=s3cr3t", "has a user"),
            ("HEADERS", "s3cr3t", "has a mistake in entry 1"),
            ("HEADERS", "a=1,b=s3cr3t%2", "has a mistake in entry 2"),
            ("HEADERS", "a=s3cr3t%FF", "has a mistake in entry 1"),
            ("HEADERS", "Authorization: Basic s3cr3t==", "has a mistake in entry 1: the name"),
            ("HEADERS", "a=s3cr3t%0D%0Ab: c", "has a mistake in entry 1: remove the line break"),
            ("HEADERS", "Content-Length=1", "has a mistake in entry 1: remove Content-Length"),
        ])
    func wrongVariables(variable: String, value: String, message: String) throws {
        let hints = try load(environment: [Self.prefix + variable: value]).hints
        let line = try #require(hints.first { $0.isIgnored }).description
        #expect(line.contains("environment variable \(Self.prefix + variable) \(message)"), "\(line)")
        #expect(!line.contains("s3cr3t"))
    }

    @Test(
        "A sampler gives a ratio, and an unusable one or argument counts as not set",
        arguments: [
            ("", "0.5", nil, 0), ("Always_On", "junk", 1, 0), ("parentbased_always_on", "", 1, 0),
            ("parentbased_always_off", "", 0, 0), ("traceidratio", "0.75", 0.75, 0), ("traceidratio", "", 1, 0),
            ("parentbased_traceidratio", "1e-3", 0.001, 0), ("traceidratio", "nan", 1, 1), ("traceidratio", "2", 1, 1),
            ("xray", "", nil, 1),
        ] as [(String, String, Double?, Int)])
    func samplers(name: String, argument: String, ratio: Double?, warnings: Int) throws {
        let setup = try makeSetup(environment: ["OTEL_TRACES_SAMPLER": name, "OTEL_TRACES_SAMPLER_ARG": argument])
        let options = try #require(setup.options)
        #expect(options.sampler?.ratio == ratio)
        #expect(setup.warnings.count == warnings)
    }

    @Test("Unusable variables count as not set, and the others still apply")
    func ignoredVariables() throws {
        let setup = try makeSetup(environment: [
            Self.prefix + "PROTOCOL": "grpc", Self.prefix + "TRACES_TIMEOUT": "10s", Self.prefix + "TIMEOUT": "2000",
            "OTEL_RESOURCE_ATTRIBUTES": "a=b,c", "OTEL_BSP_MAX_QUEUE_SIZE": "0",
        ])
        #expect(setup.warnings.count == 4)
        #expect(setup.options?.timeout == .seconds(2))
        #expect(setup.options?.resource.count == 3)
        #expect(setup.options?.queueSpans == 8192)
    }

    @Test(
        "An unusable variable for the destination turns the exporter off, and no other takes its place",
        arguments: [
            ("", ["TRACES_ENDPOINT": "collector", "ENDPOINT": "http://all"]),
            ("", ["TRACES_HEADERS": "token", "HEADERS": "a=1"]), ("authorities: /a", ["ENDPOINT": "http://clear"]),
            ("", ["ENDPOINT": "https://a", "CLIENT_KEY": "/k"]),
            ("", ["ENDPOINT": "https://a", "CLIENT_CERTIFICATE": "/c"]),
            ("", ["ENDPOINT": "https://a", "CERTIFICATE": "/none"]),
        ] as [(String, [String: String])])
    func exporterOff(section: String, variables: [String: String]) throws {
        let environment = Dictionary(uniqueKeysWithValues: variables.map { (Self.prefix + $0.key, $0.value) })
        #expect(try !makeTracer(section, environment: environment).hasSpans)
    }

    @Test(
        "A wrong setting is reported with its place",
        arguments: [
            ("endpoint: localhost", "node.yaml:5:27: tracing.otlp.endpoint: is not a URL"),
            ("endpoint: 'http://a/,http://b/'", "node.yaml:5:27: tracing.otlp.endpoint: has several URLs"),
            ("endpoint: 'http://a;http://b'", "node.yaml:5:27: tracing.otlp.endpoint: has several URLs"),
            ("endpoint: 'http://a:1 http://b:1'", "node.yaml:5:27: tracing.otlp.endpoint: has several URLs"),
            ("authorities: /a", "node.yaml:5:30: tracing.otlp.authorities: is set, but http://localhost:4318/"),
            ("headersFile: /none", "node.yaml:5:30: tracing.otlp.headersFile: names /none, which is not a readable"),
        ])
    func wrongSettings(section: String, message: String) throws {
        let line = try problem(section)
        #expect(line.hasPrefix(message), "\(line)")
    }

    @Test(
        "The header Host has a port only if it is not the default of the scheme",
        arguments: [("http://a:80", "a"), ("https://[::1]:443", "[::1]"), ("https://a:80", "a:80"), ("http://a", "a")])
    func host(url: String, header: String) throws {
        #expect(try Endpoint(GivenOption(text: url, setting: "endpoint"), isBase: true).authority == header)
    }

    @Test("Neither check nor an error prints a header of the file or of the variable")
    func secrets() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/headers"
        try Data("\u{FEFF}# The token.\r\nAuthorization: Bearer s3cr3t\r\n\ns3cr3t\n".utf8).write(
            to: URL(filePath: path))
        let environment = [Self.prefix + "HEADERS": "a=s3cr3t"]
        #expect(try !load("headersFile: \(path)", environment: environment).report.contains("s3cr3t"))
        let line = try problem("headersFile: \(path)")
        #expect(line.hasSuffix("names \(path), which has a mistake in line 4: write NAME: VALUE"), "\(line)")
    }

    #if !TLS
    @Test("Without the trait TLS, an https endpoint says how to get it")
    func withoutTLS() throws {
        #expect(try problem("endpoint: 'https://a'").hasSuffix("lacks: build it with --traits default,TLS"))
    }
    #endif
}
