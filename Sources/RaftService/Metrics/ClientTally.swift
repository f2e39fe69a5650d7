import RaftClient
import RaftCore
import Synchronization

/// Counts the connections and requests of clients. Written where answers are made, and readable on any thread.
package final class ClientTally: Sendable {
    private struct Counter: ~Copyable, Sendable {
        let value = Atomic<UInt64>(0)
    }

    /// The names of requests in the metrics, by number.
    private static let requests = [
        "propose", "query", "status", "members", "bootstrap", "change", "transfer", "snapshot", "backup",
        "backup_chunk", "session_open", "session_propose", "session_close", "metrics",
        "trace_level", "recording", "unsupported", "translate", "log_time", "stream_open", "stream_next",
        "stream_progress", "stream_close", "verify", "digest", "cluster", "switch_library",
    ]
    private static let outcomes = ["done", "rejected", "unknown", "refused"]

    // The pointer never changes, and the atomics live as long as this object, so no lock is needed.
    private nonisolated(unsafe) let answers: UnsafeMutablePointer<Counter>
    private let open = Atomic<Int>(0)
    private let accepted = Atomic<UInt64>(0)
    private let refused = Atomic<UInt64>(0)
    private let relays = Atomic<UInt64>(0)

    package init() {
        let count = Self.requests.count * Self.outcomes.count
        answers = .allocate(capacity: count)
        for position in 0..<count { (answers + position).initialize(to: Counter()) }
    }

    deinit {
        answers.deinitialize(count: Self.requests.count * Self.outcomes.count)
        answers.deallocate()
    }

    func connected() {
        open.wrappingAdd(1, ordering: .relaxed)
        accepted.wrappingAdd(1, ordering: .relaxed)
    }

    func disconnected() { open.wrappingSubtract(1, ordering: .relaxed) }

    func turnedAway() { refused.wrappingAdd(1, ordering: .relaxed) }

    func relayed() { relays.wrappingAdd(1, ordering: .relaxed) }

    /// Counts an answer.
    /// - Parameter number: The request's number, from `number(of:)`.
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
        case .propose: 0
        case .query: 1
        case .status: 2
        case .members: 3
        case .bootstrap: 4
        case .change: 5
        case .transfer: 6
        case .snapshot: 7
        case .backup: 8
        case .backupChunk: 9
        case .openSession: 10
        case .proposeInSession: 11
        case .closeSession: 12
        case .metrics: 13
        case .traceLevel: 14
        case .recording: 15
        case .unsupported: 16
        case .translate: 17
        case .logTime: 18
        case .openStream: 19
        case .nextStreamPart: 20
        case .streamProgress: 21
        case .closeStream: 22
        case .verify: 23
        case .digest: 24
        case .cluster: 25
        case .switchLibrary: 26
        }
    }

    func add(to report: inout MetricReport) {
        report.add(.clientConnections, UInt64(max(0, open.load(ordering: .relaxed))))
        report.add(.clientConnectionsAccepted, accepted.load(ordering: .relaxed))
        report.add(.clientConnectionsRefused, refused.load(ordering: .relaxed))
        report.add(.clientRequestsRelayed, relays.load(ordering: .relaxed))
        for (number, request) in Self.requests.enumerated() {
            for (position, outcome) in Self.outcomes.enumerated() {
                let count = answers[number * Self.outcomes.count + position].value.load(ordering: .relaxed)
                report.add(.clientRequests, count, labels: request, outcome)
            }
        }
    }
}
