import RaftMembership
import RaftTracing

/// The open tracing spans of a node, for proposals, reads, elections and snapshots.
///
/// It exists only if spans are recorded. Work that is not sampled costs almost nothing: proposals are checked once per
/// batch, and only traced messages carry a context. Only the driver's queue uses this type. All lists are bounded, and
/// work beyond the limit is not traced.
final class OpenSpans {
    /// The maximum number of open spans of one kind, and of traced entries.
    static let limit = 1024
    /// The maximum number of open spans for messages to one peer.
    static let mostSent = 256
    /// The maximum number of links in the span of a batch.
    private static let mostLinks = 32

    struct Open {
        /// The log index that ends the span when it is durable, committed or applied.
        var through: LogIndex
        var span: OpenSpan
    }

    /// A traced entry, or the last entry of a traced message.
    struct Entry {
        var index: LogIndex
        var trace: TraceContext
    }

    struct Sent {
        var peer: NodeID
        var through: LogIndex
        var span: OpenSpan
    }

    let tracer: RaftTracer
    /// Traced entries that are not committed yet, in log order.
    var entries: [Entry] = []
    var persists: [Open] = []
    var commits: [Open] = []
    var applies: [Open] = []
    var sent: [Sent] = []
    var confirms: [(id: UInt64, span: OpenSpan)] = []
    var votes: [(candidate: NodeID, span: OpenSpan)] = []
    var answers: [OpenSpan] = []
    var changes: [(id: CallID, span: OpenSpan)] = []
    var election: OpenSpan?
    var snapshot: (order: UInt64, span: OpenSpan)?
    var outgoing: [(peer: NodeID, span: OpenSpan)] = []
    var incoming: (id: SnapshotID, span: OpenSpan)?
    /// The sender and the trace of the last message with a piece of a snapshot.
    var offered: (peer: NodeID, trace: TraceContext)?

    /// Creates an empty list of spans. Returns nil if spans are not recorded.
    init?(_ tracer: RaftTracer) {
        guard tracer.hasSpans else { return nil }
        self.tracer = tracer
    }

    // MARK: Entries

    /// Starts spans for proposals that the leader has appended as one batch.
    func appended(_ proposals: some Collection<Proposal>, from first: LogIndex, term: Term) {
        let last = first + (proposals.count - 1)
        var traces: [TraceContext] = []
        for (position, proposal) in proposals.enumerated() {
            guard let trace = proposal.trace, entries.count < Self.limit else { continue }
            entries.append(Entry(index: first + position, trace: trace))
            // Proposals of one call share a context.
            if traces.last != trace { traces.append(trace) }
        }
        begin(traces, through: last, count: proposals.count, term)
    }

    /// Starts spans for entries up to `id` that have no proposal here: a configuration, or forwarded commands.
    func appended(_ trace: TraceContext, at id: LogID, count: Int = 1) {
        guard entries.count < Self.limit, entries.last.map({ $0.index < id.index }) ?? true else { return }
        entries.append(Entry(index: id.index, trace: trace))
        begin([trace], through: id.index, count: count, id.term)
    }

    private func begin(_ traces: [TraceContext], through last: LogIndex, count: Int, _ term: Term) {
        let fields: [TraceField] = [.index(last.rawValue), .count(count), .term(term.rawValue)]
        begin(.persist, of: traces, through: last, fields, in: &persists)
        begin(.commit, of: traces, through: last, fields, in: &commits)
    }

    func begin(
        _ name: SpanName, of traces: [TraceContext], through last: LogIndex, _ fields: [TraceField],
        in open: inout [Open]
    ) {
        // The spans must be in the order in which they end.
        guard open.count < Self.limit, open.last.map({ $0.through <= last }) ?? true else { return }
        if let span = start(name, of: traces, fields) { open.append(Open(through: last, span: span)) }
    }

    /// Starts one span for several traces: a child of the first trace, with links to the others.
    func start(_ name: SpanName, of traces: [TraceContext], _ fields: [TraceField]) -> OpenSpan? {
        guard let first = traces.first else { return nil }
        return tracer.startSpan(name, in: first, links: traces.dropFirst().prefix(Self.mostLinks), fields)
    }

    /// Ends the spans of entries that are now durable, committed or applied.
    func follow(_ engine: RaftEngine) {
        for answer in answers { tracer.end(answer) }
        answers.removeAll()
        end(&persists, through: engine.log.flushed)
        if isBeyond(engine.log.last.index) { lost(after: engine.log.last.index) }
        end(&commits, through: engine.commitIndex)
        apply(through: engine.commitIndex)
        end(&applies, through: engine.appliedIndex)
        guard !sent.isEmpty || !outgoing.isEmpty, engine.role != .leader else { return }
        for span in sent.map(\.span) + outgoing.map(\.span) { end(span, "the node is no longer the leader") }
        sent.removeAll()
        outgoing.removeAll()
    }

    private func end(_ open: inout [Open], through index: LogIndex) {
        var count = 0
        while count < open.count, open[count].through <= index {
            tracer.end(open[count].span)
            count += 1
        }
        if count > 0 { open.removeFirst(count) }
    }

    private func apply(through index: LogIndex) {
        guard let first = entries.first, first.index <= index else { return }
        let ready = entries.prefix { $0.index <= index }
        var traces: [TraceContext] = []
        for entry in ready where traces.last != entry.trace { traces.append(entry.trace) }
        let last = ready.last?.index ?? index
        begin(.apply, of: traces, through: last, [.index(last.rawValue)], in: &applies)
        entries.removeFirst(ready.count)
    }

    private func isBeyond(_ index: LogIndex) -> Bool {
        [persists.last?.through, commits.last?.through, entries.last?.index].contains { $0.map { $0 > index } ?? false }
    }

    /// Ends the spans of entries after `index`, because the log does not contain them any more. The outcome of their
    /// commands is unknown here.
    func lost(after index: LogIndex) {
        entries.removeAll { $0.index > index }
        for open in (persists + commits) where open.through > index {
            tracer.fail(open.span, because: "the entries were replaced by another leader's, or the disk was full")
        }
        persists.removeAll { $0.through > index }
        commits.removeAll { $0.through > index }
    }

    // MARK: Ends

    func end(_ span: OpenSpan, _ why: String?) {
        if let why {
            tracer.fail(span, because: why, [.outcome("failed")])
        } else {
            tracer.end(span, [.outcome("done")])
        }
    }

    /// Ends all open spans, because the node stops.
    func endAll(_ reason: String) {
        let open =
            persists.map(\.span) + commits.map(\.span) + applies.map(\.span) + sent.map(\.span) + confirms.map(\.span)
            + votes.map(\.span) + answers + changes.map(\.span) + outgoing.map(\.span)
            + [election, snapshot?.span, incoming?.span].compactMap { $0 }
        for span in open { tracer.fail(span, because: reason) }
        entries = []
        persists = []
        commits = []
        applies = []
        sent = []
        confirms = []
        votes = []
        answers = []
        changes = []
        outgoing = []
        election = nil
        snapshot = nil
        incoming = nil
        offered = nil
    }
}
