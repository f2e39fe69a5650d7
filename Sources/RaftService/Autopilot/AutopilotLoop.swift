import RaftPlatform

/// Calls the autopilot's policy once a second while the node leads, and makes the changes that it asks for (rule M13).
struct AutopilotLoop<Machine: StateMachine>: Sendable {
    /// The limit for one change, so that a node that hangs does not hold up the changes for others.
    private static var changeTimeout: Duration { .seconds(60) }

    let raft: Raft<Machine>
    let options: AutopilotOptions
    let discoverer: Discoverer
    let health: HealthMonitor

    /// Runs until the task is cancelled.
    func run() async {
        var policy = AutopilotPolicy(options)
        var pause = Duration.zero
        while (try? await Task.sleep(for: pause)) != nil {
            let view = await raft.leaderView()
            health.setAutopilotWait(await step(&policy, view))
            // Nodes often stop together, and each has only seconds to hand over its vote (rule M15).
            pause = view?.hasStoppingMember == true ? .milliseconds(50) : .seconds(1)
        }
    }

    /// Makes at most one change, and returns what the autopilot waits for.
    private func step(_ policy: inout AutopilotPolicy, _ view: LeaderView?) async -> String? {
        guard let view else { return nil }
        switch policy.decide(view, candidates: discoverer.candidates) {
        case .idle: return nil
        case .wait(let condition): return condition
        case .change(let change):
            let peer = TraceField.peer(change.node.rawValue)
            raft.tracer.notice(.autopilotDecided, "\(change.reason)", fields: [peer, .reason(change.reason)])
            health.setAutopilotWait(change.reason)
            do {
                _ = try await withTimeout(Self.changeTimeout) {
                    try await raft.change(ChangeRequest(byAutopilot: change, on: view))
                }
                return nil
            } catch {
                if Task.isCancelled { return nil }
                let reason = (error as? RaftError)?.message ?? "\(error)"
                policy.recordFailure(of: change, reason: reason)
                let message = "\(change.reason); this failed: \(reason)"
                raft.tracer.warning(.autopilotFailed, "\(message)", fields: [peer, .reason(reason)])
                return message
            }
        }
    }
}

/// Returns the result of `body`, or cancels it after `timeout`.
/// - Throws: The error of `body`, or `RaftError` of code `timedOut`.
func withTimeout<Value: Sendable>(
    _ timeout: Duration, _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup(of: Value?.self) { group in
        group.addTask { try await body() }
        group.addTask {
            try await Task.sleep(for: timeout)
            return nil
        }
        defer { group.cancelAll() }
        guard case let value?? = try await group.next() else {
            throw RaftError(.timedOut, "there was no result within \(DurationText(timeout))")
        }
        return value
    }
}
