import DequeModule
import RaftMembership

/// The measured durations of one kind of operation.
struct Durations {
    /// A number of measurements, and their total in nanoseconds.
    struct Sum {
        var count: UInt64 = 0
        var total: UInt64 = 0

        var mean: UInt64? { count == 0 ? nil : total / count }
    }

    private(set) var histogram = RaftHistogram.durations
    private var last: UInt64 = 0
    private var longest: UInt64 = 0
    /// The sums at the last five calls of `mark`, oldest first.
    private var marks = [Sum](repeating: Sum(), count: 5)

    mutating func record(_ nanoseconds: UInt64, times: Int = 1) {
        histogram.record(nanoseconds, times: UInt64(times))
        last = nanoseconds
        longest = max(longest, nanoseconds)
    }

    /// Ends a period of measurement. The last five periods count as recent.
    mutating func mark() {
        marks.removeFirst()
        marks.append(since(Sum()))
    }

    var sinceLastMark: Sum { since(marks[marks.count - 1]) }

    private func since(_ mark: Sum) -> Sum {
        Sum(count: histogram.count &- mark.count, total: histogram.sum &- mark.total)
    }

    var latency: RaftStatus.Latency {
        RaftStatus.Latency(
            count: histogram.count, total: .nanoseconds(histogram.sum), last: .nanoseconds(last),
            longest: .nanoseconds(longest), recent: since(marks[0]).mean.map { .nanoseconds($0) })
    }
}

/// The latencies of writes, commits, applied entries and reads. They use the timestamps of the driver's iterations, so
/// that no additional clock reads are needed.
struct LatencyTracker {
    private(set) var writes = Durations()
    private(set) var commits = Durations()
    private(set) var applications = Durations()
    private(set) var confirmations = Durations()
    private var appended = Marks()
    private var ordered = Marks()
    private var reads = Marks()

    /// Records the duration of a write to storage.
    /// - Parameter order: the time when the oldest of these writes was requested.
    mutating func written(since order: Instant?, at now: Instant) {
        if let order { writes.record(now - order) }
    }

    /// Records when a batch of proposals was appended.
    /// - Parameter count: the number of proposals in the batch, which ends at `index`.
    mutating func appended(through index: LogIndex, count: Int = 1, at now: Instant) {
        appended.set(index.rawValue, at: now, count: count)
    }

    /// Records that all entries up to `index` are committed, and that the state machine can apply them.
    /// - Parameter count: the number of newly committed entries.
    mutating func committed(through index: LogIndex, count: Int = 1, at now: Instant) {
        appended.recordDurations(through: index.rawValue, at: now, into: &commits)
        ordered.set(index.rawValue, at: now, count: count)
    }

    /// Forgets the appended proposals, because this node will not commit them.
    mutating func abandoned() { appended = Marks() }

    mutating func applied(through index: LogIndex, at now: Instant) {
        ordered.recordDurations(through: index.rawValue, at: now, into: &applications)
    }

    mutating func readRequested(_ id: UInt64, at now: Instant) { reads.set(id, at: now, count: 1) }

    mutating func readConfirmed(_ id: UInt64, at now: Instant) {
        guard let requested = reads.removeStart(id) else { return }
        confirmations.record(now - requested)
    }

    mutating func readFailed(_ id: UInt64) { _ = reads.removeStart(id) }

    /// Ends a period of measurement. The driver calls this about once a second.
    mutating func mark() {
        writes.mark()
        commits.mark()
        applications.mark()
        confirmations.mark()
    }

    var values: RaftStatus.Latencies {
        RaftStatus.Latencies(
            write: writes.latency, commit: commits.latency, apply: applications.latency, read: confirmations.latency)
    }
}

/// The start times of operations, in ascending order of their positions. The list is bounded: when it is full, later
/// operations are not measured.
private struct Marks {
    private static let limit = 1024

    private var marks = Deque<(position: UInt64, at: Instant, count: Int)>()

    /// Records the start time of the operations up to `position`.
    /// - Parameter count: the number of these operations.
    mutating func set(_ position: UInt64, at now: Instant, count: Int) {
        guard marks.count < Self.limit, marks.isEmpty || marks[marks.count - 1].position < position else { return }
        marks.append((position, now, count))
    }

    mutating func recordDurations(through position: UInt64, at now: Instant, into durations: inout Durations) {
        while !marks.isEmpty, marks[0].position <= position {
            let mark = marks.removeFirst()
            durations.record(now - mark.at, times: mark.count)
        }
    }

    /// Removes the mark at `position` and returns its time. Usually it is the first one, because reads are mostly
    /// answered in order.
    mutating func removeStart(_ position: UInt64) -> Instant? {
        guard let last = marks.last, position <= last.position,
            let found = marks.firstIndex(where: { $0.position >= position }), marks[found].position == position
        else { return nil }
        return marks.remove(at: found).at
    }
}
