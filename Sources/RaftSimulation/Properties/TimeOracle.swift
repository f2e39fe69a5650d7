import RaftCore
import RaftMembership

/// The true time at which each entry was appended, to check the log's time against it (rule K3).
struct TimeOracle {
    /// The commands that timers have had. They are in the log although no client has proposed them (rule K4).
    var timerCommands: Set<[UInt8]> = []
    /// The time on a clock that is as fast as any node's may be, when a leader appended each entry.
    private var appended: [LogID: UInt64] = [:]
    /// The log's time of each entry that a state machine has reached.
    private var applied: [LogIndex: UInt64] = [:]
    /// The sum of the jumps of clocks that a leader cannot tell from a short delay.
    private var jumps: UInt64 = 0

    mutating func clockJumped(by span: UInt64, _ options: EngineOptions) {
        if span <= options.electionTimeout.upperBound { jumps += span }
    }

    mutating func recordAppendedEntries(by leader: RaftEngine, after last: LogIndex, at now: Instant) {
        for index in last.rawValue..<leader.log.last.index.rawValue {
            let id = LogID(term: leader.term, index: LogIndex(index + 1))
            if leader.log.hasOnlyPulses(after: id.index.previous, through: id.index) {
                // A pulse must have the time of the entry before it (H5).
                appended[id] = appended[LogID(term: id.term, index: id.index.previous)]
            } else {
                // Clocks are at most a tenth fast.
                appended[id] = now.rawValue + now.rawValue / 10 + jumps
            }
        }
    }

    /// Returns what is wrong with the time that a state machine gets for an entry; nil if it is right.
    mutating func fault(in entry: EntryPosition, _ terms: TermRuns) -> String? {
        let index = entry.index
        let time = entry.time.nanoseconds
        if let known = applied.updateValue(time, forKey: index) {
            return known == time ? nil : "entry \(index) has the time \(time) ns, but \(known) ns on another node"
        }
        guard let before = applied[index.previous] else { return nil }
        guard time >= before else { return "the log's time goes back by \(before - time) ns at entry \(index)" }
        func trueTime(_ index: LogIndex) -> UInt64? {
            terms.term(at: index).flatMap { appended[LogID(term: $0, index: index)] }
        }
        // Each reading of a simulated clock is rounded.
        guard let first = trueTime(index.previous), let second = trueTime(index), time - before > second - first + 1000
        else { return nil }
        return
            "the log's time advances by \(time - before) ns to entry \(index), but at most \(second - first) ns passed"
    }
}

extension SafetyProperties {
    func checkTime(of entry: EntryPosition, on node: NodeID) {
        if let fault = times.fault(in: entry, committedTerms) { fail("K3", "node \(node): \(fault)") }
    }
}
