import ArgumentParser
import RaftPlatform
import RaftTracing

/// The name of a trace level.
struct LevelArgument: ExpressibleByArgument {
    let level: TraceLevel

    init?(argument: String) {
        guard let level = TraceLevel(ValueText.trimmed(argument)) else { return nil }
        self.level = level
    }

    static var allValueStrings: [String] { TraceLevel.allCases.map(\.name) }
}
