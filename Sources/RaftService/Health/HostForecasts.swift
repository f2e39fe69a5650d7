import RaftClient
import RaftCore
import RaftNetwork
import RaftPlatform
import RaftTransportUnix

/// The warnings of a node that works now, but may not for long: of its credentials, syncs, descriptors and disk.
struct HostForecasts {
    private var syncs: SlowSyncs
    private let replacementShortfall: @Sendable (DiskSpace) -> UInt64
    private let transportProblems: (@Sendable () -> [RaftProblem])?

    init(of raft: Raft<some StateMachine>) {
        syncs = SlowSyncs(electionTimeout: raft.options.electionTimeout.lowerBound)
        replacementShortfall = { raft.replacementShortfall(on: $0) }
        transportProblems = (raft.host.transport as? ChannelTransport)?.problems
    }

    /// Returns the present warnings. It touches no file, because the disk may hang.
    /// - Parameter disk: The last measurement of the disk of the data directory.
    mutating func problems(_ metrics: RaftMetrics, certificates: [Certificates], disk: DiskSpace?, at now: Duration)
        -> [RaftProblem]
    {
        syncs.record(metrics.storageCommit, bytes: metrics.batchBytes.sum, at: now)
        let descriptors = Self.descriptorProblem(limit: sysconf(Int32(_SC_OPEN_MAX))) { fcntl($0, F_GETFD) >= 0 }
        let found = [
            certificates.compactMap(\.expiryProblem).first, syncs.problem, descriptors,
            disk.flatMap { Self.sizeProblem(shortfall: replacementShortfall($0)) },
        ]
        return certificates.compactMap(\.reloadProblem) + found.compactMap { $0 } + (transportProblems?() ?? [])
    }

    /// Returns a problem if nine tenths of the file descriptors are open.
    ///
    /// Listing them would itself need a descriptor, so this samples a hundred numbers. The system assigns the lowest
    /// free one, so the first few from the top usually decide.
    static func descriptorProblem(limit: Int, isOpen: (Int32) -> Bool) -> RaftProblem? {
        guard (1...Int(Int32.max)).contains(limit) else { return nil }
        var free = 0
        for percent in (0..<100).reversed() where !isOpen(Int32(limit * percent / 100)) {
            free += 1
            guard free <= 10 else { return nil }
        }
        return RaftProblem(
            "file descriptors are running out: about \(100 - free) % of \(limit) are open",
            advice: "raise the limit (LimitNOFILE= in the unit, or ulimit -n), or close connections")
    }

    private static func sizeProblem(shortfall: UInt64) -> RaftProblem? {
        guard shortfall > 0 else { return nil }
        return RaftProblem(
            "the state is too large to install on an empty disk of this size, by about "
                + Diagnosis.text(bytes: shortfall),
            advice: "grow the volumes, or delete data, because a member that replaces this one may not be able to join")
    }
}

/// Detects syncs of the log that keep taking half of the election timeout. A vote needs a sync, so the next election
/// may then fail, although the present leader works.
///
/// The warning begins, and ends, only after three measurements in a row that span ten seconds. A time without a sync is
/// no measurement, so the pulses of an idle cluster are enough.
struct SlowSyncs {
    private(set) var problem: RaftProblem?
    private let electionTimeout: Duration
    /// The totals at the last measurement.
    private var last: (count: UInt64, nanoseconds: UInt64, bytes: UInt64) = (0, 0, 0)
    /// The latest measurements, if they all contradict `problem`.
    private var streak: (count: Int, since: Duration)?

    init(electionTimeout: Duration) { self.electionTimeout = electionTimeout }

    /// Records the durations of all syncs since the start, and the size of their entries.
    mutating func record(_ syncs: RaftHistogram, bytes: UInt64, at now: Duration) {
        guard syncs.count > last.count else { return }
        // A vote is small, so each mebibyte of a large batch counts as another sync.
        let count = syncs.count - last.count + (bytes &- last.bytes) >> 20
        let mean = Duration.nanoseconds((syncs.sum &- last.nanoseconds) / count)
        last = (syncs.count, syncs.sum, bytes)
        let found = problem(ofSyncTime: mean)
        let (length, since) = streak ?? (0, now)
        let agrees = (found == nil) == (problem == nil)
        if agrees || (length >= 2 && now - since >= .seconds(10)) {
            problem = found
            streak = nil
        } else {
            streak = (length + 1, since)
        }
    }

    private func problem(ofSyncTime time: Duration) -> RaftProblem? {
        guard time >= electionTimeout / 2 else { return nil }
        return RaftProblem(
            "an fsync takes \(time.milliseconds) ms, too long for an election timeout of "
                + "\(electionTimeout.milliseconds) ms",
            advice: "check the disk, or raise raft.election on all nodes, because each vote waits for an fsync")
    }
}
