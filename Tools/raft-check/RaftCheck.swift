import ArgumentParser

/// The command `raft-check`.
@main
struct RaftCheck: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raft-check",
        abstract: "Tests the consensus engine with simulations, a model checker and attacks, and checks histories.",
        subcommands: [
            SimulateCommand.self, MutationsCommand.self, ModelCommand.self, HistoryCommand.self, FuzzCommand.self,
        ])
}
