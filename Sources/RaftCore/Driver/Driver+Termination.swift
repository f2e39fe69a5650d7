import RaftMembership
import RaftTracing

// Stops the node, after a failure or on request. All pending calls end then (rules W1, R3).
extension Driver {
    /// Stops the node after a failure. Other nodes may still commit entries that it has appended.
    func fail(_ cause: NodeFailure) {
        let (reason, kind, code) = (cause.reason, cause.event, cause.code)
        guard failure == nil else { return }
        let error = RaftError(code, reason)
        handOver()
        failure = error
        tracer.critical(kind, "node \(engine.member.id) stops: \(reason)", fields: [.reason(reason)])
        // Keep only the effects from before the failure: `endCalls` ends all pending calls below.
        let ordered = engine.takeEffects()
        engine.fail(because: reason)
        engine.effects = ordered
        endCalls(
            unknown: RaftError(.unknown, "the node stopped before the command was committed: \(reason)"),
            rejected: failureForCalls(error))
        onFailure(error)
    }

    /// Requests an orderly stop of the node. Any thread may call this; `completion` runs when storage is closed.
    package func requestStop(_ completion: @escaping @Sendable () -> Void) { post(.stop(completion)) }

    func failureForCalls(_ failure: RaftError) -> RaftError {
        failure.code == .stopped ? failure : RaftError(.stopped, "this node has stopped itself: \(failure.message)")
    }

    func stop(_ completion: @escaping @Sendable () -> Void) {
        guard !isStopped else {
            completion()
            return
        }
        // Carry out all earlier effects first. Storage is closed after them.
        repeat {
            execute()
            flushStorage()
        } while !engine.effects.isEmpty
        handOver()
        publish()
        isStopped = true
        let error = RaftError(.stopped, "the node is shutting down")
        if failure == nil { failure = error }
        engine.health.fail()
        engine.failReads(.fenced)
        // `endCalls` ends all pending calls below.
        engine.effects.removeAll()
        endCalls(
            unknown: RaftError(.unknown, "the node was shut down before the command was committed"), rejected: error)
        observers.subscribers.finish()
        snapshotWork.cancel()
        // Close storage after the applier's last request: nothing uses storage then.
        submit(.finish { [storage] in storage.close(completion) })
    }

    private func endCalls(unknown: RaftError, rejected: RaftError) {
        for waiter in calls.proposals.take(after: .zero) { proposalTally.fail(waiter.proposal, unknown) }
        failForwarded(calls.forwarding.calls.take(), sent: unknown, unsent: rejected)
        let waiting = calls.reads.sorted { $0.key < $1.key }
        observers.tally.reads.failed &+= UInt64(waiting.count)
        calls.reads = [:]
        for (_, read) in waiting { read.fail(rejected) }
        spans?.endAll(rejected.message)
        for (_, call) in calls.administration { call.completion(.failure(call.outlivesNode ? unknown : rejected)) }
        calls.administration = []
    }
}
