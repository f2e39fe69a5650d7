import ArgumentParser
import RaftClient
import RaftPlatform

/// The command `raft-check`.
@main
struct RaftCheck: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raft-check",
        abstract: "Tests the consensus engine with simulations, a model checker and attacks, and checks histories.",
        subcommands: [
            SimulateCommand.self, MutationsCommand.self, ModelCommand.self, HistoryCommand.self, FuzzCommand.self,
            SuiteCommand.self,
        ])
}

extension DurationText {
    /// Parses the value of an option. A number without a unit has `defaultUnit`.
    init(option text: String, defaultUnit: String) throws {
        guard let duration = DurationText(text, defaultUnit: defaultUnit) else {
            throw ValidationError("use a duration such as 500ms, 30s or 10m")
        }
        self = duration
    }
}
