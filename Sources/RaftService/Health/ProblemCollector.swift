package import RaftCore
import RaftFiles
package import RaftNetwork
import RaftPlatform
import RaftTracing
import Synchronization

/// Asks all sources of a node's problems, and keeps their history. Any thread may add a source.
package final class ProblemCollector: Sendable {
    /// The sources that the node's parts add after its start.
    private struct Sources {
        var certificates: [Certificates] = []
        var gateways: (@Sendable () -> [RaftProblem])?
        var settingsProblem: RaftProblem?
    }

    private struct History {
        var found = NodeProblems()
        var forecasts: HostForecasts
    }

    private let machineProblems: @Sendable () -> [RaftProblem]
    private let tracer: RaftTracer
    private let sources = Mutex(Sources())
    /// It has a lock of its own, so that adding a source never waits for a collection.
    private let history: Mutex<History>

    init(of raft: Raft<some StateMachine>) {
        machineProblems = raft.machineProblems
        tracer = raft.tracer
        history = Mutex(History(forecasts: HostForecasts(of: raft)))
    }

    /// The certificates whose expiry is reported.
    var certificates: [Certificates] { sources.withLock { $0.certificates } }

    /// Includes certificates in the metric of the earliest expiry, and in the warnings of it and of a failed reload.
    package func reportExpiry(of certificates: Certificates) {
        sources.withLock { $0.certificates.append(certificates) }
    }

    /// Sets or removes the function that returns the problems of the gateways. It must not block.
    package func setGatewayProblems(_ problems: (@Sendable () -> [RaftProblem])?) {
        sources.withLock { $0.gateways = problems }
    }

    /// Sets the warning that a reload has rejected the settings; nil after one that has succeeded.
    package func setSettingsProblem(_ problem: RaftProblem?) { sources.withLock { $0.settingsProblem = problem } }

    /// Returns the present problems, and logs those that have begun or are resolved.
    /// - Parameters:
    ///   - views: The problems that the node has with the snapshots and digests of its state machine.
    ///   - disk: The last measurement of the disk of the data directory.
    func collect(_ metrics: RaftMetrics, views: [RaftProblem], disk: DiskSpace?, at now: Duration) -> NodeProblems {
        let sources = sources.withLock { $0 }
        var sample = NodeProblems.Sample(
            metrics: metrics.stateMachine, stored: machineProblems(), views: views, gateways: sources.gateways?() ?? [],
            memory: MemoryLimits.measure())
        if let problem = NodeProblems.problem(ofIdempotencyKeys: metrics) {
            sample.views.append(problem)
        }
        if let problem = sources.settingsProblem {
            sample.host.append(problem)
        }
        return history.withLock { history in
            sample.host += history.forecasts.problems(metrics, certificates: sources.certificates, disk: disk, at: now)
            history.found.record(sample, at: now, tracer: tracer)
            return history.found
        }
    }
}
