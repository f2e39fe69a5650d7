import RaftClient
import RaftCore
import RaftFiles
import RaftTracing

/// The problems of a node's state machine, gateways, memory and host, and the metrics of its state. It logs changes.
struct NodeProblems {
    /// The answers of all sources at one time.
    struct Sample {
        /// Empty while the state machine is busy, is being restored, or has halted.
        var metrics: [StateMachineMetric] = []
        /// The problems that a stored state machine names beside those of its metrics.
        var stored: [RaftProblem] = []
        /// The problems that the node has with the snapshots, digests and idempotency keys of its state machine.
        var views: [RaftProblem] = []
        var gateways: [RaftProblem] = []
        var memory: [MemoryLimits.Usage] = []
        var host: [RaftProblem] = []
    }

    /// The time for which a state machine's last answer counts, and after which the log tells of a problem's end. So a
    /// slow command does not hide a problem, and one that comes and goes does not flood the log.
    private static let holdTime = Duration.seconds(10)
    private static let maximumLogged = 32

    private(set) var problems: [ReportedProblem] = []
    private(set) var gauges: [ReportedGauge] = []
    private var lastAnswer: (metrics: [StateMachineMetric], time: Duration) = ([], .zero)
    /// The problems whose beginning is in the log, and whose end is not.
    private var logged: [(problem: ReportedProblem, lastSeen: Duration)] = []
    /// The last warning that the state may outgrow the memory.
    private var growthWarning: String?

    /// - Parameter now: The time on any steady clock.
    mutating func record(_ sample: Sample, at now: Duration, tracer: RaftTracer) {
        if !sample.metrics.isEmpty || now - lastAnswer.time >= Self.holdTime { lastAnswer = (sample.metrics, now) }
        let metrics = lastAnswer.metrics
        gauges = Array(metrics.compactMap(ReportedGauge.init).prefix(StateMachineMetric.Gauge.maximumCount))
        problems = Self.worst(sample.stored + metrics.compactMap(\.problem) + sample.views, of: .stateMachine)
        problems += Self.worst(sample.gateways, of: .gateway)
        problems += Self.worst(sample.host, of: .host)
        if let problem = Self.lowMemoryProblem(of: sample.memory) {
            problems.append(ReportedProblem(problem, of: .memory))
        }
        logChanges(at: now, tracer: tracer)
        if !sample.metrics.isEmpty { warnOfGrowth(sample, tracer: tracer) }
    }

    private static func worst(_ problems: [RaftProblem], of source: ReportedProblem.Source) -> [ReportedProblem] {
        let sorted = RaftProblem.Severity.allCases.flatMap { severity in problems.filter { $0.severity == severity } }
        return sorted.prefix(ReportedProblem.maximumCount).map { ReportedProblem($0, of: source) }
    }

    private mutating func logChanges(at now: Duration, tracer: RaftTracer) {
        for problem in problems {
            if let index = logged.firstIndex(where: { $0.problem.matches(problem) }) {
                logged[index] = (problem, now)
            } else if logged.count < Self.maximumLogged {
                logged.append((problem, now))
                let kind: EventKind =
                    switch problem.severity {
                    case .critical: .problemCritical
                    case .warning: .problemWarning
                    case .notice: .problemNotice
                    }
                tracer.event(kind, "\(problem.message); \(problem.advice)", fields: [.reason(problem.message)])
            }
        }
        for (problem, lastSeen) in logged where now - lastSeen >= Self.holdTime {
            tracer.notice(
                .problemResolved, "no longer reported: \(problem.message)", fields: [.reason(problem.message)])
        }
        logged.removeAll { now - $0.lastSeen >= Self.holdTime }
    }

    /// Returns the problem of a node whose last snapshot has failed.
    static func problem(ofFailedSnapshot reason: String) -> RaftProblem {
        RaftProblem(
            "the last snapshot has failed: \(reason)",
            advice: "remove the cause, or the log grows without limit and backups may fail; then retry on each such "
                + "node with raftctl --endpoint ADDRESS --no-follow snapshot")
    }

    /// Returns a problem if idempotency keys take over four fifths of their limit. Only a leader has it, because the
    /// limits of other members decide nothing (rule W12).
    static func problem(ofIdempotencyKeys metrics: RaftMetrics) -> RaftProblem? {
        let used = metrics.idempotencyKeyBytes
        let limit = metrics.idempotencyKeyLimit
        guard metrics.status.role == .leader, used >= limit || used > limit - limit / 5 else { return nil }
        let advice =
            "raise raft.idempotencyKeyBytes on all nodes, and restart one after the other; or find the caller that "
            + "sends so many keys. A lower raft.idempotencyKeyTimeout applies only to new keys"
        guard used < limit else {
            return RaftProblem(
                "writes with a new idempotency key fail, because the memory for keys is full", advice: advice,
                severity: .critical)
        }
        return RaftProblem(
            "the memory for idempotency keys is nearly full: they take \(used * 100 / limit)% of "
                + Diagnosis.text(bytes: UInt64(limit)),
            advice: advice)
    }

    // MARK: Memory

    /// Returns a problem if nine tenths of a limit are used.
    private static func lowMemoryProblem(of memory: [MemoryLimits.Usage]) -> RaftProblem? {
        guard let usage = memory.first(where: { $0.used >= $0.limit - $0.limit / 10 }) else { return nil }
        return RaftProblem(
            "memory is near the limit of \(usage.name): \(Diagnosis.text(bytes: usage.used)) of "
                + "\(Diagnosis.text(bytes: usage.limit)) are used",
            advice: "raise that limit, or delete data, because the process terminates when it runs out of memory")
    }

    /// Warns if the state may outgrow the memory: at the start, and when one of the limits changes.
    ///
    /// It is not a problem of the cluster, because most states stay far below their limit.
    private mutating func warnOfGrowth(_ sample: Sample, tracer: RaftTracer) {
        let limits = sample.metrics.compactMap(\.gauge).filter(\.isInMemory).map(\.limit)
        let total = limits.reduce(UInt128(0)) { $0 + UInt128(clamping: $1 ?? .max) }
        // While a snapshot is written or restored, a node may hold two states.
        guard let memory = sample.memory.min(by: { $0.limit < $1.limit }), total > memory.limit / 2 else {
            return growthWarning = nil
        }
        let growth = limits.contains(nil) ? "without limit" : "to \(Diagnosis.text(bytes: UInt64(clamping: total)))"
        let warning =
            "the state may outgrow the memory: it may grow \(growth) and needs twice its size, but this process is "
            + "limited by \(memory.name) to \(Diagnosis.text(bytes: memory.limit))"
        guard exchange(&growthWarning, with: warning) != warning else { return }
        tracer.warning(
            .memoryInsufficient, "\(warning); allow more memory, or set a lower limit for the state",
            fields: [.reason(warning)])
    }
}
