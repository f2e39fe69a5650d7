import RaftClient
import RaftCore
import Synchronization

/// Counts the connections and requests of clients. Written where answers are made, and readable on any thread.
package final class ClientCounters: Sendable {
    private struct Counter: ~Copyable, Sendable {
        let value = Atomic<UInt64>(0)
    }

    /// The names of the requests that have frames of their own, by number.
    private static let frames = [
        "propose", "query", "backup_chunk", "session_open", "session_propose", "session_close", "translate", "log_time",
        "stream_open", "stream_next", "stream_progress", "stream_close", "entries", "gateway", "cancel", "unsupported",
    ]
    /// The number of names that have counters. It is fixed, so that counting needs no lock.
    private static let capacity = 128
    private static let outcomes = ["done", "rejected", "unknown", "refused"]

    // The pointer never changes, and the atomics live as long as this object, so no lock is needed.
    private nonisolated(unsafe) let answers: UnsafeMutablePointer<Counter>
    /// The names of those requests, and then of the calls of operators.
    private let names = Mutex(ClientCounters.frames)
    private let open = Atomic<Int>(0)
    private let accepted = Atomic<UInt64>(0)
    private let rejectedConnections = Atomic<UInt64>(0)
    private let relays = Atomic<UInt64>(0)

    package init() {
        let count = Self.capacity * Self.outcomes.count
        answers = .allocate(capacity: count)
        for position in 0..<count { (answers + position).initialize(to: Counter()) }
    }

    deinit {
        answers.deinitialize(count: Self.capacity * Self.outcomes.count)
        answers.deallocate()
    }

    /// Returns the number for the calls of an operator with this name.
    func addCall(named name: String) -> Int {
        names.withLock { names in
            if let known = names.firstIndex(of: name) { return known }
            precondition(names.count < Self.capacity, "raise the capacity for this number of calls")
            names.append(name)
            return names.count - 1
        }
    }

    func connected() {
        open.wrappingAdd(1, ordering: .relaxed)
        accepted.wrappingAdd(1, ordering: .relaxed)
    }

    func disconnected() { open.wrappingSubtract(1, ordering: .relaxed) }

    func countRejectedConnection() { rejectedConnections.wrappingAdd(1, ordering: .relaxed) }

    func relayed() { relays.wrappingAdd(1, ordering: .relaxed) }

    /// Counts an answer.
    /// - Parameter number: The request's number, from `number(of:)` or `addCall(named:)`.
    func answered(_ number: Int, _ answer: ClientResponse.Kind) {
        let outcome =
            if case .error(let error) = answer {
                switch error.outcome {
                case .rejected: 1
                case .unknown: 2
                case .committed: 3
                }
            } else {
                0
            }
        answers[number * Self.outcomes.count + outcome].value.wrappingAdd(1, ordering: .relaxed)
    }

    static func number(of request: ClientRequest.Kind) -> Int {
        switch request {
        case .propose, .proposeWithKey: 0
        case .query: 1
        case .backupChunk: 2
        case .openSession: 3
        case .proposeInSession: 4
        case .closeSession: 5
        case .translate: 6
        case .logTime: 7
        case .openStream: 8
        case .nextStreamPart: 9
        case .streamProgress: 10
        case .closeStream: 11
        case .entries: 12
        case .gateway: 13
        case .cancel: 14
        // A call that the node knows has its own number.
        case .call, .unsupported: 15
        }
    }

    func add(to report: inout MetricReport) {
        report.add(.clientConnections, UInt64(max(0, open.load(ordering: .relaxed))))
        report.add(.clientConnectionsAccepted, accepted.load(ordering: .relaxed))
        report.add(.clientConnectionsRejected, rejectedConnections.load(ordering: .relaxed))
        report.add(.clientRequestsRelayed, relays.load(ordering: .relaxed))
        for (number, request) in names.withLock({ $0 }).enumerated() {
            for (position, outcome) in Self.outcomes.enumerated() {
                let count = answers[number * Self.outcomes.count + position].value.load(ordering: .relaxed)
                report.add(.clientRequests, count, labels: request, outcome)
            }
        }
    }
}
