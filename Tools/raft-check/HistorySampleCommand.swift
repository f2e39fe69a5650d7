import ArgumentParser
import RaftProof

/// The command `raft-check sample`, which prints a history for tests of the checker.
struct HistorySampleCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sample", abstract: "Prints a generated history. It is linearizable unless you use --stale.")

    @Option(help: "The number of operations.")
    var operations = 20_000

    @Option(help: "The number of clients. Each has one operation at a time.")
    var clients = 50

    @Option(help: "The number of keys.")
    var keys = 1

    @Option(help: "The number of different values. By default every write has its own value.")
    var values: Int?

    @Option(help: "The number of operations per 1000 that never get a response.")
    var lost: UInt64 = 10

    @Option(help: "The number of operations per 1000 that are compare-and-set.")
    var swaps: UInt64 = 150

    @Option(help: "The seed of the random numbers.")
    var seed: UInt64 = 1

    @Flag(help: "Add one stale read.")
    var stale = false

    func validate() throws {
        guard (1...10_000_000).contains(operations) else {
            throw ValidationError("--operations must be between 1 and 10000000")
        }
        guard (1...10_000).contains(clients) else { throw ValidationError("--clients must be between 1 and 10000") }
        guard (1...1_000_000).contains(keys) else { throw ValidationError("--keys must be between 1 and 1000000") }
        guard values.map({ (1...1_000_000).contains($0) }) ?? true else {
            throw ValidationError("--values must be between 1 and 1000000")
        }
        guard lost <= 1000, swaps <= 1000 else {
            throw ValidationError("--lost and --swaps must be between 0 and 1000")
        }
        guard !stale || values == nil else {
            throw ValidationError(
                "--stale cannot be used with --values, because it needs a different value for each write")
        }
    }

    func run() throws {
        var sample = SampleHistory()
        sample.operations = operations
        sample.clients = clients
        sample.keys = keys
        sample.values = values
        sample.lost = lost
        sample.swaps = swaps
        sample.seed = seed
        var history = sample.make()
        if stale {
            guard SampleHistory.plantStaleRead(in: &history) != nil else {
                throw ValidationError("no read in this history can be stale: increase --operations")
            }
        }
        var writer = HistoryWriter(comment: "raft-check sample, seed \(seed)")
        try writer.record(history)
        print(writer.drain(), terminator: "")
    }
}
