import RaftClient
package import RaftCore
import RaftMembership
import RaftNetwork
import RaftPlatform
import RaftTracing
import Synchronization

/// All metrics of a node: those of its `Raft`, its clients and its process. Can be used on any thread. It calls back on
/// its own thread, because the driver has no time to format reports.
package final class NodeMetrics: Sendable {
    /// A function that adds metrics to a report.
    package typealias Source = @Sendable (inout MetricReport) -> Void

    private final class Sources: Sendable {
        let all = Mutex<[Source]>([])
    }

    private let sources: Sources
    let clients: ClientCounters
    let entries = OfferedEntries()
    package let reports: SharedReport<RaftMetrics, MetricReport>
    /// The metrics in the text format of Prometheus.
    package let texts: SharedReport<MetricReport, String>
    /// The node's status for clients.
    let status: SharedReport<RaftStatus, RaftStatus>

    init(raft: Raft<some StateMachine>, tracer: RaftTracer, supervisor: SupervisorRunner) {
        let worker = WorkerThread(name: "raft-reports")
        let archive = supervisor.archive
        let sources = Sources()
        let clients = ClientCounters()
        // The start time, in seconds since 1970.
        let started = Double(WallClock.nanoseconds() / 1_000_000) / 1000
        let reports = SharedReport<RaftMetrics, MetricReport>(
            on: worker, ask: { raft.metrics(completion: $0) },
            make: { statistics in
                var report = MetricReport(statistics)
                report.add(.startTime, seconds: started)
                clients.add(to: &report)
                if let index = archive.restorableIndex { report.add(.archivedIndex, index.rawValue) }
                if let status = archive.status, status.report.isRetired != true {
                    report.add(.archiverFailing, UInt64(status.report.failure == nil ? 0 : 1))
                }
                for add in sources.all.withLock({ $0 }) { add(&report) }
                if let dropped = tracer.droppedRecords { report.add(.traceRecordsDropped, UInt64(max(0, dropped))) }
                if let dropped = tracer.droppedSpans { report.add(.spansDropped, UInt64(max(0, dropped))) }
                if let left = supervisor.problemCollector.certificates.map(\.timeToExpiry).min() {
                    report.add(.certificateExpiry, .real(left / .seconds(1)))
                }
                report.add(problems: supervisor.health.problems)
                return report
            })
        self.sources = sources
        self.clients = clients
        self.reports = reports
        texts = SharedReport(
            on: worker, ask: { reports.get($0) }, make: { PrometheusText.render($0) })
        status = SharedReport(on: worker, ask: { raft.status(completion: $0) }, make: { $0 })
    }

    /// Adds more metrics to each later report. `source` runs on the thread of the reports.
    package func addSource(_ source: @escaping Source) { sources.all.withLock { $0.append(source) } }

    package func report() async -> MetricReport { await reports.get() }
}

extension MetricReport {
    fileprivate mutating func add(problems: [ReportedProblem]) {
        for source in ReportedProblem.Source.allCases {
            for severity in RaftProblem.Severity.allCases {
                let count = problems.count { $0.source == source && $0.severity == severity }
                add(.problems, UInt64(count), labels: source.rawValue, severity.rawValue)
            }
        }
    }
}
