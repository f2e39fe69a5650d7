import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// The state of the cluster's archive, as its archiver reports it to the leader. Any thread may use it.
final class ArchiveProgress: Sendable {
    private struct State {
        /// The latest report, and the time on the steady clock at which this node has learned of it.
        var latest: (status: ArchiverStatus, time: Duration)?
        var restorableIndex: LogIndex?
        var restorableTime: UInt64?
        /// An earlier commit index, whose time counts once the archive has reached it.
        var goal: (index: LogIndex, time: UInt64)?
    }

    /// The silence after which the archiver counts as stopped, and no longer keeps an operator's compaction from
    /// purging entries. It outlasts a failover.
    private static let holdTime = Duration.seconds(60)

    private let clock: @Sendable () -> Duration
    private let state = Mutex(State())

    /// - Parameter clock: A steady clock, which tests replace.
    init(clock: @escaping @Sendable () -> Duration = { .nanoseconds(MonotonicClock.nanoseconds()) }) {
        self.clock = clock
    }

    /// The last index that can be restored, as last reported to this node; nil if nothing was, or it is retired.
    var restorableIndex: LogIndex? {
        state.withLock { $0.latest?.status.report.isRetired == true ? nil : $0.restorableIndex }
    }
    /// The time up to which all committed entries can be restored, in milliseconds since 1970.
    var restorableTime: UInt64? { state.withLock { $0.restorableTime } }
    /// The last index that a running archiver has stored; nil if there is none.
    var storedIndex: LogIndex? { status?.report.stored }

    /// The latest report to any member; nil if there was none.
    ///
    /// An old report becomes one of a failure. Members pass that on, so the warning survives a rolling restart.
    var status: ArchiverStatus? {
        guard let (status, time) = state.withLock({ $0.latest }) else { return nil }
        guard clock() - time >= Self.holdTime, status.report.isRetired != true else { return status }
        let failure = status.report.failure ?? "it has not reported for more than a minute"
        return ArchiverStatus(
            ReportArchive(cluster: status.report.cluster, failure: failure), term: status.term, number: status.number)
    }

    /// Records a report to this node, which leads.
    /// - Parameter timeOfDay: The time in milliseconds since 1970.
    func record(_ report: ReportArchive, term: Term, commitIndex: LogIndex, timeOfDay: UInt64) {
        var report = report
        report.failure = report.failure.map {
            String(decoding: $0.utf8.prefix(RaftProblem.maximumTextBytes), as: UTF8.self)
        }
        state.withLock { state in
            let number = (state.latest?.status.number ?? 0) &+ 1
            state.latest = (ArchiverStatus(report, term: term, number: number), clock())
            // A new leader's commit index may still be too low.
            guard let index = report.restorable, index <= commitIndex else { return }
            state.restorableIndex = index
            if let goal = state.goal, index < goal.index { return }
            state.restorableTime = index == commitIndex ? timeOfDay : state.goal?.time
            state.goal = (commitIndex, timeOfDay)
        }
    }

    /// Adopts the report that another member or an earlier process knows, if it is later.
    func merge(_ other: ArchiverStatus) {
        state.withLock { state in
            // After a recovery, the data directory has a report to the former cluster, whose terms mean nothing here.
            if let own = state.latest?.status, own.report.cluster == other.report.cluster,
                (own.term, own.number) >= (other.term, other.number)
            {
                return
            }
            state.latest = (other, clock())
        }
    }
}
