import NIOCore
public import RaftDaemon
import RaftTracing

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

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
                try context.locatingProblems { _ = try ExportSetup(context, environment: environment) }
            },
            warnings: { context in (try? ExportSetup(context, environment: environment))?.warnings ?? [] },
            make: { context in
                try context.locatingProblems { try makeOTLPExporter(context, environment: environment) }
            })
    }

    /// Returns the exporter; nil if a variable turns it off.
    private static func makeOTLPExporter(
        _ context: ModuleContext, environment: [String: String]
    ) throws -> (any SpanExporter)? {
        guard let options = try ExportSetup(context, environment: environment).options else { return nil }
        do {
            return try OTLPExporter(options, tracer: context.tracer)
        } catch let problem as OptionProblem where problem.variable != nil {
            // A variable names a file that cannot be used.
            var reporter = ExportReporter(tracer: context.tracer, endpoint: options.endpoint)
            reporter.reportFailure("\(problem.message); no spans are exported", at: .now())
            return nil
        }
    }
}

extension ModuleContext {
    /// Runs `body`, and rethrows an `OptionProblem` as an error of its setting.
    fileprivate func locatingProblems<Value>(_ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch let problem as OptionProblem {
            if problem.isUnreadableFile { throw error(unreadableFile: problem.setting, problem.message) }
            throw error(problem.setting, problem.message)
        }
    }
}
