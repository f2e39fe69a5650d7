import RaftMembership
import RaftTracing

// Gives a `TracedStateMachine` its tracer, and every state machine the trace of each command.
extension Applier {
    /// Gives the state machine its tracer: one without events while it replays old entries.
    func handOutTracer() {
        state.tracesCommands = tracer.hasSpans
        guard RaftTracer.isCompiledIn(.critical), machine is any TracedStateMachine else { return }
        let scoped = tracer.scoped(to: "machine")
        machine.offerTracer(state.repeatsThrough == nil ? scoped : scoped.withoutEvents)
        state.tracesCommands = state.repeatsThrough != nil || tracer.hasSpans
    }

    /// Calls `execute` within the trace of the proposal. It is a detour, so that other nodes pay only for one flag.
    @inline(never)
    func executeTraced(_ position: Int, of batch: EntryBatch, _ proposal: Proposal?, of call: CommandInSession?) throws
    {
        if let last = state.repeatsThrough, batch.firstIndex + position > last {
            state.repeatsThrough = nil
            handOutTracer()
        }
        let tracesNext = exchange(&state.tracesCommands, with: false)
        defer { state.tracesCommands = tracesNext }
        // Without a context, a `withSpan` in `apply` would start a new trace for each entry on each node.
        try tracer.withTrace(proposal?.trace ?? .unsampled) { try execute(position, of: batch, proposal, of: call) }
    }
}
