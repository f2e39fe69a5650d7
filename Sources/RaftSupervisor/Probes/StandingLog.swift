import RaftCore
import RaftMembership
import RaftTracing

/// Logs when a node has lost its standing for longer than an election, and when it has regained it.
struct StandingLog {
    private enum State {
        /// The node has had no standing since its start.
        case starting
        case proven(at: Duration)
        case lost
    }

    private let delay: Duration
    private var state = State.starting

    /// - Parameter delay: The grace period before a loss is logged.
    init(delay: Duration) { self.delay = delay }

    /// - Parameters:
    ///   - reason: The reason that the voter's readiness probe gives.
    ///   - now: The time on any monotonic clock.
    mutating func record(_ status: RaftStatus, reason: String, at now: Duration, tracer: RaftTracer) {
        let stores = status.standing.stores
        let serves = status.standing.serves
        if stores, serves {
            if case .lost = state {
                tracer.notice(.standingRegained, "node \(status.node) keeps up with the cluster again", fields: [])
            }
            state = .proven(at: now)
        } else if case .proven(let time) = state, now - time > delay, status.role != .removed {
            state = .lost
            let loss = stores ? "does not serve" : serves ? "does not store" : "neither stores nor serves"
            tracer.warning(.standingLost, "this node \(loss): \(reason)", fields: [.reason(reason)])
        }
    }
}
