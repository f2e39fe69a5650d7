import NIOCore
import NIOPosix
import RaftClient
import RaftCore
import RaftProcesses

/// A benchmark of a cluster of processes. The clients use the leader's client socket.
struct ProcessLevel: Sendable {
    let parameters: BenchParameters

    func run(in directory: WorkDirectory) async throws -> Measurement {
        try await ProcessCluster.running(parameters, in: directory) {
            try await measure($0, in: directory)
        }
    }

    private func measure(_ cluster: ProcessCluster, in directory: WorkDirectory) async throws -> Measurement {
        let leader = try await cluster.settledLeader()
        try await cluster.makeRoom(forValues: LoadGenerator.keyCount, of: parameters.size)
        let address = try RaftAddress(cluster.clientAddress(leader))
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let failures = Failures()
        let histogram = LatencyHistogram()

        let connections = try await LoadGenerator.connect(
            to: address, count: min(4, parameters.clients), on: eventLoop)
        if parameters.readRatio > 0 {
            try await LoadGenerator.fill(connections, parameters, on: eventLoop)
        }
        let schedule = Schedule(seconds: parameters.duration)
        async let load: Void = LoadGenerator.run(
            connections, parameters: parameters, schedule: schedule, histogram: histogram, failures: failures,
            on: eventLoop)
        let usage = try await Usage.measure(
            schedule, directory: directory, children: try cluster.ids.map { try cluster.process($0).id },
            memoryOf: try cluster.process(leader).id)
        try await load
        try await LoadGenerator.close(connections, on: eventLoop)
        return Measurement(
            latency: LatencyHistogram.summary(of: [histogram]), seconds: parameters.duration,
            errors: failures.count, firstError: failures.first, usage: usage)
    }
}
