import RaftMembership

/// Detects a split brain among the nodes that this node's settings list, but its configuration does not (rule M9).
///
/// No connection to these nodes exists, so two clusters that were recovered from one would never meet. The leader
/// probes their addresses, and the transport reports those that answer as a `Namesake`: same cluster name, different
/// cluster identity.
struct NamesakeSearch {
    /// The time between two probes, in nanoseconds. A transport remembers a namesake for longer.
    private static let interval: UInt64 = 2_000_000_000

    private let transport: any Transport
    private let mailbox: Mailbox
    private let queue: any TimedQueue
    private var isScheduled = false

    init(transport: any Transport, mailbox: Mailbox, queue: any TimedQueue) {
        self.transport = transport
        self.mailbox = mailbox
        self.queue = queue
    }

    /// Schedules the next probes, if there is a node to probe.
    mutating func schedule(among configured: [NodeID: [String]], _ engine: RaftEngine, at now: Instant) {
        guard !isScheduled, !nonMembers(among: configured, engine).isEmpty else { return }
        isScheduled = true
        queue.schedule(ClosureJob { [mailbox] in mailbox.post(.peer(.namesakeSearch)) }, at: now + Self.interval)
    }

    mutating func run(among configured: [NodeID: [String]], _ engine: RaftEngine, at now: Instant) {
        isScheduled = false
        for id in nonMembers(among: configured, engine) where engine.role == .leader {
            for address in configured[id] ?? [] { _ = transport.identifyNode(at: address, expecting: id) { _ in } }
        }
        schedule(among: configured, engine, at: now)
    }

    private func nonMembers(among configured: [NodeID: [String]], _ engine: RaftEngine) -> [NodeID] {
        guard engine.isVoter, !engine.hasFailed else { return [] }
        return configured.keys.sorted().filter { engine.membership.slot(of: $0) == nil }
    }
}
