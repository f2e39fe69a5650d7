import RaftCore
import RaftTracing
import Testing

@testable import RaftDaemon
@testable import RaftTracingOTLP

private struct Register: StateMachine, Codable {
    private var value = 0

    mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
        value = command
        return value
    }
}

func makeRegistry(environment: [String: String] = [:]) throws -> ModuleRegistry {
    try ModuleRegistry(modules: [.machine("register") { _ in Register() }, .otlp(environment: environment)])
}

/// Returns the settings of a node with the exporter.
/// - Parameter section: The contents of `tracing.otlp`, such as `timeout: 1s`.
func load(_ section: String = "", environment: [String: String] = [:]) throws -> NodeSettings {
    try NodeSettings(
        yaml: """
            cluster: demo
            node: { id: 7, data: /d }
            members: ['7=unix:/a']
            tracing.spans: otlp
            tracing.otlp: { \(section) }
            """, path: "node.yaml", registry: try makeRegistry(environment: environment))
}

func makeSetup(_ section: String = "", environment: [String: String] = [:]) throws -> ExportSetup {
    let context = ModuleContext(configuration: try load(section, environment: environment))
    return try ExportSetup(context.scoped(to: .spanExporter, "otlp"), environment: environment)
}

func makeOptions(_ section: String = "", environment: [String: String] = [:]) throws -> ExportOptions {
    let setup = try makeSetup(section, environment: environment)
    return try #require(setup.options)
}

func makeTracer(_ section: String = "", environment: [String: String] = [:]) throws -> RaftTracer {
    try TraceSetup.tracer(try load(section, environment: environment), makeRegistry(environment: environment))
}

/// Returns the line with which a node rejects its settings, or fails to make the exporter.
func problem(_ section: String = "", environment: [String: String] = [:]) throws -> String {
    do {
        _ = try makeTracer(section, environment: environment)
        return "accepted"
    } catch let error as SettingsError {
        return error.description
    }
}

func makeSpan(_ name: String, fields: [TraceField] = []) throws -> FinishedSpan {
    let context = try #require(TraceContext(traceHigh: 1, traceLow: 2, span: 3, isSampled: true))
    return FinishedSpan(name: name, kind: .internal, context: context, parent: nil, start: 1, end: 2, fields: fields)
}

/// Returns an `ExportTraceServiceResponse` with a partial success.
func partialSuccessBody(rejected: Int64, message: String = "") -> [UInt8] {
    var response = ProtobufWriter()
    response.write(1) { partialSuccess in
        partialSuccess.write(1, integer: rejected)
        partialSuccess.write(2, string: message)
    }
    return response.bytes
}

/// Returns a `google.rpc.Status` with the code `UNAUTHENTICATED`.
func statusBody(_ message: String) -> [UInt8] {
    var status = ProtobufWriter()
    status.write(1, integer: 16)
    status.write(2, string: message)
    return status.bytes
}
