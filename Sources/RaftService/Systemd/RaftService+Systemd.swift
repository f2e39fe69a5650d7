#if os(Linux)
import FoundationEssentials
import RaftTracingJournald

extension RaftService {
    /// Runs with systemd and journald, if this process has them.
    func runUnderSystemd() async throws {
        let process = ProcessInfo.processInfo
        if JournaldSink.isAvailable, JournaldSink.standardErrorIsJournal {
            raft.tracer.replaceLogger {
                JournaldSink(identifier: process.processName, fallback: StandardErrorSink(format: .text))
            }
        }
        try await run(under: ServiceEnvironment(variables: process.environment))
    }

    /// Runs, and reports the node's state to a service manager.
    func run(under environment: ServiceEnvironment) async throws {
        let reporter = ServiceReporter(environment, tracer: raft.tracer, pulse: raft.liveness)
        reporter.start()
        defer { reporter.end() }
        try await run(
            didListen: { await reporter.reportWhenServing(self.raft, health: self.metrics.health) },
            willStop: reporter.stop)
    }
}
#endif
