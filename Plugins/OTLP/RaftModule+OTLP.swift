import FoundationEssentials
public import RaftDaemon

extension RaftModule {
    /// The span exporter `otlp`, which sends spans to an OpenTelemetry Collector by OTLP/HTTP, as Protobuf.
    ///
    /// `tracing.spans: otlp` chooses it. Where its settings say nothing, OpenTelemetry's environment variables apply.
    /// An `https` endpoint needs the trait `TLS`.
    public static var otlp: RaftModule { otlp(environment: ProcessInfo.processInfo.environment) }

    static func otlp(environment: [String: String]) -> RaftModule {
        .spanExporter(
            "otlp", settings: ExportOptions.keys,
            check: { context in
                try context.locatingProblems { _ = try ExportOptions(context, environment: environment) }
            },
            make: { context in
                try context.locatingProblems {
                    try OTLPExporter(try ExportOptions(context, environment: environment), tracer: context.tracer)
                }
            })
    }
}

extension ModuleContext {
    /// Runs `body`, and rethrows an `OptionProblem` as an error of its setting.
    fileprivate func locatingProblems<Value>(_ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch let problem as OptionProblem {
            throw error(problem.setting, problem.message)
        }
    }
}
