import RaftCore
import RaftMembership
import TestHelpers
import Testing

@Suite("The terms of a compacted log")
struct TermRunsTests {
    /// A simple log as an array, for comparison.
    struct Naive {
        var base: LogID
        var entries: [LogID]

        /// Removes the entries up to `position`, or all entries if `position` is not in the log.
        mutating func purge(through position: LogID) {
            guard position.index > base.index else { return }
            entries = entries.contains(position) ? entries.filter { $0.index > position.index } : []
            base = position
        }

        var runs: TermRuns {
            var runs = TermRuns(base: base)
            for id in entries { runs.append(id) }
            return runs
        }
    }

    /// Returns every log of at most six entries (four in `make test`) whose term increases by at most two per entry.
    static func logs(on base: LogID) -> [Naive] {
        var logs = [Naive(base: base, entries: [])]
        for log in 0... {
            guard log < logs.count, logs[log].entries.count < (isProving ? 6 : 4) else { break }
            let last = logs[log].entries.last ?? base
            for rise in 0...2 as ClosedRange<UInt64> where last.term.rawValue + rise > 0 {
                var longer = logs[log]
                longer.entries.append(LogID(term: Term(last.term.rawValue + rise), index: last.index.next))
                logs.append(longer)
            }
        }
        return logs
    }

    @Test(
        "A purge has the same result as on a plain list, for each short log and position (L4, L5, L12, S10)",
        arguments: [LogID.zero, LogID(term: 2, index: 4)])
    func purge(base: LogID) {
        var checked = 0
        for log in Self.logs(on: base) {
            let last = log.entries.last ?? base
            for index in 0...last.index.rawValue + 2 {
                for term in 0...last.term.rawValue + 1 {
                    let position = LogID(term: Term(term), index: LogIndex(index))
                    var purged = log.runs
                    var expected = log
                    purged.purge(through: position)
                    expected.purge(through: position)
                    checked += 1
                    if purged == expected.runs, Self.reads(purged, as: expected) { continue }
                    Issue.record("\(log) purged through \(position) is \(purged)")
                    return
                }
            }
        }
        #expect(checked > (isProving ? 20_000 : 1_000))
    }

    private static func reads(_ runs: TermRuns, as log: Naive) -> Bool {
        guard runs.base == log.base, runs.last == log.entries.last ?? log.base else { return false }
        for index in 0...log.base.index.rawValue + 10 {
            let index = LogIndex(index)
            let entry = index == log.base.index ? log.base : log.entries.first { $0.index == index }
            guard runs.term(at: index) == entry?.term else { return false }
        }
        return true
    }

    @Test("Two purges have the same result as one, and the log can then be appended to and truncated")
    func further() {
        for log in Self.logs(on: .zero) where log.entries.count == 6 {
            var twice = log.runs
            var once = log.runs
            twice.purge(through: log.entries[1])
            twice.purge(through: log.entries[3])
            once.purge(through: log.entries[3])
            guard twice == once else {
                Issue.record("\(log)")
                return
            }
            var cut = once
            cut.truncate(after: log.entries[4].index)
            cut.append(log.entries[5])
            cut.truncate(after: log.entries[3].index)
            cut.append(log.entries[4])
            cut.append(log.entries[5])
            guard cut == once else {
                Issue.record("\(log) after truncating and appending again is \(cut)")
                return
            }
        }
    }
}
