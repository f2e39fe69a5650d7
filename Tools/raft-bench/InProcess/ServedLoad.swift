import RaftClient
import RaftCore
import RaftKeyValue

/// Puts that take the path of `raftd`, from a client's socket to the disks, in one process that a profiler can count.
struct ServedLoad: Sendable {
    let parameters: BenchParameters

    /// Runs the operations. Throws if one fails.
    func run() async throws -> Measurement {
        try await InProcessCluster.running(makeStore, with: parameters) { leader, directory in
            try await InProcessCluster.serving(leader, in: directory, measure)
        }
    }

    /// Returns the store that `raftd` has with this storage.
    private func makeStore(in data: String) -> AnyStateMachine {
        parameters.storage == .memory
            ? AnyStateMachine(KeyValueMachine()) : AnyStateMachine(KeyValueDatabase(at: data + "/keyvalue"))
    }

    private func measure(at address: RaftAddress) async throws -> Measurement {
        var parameters = parameters
        // Most puts then replace a value, also in a short run.
        parameters.keys = 256
        var load = Load(clients: parameters.batch, requests: .filling(parameters), count: parameters.operations ?? 0)
        // The requests of one connection stay together, so each run has the same batches.
        load.hasOneConnection = true
        let connections = try await LoadGenerator.connect(to: [address])
        let processor = ProcessUsage.processorSeconds()
        let schedule = Schedule(seconds: 0, isOpen: true)
        let outcome = try await LoadGenerator.run(load, over: connections, leader: 1, until: schedule)
        schedule.close()
        if let error = outcome.firstError { throw BenchError("a put has failed: \(error)") }
        let usage = Usage(
            processorSeconds: ProcessUsage.processorSeconds() - processor,
            residentBytes: ProcessUsage.residentBytes(), disk: nil)
        return Measurement(
            latency: outcome.latency, seconds: schedule.seconds, errors: 0, firstError: nil, usage: usage)
    }
}
