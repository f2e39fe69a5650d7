import RaftDaemon

/// The options of the exporter, without the variables that it cannot use.
///
/// A platform may set OpenTelemetry's variables for every process, so a mistake in one never stops a node.
struct ExportSetup {
    /// The settings that decide who gets the spans. A default in their place could send the spans, or a token, to the
    /// wrong recipient.
    private static let destination: Set = ["endpoint", "headersFile", "authorities", "certificate", "key"]

    /// The options; nil if a variable turns the exporter off.
    private(set) var options: ExportOptions?
    /// One line for each variable that is not used, or that turns the exporter off.
    private(set) var warnings: [String] = []

    /// - Throws: `OptionProblem` for a mistake in a setting.
    init(_ context: ModuleContext, environment: [String: String]) throws {
        var usable = environment
        // Each iteration that fails removes a variable.
        while options == nil {
            do {
                options = try ExportOptions(context, environment: usable)
            } catch let problem as OptionProblem {
                guard let variable = problem.variable else { throw problem }
                guard !Self.destination.contains(problem.setting) else {
                    warnings.append("\(problem.message); no spans are exported")
                    return
                }
                warnings.append("\(problem.message); the variable is ignored")
                usable[variable] = nil
            }
        }
        if options?.sampler == .off {
            options = nil
            warnings.append("environment variable OTEL_TRACES_SAMPLER is always_off; no spans are exported")
        }
    }
}
