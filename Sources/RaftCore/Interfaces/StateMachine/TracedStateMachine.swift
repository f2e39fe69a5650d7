public import RaftTracing

/// A state machine that records events and spans with the tracer of its node.
///
/// Every member records the events of a command. A span of `RaftTracer.withSpan` is recorded once, on the member where
/// the caller of a traced command or query waits. Queries of remote clients have spans only if the state is on disk,
/// and is not read from copies.
///
/// The tracer differs between nodes, so it is not a part of the state: no output and no snapshot may depend on it.
public protocol TracedStateMachine: StateMachine {
    /// Gives the state machine the tracer to use from now on. Its level is that of the module `machine`.
    ///
    /// A ``StoredStateMachine`` gets one call, before its first command or read. A state machine in memory gets more,
    /// between commands: after each restore, and when it has replayed its log at startup. Until then its tracer drops
    /// events, so that a restart does not repeat them.
    mutating func useTracer(_ tracer: RaftTracer)
}

extension StateMachine {
    /// Gives a tracer to a ``TracedStateMachine``, and does nothing for any other.
    package mutating func offerTracer(_ tracer: RaftTracer) {
        guard var traced = self as? any TracedStateMachine else { return }
        traced.useTracer(tracer)
        if let changed = traced as? Self { self = changed }
    }
}
