import RaftClient
import RaftCore
import RaftPlatform
import Synchronization

/// The clients of a cluster in this process. Each is a task that sends one operation at a time.
struct InProcessLoad<Machine: BenchMachine>: Sendable {
    let parameters: BenchParameters
    let node: Raft<Machine>
    /// The sessions through which commands reach `node`; none if the clients call it directly.
    var sessions: [any Replicated<Machine>] = []

    /// The number of clients that share a session, which rejects commands when too many are in flight.
    private static var clientsPerSession: Int { 64 }

    /// Starts a cluster, and measures the clients on it.
    static func measure(_ parameters: BenchParameters) async throws -> Measurement {
        try await InProcessCluster.running({ _ in Machine() }, with: parameters) { node, directory in
            guard parameters.target == .client else {
                return try await Self(parameters: parameters, node: node).run(in: directory)
            }
            return try await InProcessCluster.serving(node, in: directory) { address in
                let client = RaftClient(endpoints: [address])
                let sessions: [any Replicated<Machine>] =
                    stride(from: 0, to: parameters.clients, by: clientsPerSession).map { _ in
                        client.machine(Machine.self)
                    }
                return try await Self(parameters: parameters, node: node, sessions: sessions).run(in: directory)
            }
        }
    }

    /// Runs the clients and returns the measurement.
    private func run(in directory: WorkDirectory) async throws -> Measurement {
        if let operations = parameters.operations { return try await run(operations: operations) }
        let schedule = Schedule(seconds: parameters.duration)
        let histograms = (0..<min(parameters.clients, 64)).map { _ in LatencyHistogram() }
        let errors = Failures()
        let (usage, _) = try await withThrowingTaskGroup(of: Void.self) { group in
            for client in 0..<parameters.clients {
                let histogram = histograms[client % histograms.count]
                group.addTask {
                    guard let window = parameters.window else {
                        return await drive(client, until: schedule, histogram: histogram, errors: errors)
                    }
                    try await submit(window, of: client, until: schedule, histogram: histogram)
                }
            }
            try await schedule.waitForWarmUp()
            let usage = try await Usage.measure(in: directory, children: [], during: schedule.waitForPlannedEnd)
            return (usage, try await group.waitForAll())
        }
        return Measurement(
            latency: LatencyHistogram.summary(of: histograms), seconds: parameters.duration, errors: errors.count,
            firstError: errors.first, usage: usage)
    }

    /// Runs a number of operations, divided between the clients. Throws if an operation fails.
    private func run(operations: Int) async throws -> Measurement {
        let histogram = LatencyHistogram()
        let clients = parameters.clients
        let processor = ProcessUsage.processorSeconds()
        let start = MonotonicClock.nanoseconds()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for client in 0..<clients {
                let share = operations / clients + (client < operations % clients ? 1 : 0)
                group.addTask { try await drive(client, operations: share, histogram: histogram) }
            }
            try await group.waitForAll()
        }
        let seconds = Double(MonotonicClock.nanoseconds() - start) / 1e9
        let usage = Usage(
            processorSeconds: ProcessUsage.processorSeconds() - processor,
            residentBytes: ProcessUsage.residentBytes(), disk: nil)
        return Measurement(
            latency: LatencyHistogram.summary(of: [histogram]), seconds: seconds, errors: 0, firstError: nil,
            usage: usage)
    }

    @inline(__always)
    private func perform(_ command: Machine.Command, of client: Int, isRead: Bool) async throws {
        if isRead {
            _ = try await node.read { $0.count }
        } else if sessions.isEmpty {
            _ = try await node.propose(command)
        } else {
            _ = try await sessions[client / Self.clientsPerSession].propose(command)
        }
    }

    /// Runs a number of operations of a client.
    private func drive(_ client: Int, operations: Int, histogram: LatencyHistogram) async throws {
        var choice = OperationChoice(seed: UInt64(client), readRatio: parameters.readRatio)
        let command = Machine.command(of: client, size: parameters.size)
        var start = MonotonicClock.nanoseconds()
        var left = operations
        while left > 0 {
            let count = min(left, parameters.batch)
            if count > 1 {
                let commands = [Machine.Command](repeating: command, count: count)
                for outcome in try await node.propose(batch: commands) { _ = try outcome.get() }
            } else {
                try await perform(command, of: client, isRead: choice.nextIsRead())
            }
            let end = MonotonicClock.nanoseconds()
            for _ in 0..<count { histogram.record(end - start) }
            start = end
            left -= count
        }
    }

    /// Keeps `count` commands of a client in flight until the schedule ends. Throws if one fails.
    private func submit(_ count: Int, of client: Int, until schedule: Schedule, histogram: LatencyHistogram)
        async throws
    {
        let command = Machine.command(of: client, size: parameters.size)
        var ring: [(output: PendingOutput<Machine.Output>, start: UInt64)] = []
        var now = MonotonicClock.nanoseconds()
        var position = 0
        while now < schedule.end {
            if position < ring.count {
                _ = try await ring[position].output.value
                now = MonotonicClock.nanoseconds()
                if schedule.counts(now) { histogram.record(now - ring[position].start) }
            }
            let output = sessions.isEmpty ? try await node.submit(command) : try await sessions[0].submit(command)
            if position < ring.count { ring[position] = (output, now) } else { ring.append((output, now)) }
            position = (position + 1) % count
        }
        for (output, _) in ring { _ = try await output.value }
    }

    /// Runs the operations of a client until the schedule ends.
    private func drive(
        _ client: Int, until schedule: Schedule, histogram: LatencyHistogram, errors: Failures
    ) async {
        var choice = OperationChoice(seed: UInt64(client), readRatio: parameters.readRatio)
        let command = Machine.command(of: client, size: parameters.size)
        var start = MonotonicClock.nanoseconds()
        while start < schedule.end {
            do {
                try await perform(command, of: client, isRead: choice.nextIsRead())
                let end = MonotonicClock.nanoseconds()
                if schedule.counts(end) { histogram.record(end - start) }
                start = end
            } catch {
                errors.add("\(error)")
                // Wait before the next attempt, because a node can refuse requests at once.
                try? await Task.sleep(for: .milliseconds(1))
                start = MonotonicClock.nanoseconds()
            }
        }
    }
}

/// A pseudo-random choice between reads and writes. The sequence is the same in each run.
struct OperationChoice: Sendable {
    private var state: UInt64
    private let threshold: UInt64
    private let isFixed: Bool

    init(seed: UInt64, readRatio: Double) {
        state = (seed &+ 1) &* 0x9E37_79B9_7F4A_7C15
        isFixed = readRatio == 0 || readRatio == 1
        threshold = isFixed ? UInt64(readRatio) : UInt64(readRatio * Double(1 << 53))
    }

    mutating func nextIsRead() -> Bool {
        isFixed ? threshold == 1 : next() >> 11 < threshold
    }

    /// Returns the next number of the generator xorshift64*.
    mutating func next() -> UInt64 {
        state ^= state >> 12
        state ^= state << 25
        state ^= state >> 27
        return state &* 0x2545_F491_4F6C_DD1D
    }
}

/// The number of failed operations, and the reason of the first failure.
final class Failures: Sendable {
    private let state = Mutex((count: 0, first: String?.none))

    var count: Int { state.withLock { $0.count } }
    var first: String? { state.withLock { $0.first } }

    func add(_ reason: String) {
        state.withLock { state in
            state.count += 1
            if state.first == nil { state.first = reason }
        }
    }
}
