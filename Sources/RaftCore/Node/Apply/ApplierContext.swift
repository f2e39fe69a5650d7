import RaftMembership
import RaftTracing

/// The dependencies of an applier: its queue, its log, and its channel to the driver.
struct ApplierContext {
    /// The queue on which the applier runs.
    var queue: any SerialQueue
    /// Whether that is the driver's queue.
    var isInline = false
    var storage: any LogStorage
    var options = EngineOptions()
    /// This node's clock. The results of commands must not depend on it, except in tests that break this rule on
    /// purpose.
    var clock: @Sendable () -> UInt64 = { 0 }
    /// A cheaper clock that only ticks; nil if `clock` must be read after each entry.
    var tick: (@Sendable () -> UInt64)?
    var tracer = RaftTracer.silent
    /// The last entry of the log at the start.
    var lastAtStart: LogIndex?
    /// This process; nil if the applier belongs to no running node.
    var ownRun: MemberRun?
    /// The check of an in-memory state against the previous program; nil if there is none (rule C20).
    var replayCheck: ReplayCheck?
    /// The source of the callers' threads, which also gathers their calls; nil if the applier has only its queue.
    var mailbox: Mailbox?
    /// The queue for the timeouts of readers; nil if commands do not wait for them (rule P14).
    var alarms: (any TimedQueue)?
    /// Posts mail to the driver.
    var report: @Sendable (Mail) -> Void
}

/// The objects through which an applier serves calls. The driver and other threads use them too.
struct ApplierCalls {
    /// The second check of reads (rule R4); nil where no proof can expire.
    var gate: ReadGate?
    /// The calls whose commands this node has forwarded.
    var forwarded = ForwardedCalls()
    var streams = StreamHub { _ in }
    /// Computes the digests that entries ask for; nil where no client can ask for them.
    var digests: StateDigests?
    var wakeUps = WakeUps()
}

/// The gauges and counters that an applier writes, and other threads read.
struct ApplierGauges {
    var applied = AppliedGauge()
    var liveness = LivenessCounters()
    var tally = ProposalCounters()
    /// Records the state machine's work, so that the next start knows where this process has crashed (rule C12).
    var crashes = CrashCounter()
    var refusals = RefusalHistory()
}

/// The crash-loop check and the replay check, which can halt a state machine based on records of earlier processes.
struct StateMachineGuards: Sendable {
    /// The crashes at one entry (rule C12).
    var crashes: CrashCounter
    /// The state of the previous program (rule C20); nil for an on-disk state, or a log in memory.
    var replayCheck: ReplayCheck?
}
