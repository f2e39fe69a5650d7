import RaftDaemon

/// The choice in `OTEL_TRACES_SAMPLER` and `OTEL_TRACES_SAMPLER_ARG`.
///
/// A node that records spans always follows the decision of a caller, so that traces stay whole. So the samplers differ
/// from their `parentbased_` forms only in `always_off`.
enum Sampler: Equatable {
    /// No spans are recorded at all.
    case off
    /// This share of the requests without a trace context is recorded.
    case parentBased(ratio: Double)

    /// Reads the variables; returns nil if they name no sampler, or `tracing.sampleOneIn` overrides them.
    static func read(_ sources: OptionSources) throws(OptionProblem) -> Sampler? {
        guard sources.context.sampleOneIn == nil, let given = sources.variable(["OTEL_TRACES_SAMPLER"], for: "sampler")
        else { return nil }
        switch given.text.lowercased() {
        case "always_off": return .off
        case "parentbased_always_off": return .parentBased(ratio: 0)
        case "always_on", "parentbased_always_on": return .parentBased(ratio: 1)
        case "traceidratio", "parentbased_traceidratio":
            guard let argument = sources.variable(["OTEL_TRACES_SAMPLER_ARG"], for: "sampler") else {
                return .parentBased(ratio: 1)
            }
            guard let ratio = Double(argument.text), (0...1).contains(ratio) else {
                throw argument.problem(
                    "is “\(argument.text)”; accepted: a number from 0 to 1; without one, every request is traced")
            }
            return .parentBased(ratio: ratio)
        default:
            throw given.problem(
                "is “\(given.text)”; accepted: always_on, always_off or traceidratio, each also after parentbased_")
        }
    }

    var ratio: Double { if case .parentBased(let ratio) = self { ratio } else { 0 } }
}
