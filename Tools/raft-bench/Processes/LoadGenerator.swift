import NIOCore
import RaftClient
import RaftCore
import RaftKeyValue
import RaftPlatform

/// The clients of a cluster of processes.
///
/// They share one event loop and a few connections. Each response starts the next request on the same thread, so that
/// the clients need little processor time. Use an object only on its event loop.
final class LoadGenerator {
    /// Connections that may only be used on their event loop.
    typealias Connections = NIOLoopBound<[ClientConnection]>

    /// The writes that give each key a value before a benchmark.
    struct Filling: Sendable {
        let keys: Int
        var remainingWrites: Int
    }

    /// The number of keys that a benchmark reads and writes.
    static let keyCount = 10_000

    private let connections: [ClientConnection]
    private let parameters: BenchParameters
    private let eventLoop: any EventLoop
    private let schedule: Schedule
    private let histogram: LatencyHistogram
    private let failures: Failures
    private let ended: EventLoopPromise<Void>
    private let value: [UInt8]
    private var choice: OperationChoice
    private var running = 0
    /// The planned starts, or nil if each client starts its next operation at once.
    private var plannedStarts: PlannedStarts?
    /// The clients that wait for their planned starts, earliest first.
    private var waiting = CircularBuffer<(client: Int, start: UInt64)>()
    /// The writes before a benchmark, or nil during the benchmark.
    private var filling: Filling?

    private init(
        _ connections: [ClientConnection], parameters: BenchParameters, schedule: Schedule,
        histogram: LatencyHistogram, failures: Failures, filling: Filling?, ended: EventLoopPromise<Void>
    ) {
        self.connections = connections
        self.parameters = parameters
        self.schedule = schedule
        self.histogram = histogram
        self.failures = failures
        self.ended = ended
        eventLoop = ended.futureResult.eventLoop
        value = [UInt8](repeating: UInt8(ascii: "v"), count: parameters.size)
        choice = OperationChoice(seed: 1, readRatio: parameters.readRatio)
        plannedStarts = parameters.rate.map { PlannedStarts(from: MonotonicClock.nanoseconds(), rate: $0) }
        self.filling = filling
    }

    // MARK: Functions for any thread

    /// Opens connections to a node.
    static func connect(
        to address: RaftAddress, count: Int, on eventLoop: any EventLoop
    ) async throws -> Connections {
        try await eventLoop.flatSubmit {
            let ended = eventLoop.makePromise(of: Connections.self)
            var connections: [ClientConnection] = []
            func connectNext() {
                guard connections.count < count else {
                    ended.succeed(NIOLoopBound(connections, eventLoop: eventLoop))
                    return
                }
                ClientConnection.connect(to: address, on: eventLoop) { result in
                    switch result {
                    case .success(let connection):
                        connections.append(connection)
                        connectNext()
                    case .failure(let error): ended.fail(BenchError("cannot connect to \(address): \(error)"))
                    }
                }
            }
            connectNext()
            return ended.futureResult
        }.get()
    }

    /// Writes to the keys in turn, so that each has a value.
    ///
    /// - Parameter writes: The number of writes, or nil for one to each key.
    static func fill(
        _ connections: Connections, _ parameters: BenchParameters, keys: Int = keyCount, writes: Int? = nil,
        on eventLoop: any EventLoop
    ) async throws {
        let failures = Failures()
        var parameters = parameters
        // At most 16 MiB without an answer.
        parameters.clients = min(1024, max(1, (16 << 20) / parameters.size))
        parameters.rate = nil
        try await run(
            connections, parameters: parameters, schedule: Schedule(seconds: 0), histogram: LatencyHistogram(),
            failures: failures, filling: Filling(keys: keys, remainingWrites: writes ?? keys), on: eventLoop)
        if let error = failures.first { throw BenchError("cannot write the keys: \(error)") }
    }

    static func close(_ connections: Connections, on eventLoop: any EventLoop) async throws {
        try await eventLoop.submit { for connection in connections.value { connection.close() } }.get()
    }

