import NIOCore
import NIOPosix
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform

/// The clients of a cluster of processes.
///
/// They share one event loop and a few connections. Each response starts the next request on the same thread, so that
/// the clients need little CPU time. Use an object only on its event loop.
final class LoadGenerator {
    /// The results of a load.
    struct Outcome: Sendable {
        var latency: LatencySummary
        var errors: Int
        var firstError: String?
    }

    /// Connections that may only be used on their event loop.
    typealias Connections = NIOLoopBound<[ClientConnection]>

    private static let connectionsPerNode = 4

    /// The connections to all nodes: first those of node 1, then those of node 2, and so on.
    private let connections: [ClientConnection]
    /// The node that gets the requests.
    private var leader: Int
    private let load: Load
    private let eventLoop: any EventLoop
    private let schedule: Schedule
    private let histogram = LatencyHistogram()
    private let failures = Failures()
    private let ended: EventLoopPromise<Outcome>
    private var choice: OperationChoice
    private var running = 0
    /// The number of requests that were started or have a planned start.
    private var planned = 0
    private var sent = 0
    private var lastSuccess = MonotonicClock.nanoseconds()
    /// The planned starts, or nil if each client starts its next operation at once.
    private var plannedStarts: PlannedStarts?
    /// The clients that wait for their planned starts, earliest first.
    private var waiting = CircularBuffer<(client: Int, start: UInt64)>()

    private init(
        _ connections: [ClientConnection], leader: Int, load: Load, schedule: Schedule, ended: EventLoopPromise<Outcome>
    ) {
        self.connections = connections
        self.leader = leader
        self.load = load
        self.schedule = schedule
        self.ended = ended
        eventLoop = ended.futureResult.eventLoop
        choice = OperationChoice(seed: 0, readRatio: load.requests.readRatio)
        plannedStarts = load.rate.map { PlannedStarts(from: MonotonicClock.nanoseconds(), rate: $0) }
    }

    // MARK: Functions for any thread

    /// Opens the connections for one load.
    /// - Parameter addresses: The addresses of the nodes 1, 2, and so on.
    static func connect(to addresses: [RaftAddress]) async throws -> Connections {
        let all = addresses.flatMap { repeatElement($0, count: connectionsPerNode) }
        return try await connect(to: all, on: MultiThreadedEventLoopGroup.singleton.next())
    }

    /// Runs the clients until the schedule or the load ends, and all have their last response. Closes the connections.
    /// - Parameter leader: The node that gets the requests, until it names another leader.
    static func run(_ load: Load, over connections: Connections, leader: Int, until schedule: Schedule) async throws
        -> Outcome
    {
        let eventLoop = connections.eventLoop
        return try await eventLoop.flatSubmit {
            let ended = eventLoop.makePromise(of: Outcome.self)
            LoadGenerator(connections.value, leader: leader, load: load, schedule: schedule, ended: ended).start()
            return ended.futureResult.always { _ in for connection in connections.value { connection.close() } }
        }.get()
    }

    /// Opens a connection to each address.
    private static func connect(
        to addresses: [RaftAddress], on eventLoop: any EventLoop
    ) async throws -> Connections {
        try await eventLoop.flatSubmit {
            let ended = eventLoop.makePromise(of: Connections.self)
            var connections: [ClientConnection] = []
            func connectNext() {
                guard connections.count < addresses.count else {
                    ended.succeed(NIOLoopBound(connections, eventLoop: eventLoop))
                    return
                }
                let address = addresses[connections.count]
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

    // MARK: Functions for the event loop

    private func start() {
        running = load.clients
        for client in 0..<load.clients { startNext(of: client, at: MonotonicClock.nanoseconds()) }
    }

    /// Starts the next operation of a client: at once, or if there is a rate, not before its planned start.
    private func startNext(of client: Int, at now: UInt64) {
        let start = plannedStarts?.next() ?? now
        guard planned < load.count, max(start, now) < schedule.end else { return endClient() }
        planned += 1
        guard start > now else { return sendRequest(of: client, startedAt: start) }
        waiting.append((client, start))
        if waiting.count == 1 { startWaitingClients() }
    }

    /// Starts the operations that are due, and sets one timer for the others.
    ///
    /// A timer for each operation would take much CPU time from the nodes. So an operation starts up to 250 µs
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
    /// - Parameter repeated: The number of a request to send again; nil for the next one.
    private func sendRequest(of client: Int, startedAt start: UInt64, repeating repeated: Int? = nil) {
        let number = repeated ?? sent
        if repeated == nil { sent += 1 }
        let request: ClientRequest
        do {
            request = try load.requests.make(number, &choice)
        } catch {
            failures.add("\(error)")
            return endClient()
        }
        let offset = load.hasOneConnection ? 0 : client % Self.connectionsPerNode
        connections[(leader - 1) * Self.connectionsPerNode + offset].call(request) { [self] result in
            handle(result, of: client, number: number, startedAt: start)
        }
    }

    private func handle(
        _ result: Result<ClientResponse, RaftError>, of client: Int, number: Int, startedAt start: UInt64
    ) {
        let now = MonotonicClock.nanoseconds()
        switch result {
        case .success:
            lastSuccess = now
            if schedule.counts(now) {
                histogram.record(now - start)
            }
            startNext(of: client, at: now)
        case .failure(let error):
            failures.add("\(error)")
            if let id = error.leader?.id.rawValue, id >= 1, id <= connections.count / Self.connectionsPerNode {
                leader = Int(id)
            }
            // Wait before the next request, because a node can refuse requests at once.
            let bound = NIOLoopBound(self, eventLoop: eventLoop)
            let retries = load.retries && now - lastSuccess < 30_000_000_000
            eventLoop.scheduleTask(in: .milliseconds(retries ? 20 : 1)) {
                if retries { return bound.value.sendRequest(of: client, startedAt: start, repeating: number) }
                bound.value.startNext(of: client, at: MonotonicClock.nanoseconds())
            }
        }
    }

    private func endClient() {
        running -= 1
        guard running == 0 else { return }
        ended.succeed(
            Outcome(
                latency: LatencyHistogram.summary(of: [histogram]), errors: failures.count, firstError: failures.first))
    }
}
