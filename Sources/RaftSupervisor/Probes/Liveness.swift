import RaftCore
import RaftMembership

/// Decides whether a node hangs so that a restart may help: the one rule of `/livez` and systemd's watchdog (rule H6).
///
/// A restart does not shorten a long command. So a state machine without progress hangs only if another member has long
/// since applied its entry, and only once for each entry.
struct Liveness {
    enum Part: String, CaseIterable {
        case eventLoop = "the event loop"
        case storage = "the storage thread"
        case stateMachine = "the state machine"
    }

    /// The progress of a node at one time.
    struct Reading {
        /// The counter of each part. An idle part counts pings.
        var steps: [Part: UInt64]
        /// The entry that the state machine applies, or must apply next; nil while it restores a snapshot.
        var entry: LogIndex?
        /// The highest index that another member has applied.
        var appliedElsewhere = LogIndex.zero
    }

    /// The last entry that is exempt from the timeout, because a restart would only repeat its work.
    var exemptThrough = LogIndex.zero
    private var last = Reading(steps: [:])
    /// The time at which each part's timeout began. A part that need not make progress has no entry.
    private var waitingSince: [Part: Duration] = [:]

    /// Records a reading. The caller must then ping the parts, so that idle ones make progress too.
    /// - Parameter now: The time on any monotonic clock.
    mutating func record(_ reading: Reading, at now: Duration) {
        for part in Part.allCases where reading.steps[part] != last.steps[part] || waitingSince[part] == nil {
            waitingSince[part] = now
        }
        if reading.entry.map({ $0 <= exemptThrough || $0 > reading.appliedElsewhere }) ?? true {
            waitingSince[.stateMachine] = nil
        }
        last = reading
    }

    /// Returns the parts that have made no progress for `limit`, given the current reading.
    func hungParts(in reading: Reading, for limit: Duration, at now: Duration) -> [Part] {
        let parts = Part.allCases.filter { part in
            reading.steps[part] == last.steps[part] && waitingSince[part].map { now - $0 >= limit } ?? false
        }
        // The event loop forwards the pings, so its hang explains that of the other parts.
        return parts.contains(.eventLoop) ? [.eventLoop] : parts
    }
}