    /// Runs the clients until the schedule ends and all have their last response.
    ///
    /// - Parameter filling: The writes to make instead, however long they take.
    static func run(
        _ connections: Connections, parameters: BenchParameters, schedule: Schedule, histogram: LatencyHistogram,
        failures: Failures, filling: Filling? = nil, on eventLoop: any EventLoop
    ) async throws {
        try await eventLoop.flatSubmit {
            let ended = eventLoop.makePromise(of: Void.self)
            LoadGenerator(
                connections.value, parameters: parameters, schedule: schedule, histogram: histogram,
                failures: failures, filling: filling, ended: ended
            ).start()
            return ended.futureResult
        }.get()
    }

    // MARK: Functions for the event loop

    private func start() {
        running = parameters.clients
        for client in 0..<parameters.clients { startNext(of: client, at: MonotonicClock.nanoseconds()) }
    }

    /// Starts the next operation of a client: at once, or if there is a rate, not before its planned start.
    private func startNext(of client: Int, at now: UInt64) {
        let start = plannedStarts?.next() ?? now
        let hasEnded = filling.map { $0.remainingWrites == 0 } ?? (max(start, now) >= schedule.end)
        guard !hasEnded else { return endClient() }
        guard start > now else { return sendRequest(of: client, startedAt: start) }
        waiting.append((client, start))
        if waiting.count == 1 { startWaitingClients() }
    }

    /// Starts the operations that are due, and sets one timer for the others.
    ///
    /// A timer for each operation would take much processor time from the nodes. So an operation starts up to 250 µs
    /// late, which counts as its latency.
    private func startWaitingClients() {
        let now = MonotonicClock.nanoseconds()
        while let next = waiting.first, next.start <= now {
            waiting.removeFirst()
            sendRequest(of: next.client, startedAt: next.start)
        }
        guard let next = waiting.first else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(max(next.start - now, 250_000)))) { [self] in
            startWaitingClients()
        }
    }

    /// Sends a request of a client. The callbacks of the requests keep this object alive.
    private func sendRequest(of client: Int, startedAt start: UInt64) {
        let request: ClientRequest
        do {
            if let filling {
                self.filling?.remainingWrites -= 1
                let key = Self.key((filling.remainingWrites - 1) % filling.keys)
                request = .propose(try KeyValueCommand.put(key: key, value: value).encoded())
            } else {
                let key = Self.key(Int(choice.next() % UInt64(Self.keyCount)))
                request =
                    choice.nextIsRead()
                    ? .query(try KeyValueQuery.get(key: key).encoded(), .linearizable)
                    : .propose(try KeyValueCommand.put(key: key, value: value).encoded())
            }
        } catch {
            failures.add("\(error)")
            return endClient()
        }
        connections[client % connections.count].call(request) { [self] result in
            handle(result, of: client, startedAt: start)
        }
    }

    private func handle(
        _ result: Result<ClientResponse, RaftError>, of client: Int, startedAt start: UInt64
    ) {
        let now = MonotonicClock.nanoseconds()
        switch result {
        case .success:
            if schedule.counts(now) { histogram.record(now - start) }
            startNext(of: client, at: now)
        case .failure(let error):
            failures.add("\(error)")
            // Wait before the next request, because a node can refuse requests at once.
            let bound = NIOLoopBound(self, eventLoop: eventLoop)
            eventLoop.scheduleTask(in: .milliseconds(1)) {
                bound.value.startNext(of: client, at: MonotonicClock.nanoseconds())
            }
        }
    }

    private func endClient() {
        running -= 1
        if running == 0 { ended.succeed() }
    }

    /// Returns a key. All keys have the same length, so that all operations cost the same.
    static func key(_ number: Int) -> [UInt8] {
        var key = firstKey
        var (rest, position) = (number, key.count)
        while rest > 0 {
            position -= 1
            key[position] += UInt8(rest % 10)
            rest /= 10
        }
        return key
    }

    private static let firstKey = [UInt8]("key-000000000000".utf8)
}
