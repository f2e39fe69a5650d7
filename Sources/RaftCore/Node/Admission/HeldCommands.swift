import DequeModule
import RaftMembership

/// The commands that wait for the release of the write lock, bounded in number, size and time (rules P8, P11).
struct HeldCommands {
    /// The longest wait in nanoseconds.
    private static let timeout = WriteLockOptions().waitTimeout.nanoseconds

    private var proposals: Deque<(proposal: Proposal, deadline: Instant)> = []
    /// Messages with forwarded commands. Their senders repeat those that are dropped (rule W6).
    private var messages: Deque<(envelope: Envelope, deadline: Instant)> = []
    /// The number and the size of the commands in both queues.
    private(set) var count = 0
    private var bytes = 0

    var isEmpty: Bool { proposals.isEmpty && messages.isEmpty }

    /// The proposals in the order of their arrival.
    var waiting: some Collection<Proposal> { proposals.lazy.map(\.proposal) }

    var nextDeadline: Instant {
        min(proposals.first?.deadline ?? .distantFuture, messages.first?.deadline ?? .distantFuture)
    }

    /// Adds a proposal, or returns false if it exceeds a limit.
    mutating func add(_ proposal: Proposal, _ engine: RaftEngine, at now: Instant) -> Bool {
        guard reserve(count: 1, bytes: proposal.payload.count, engine) else { return false }
        proposals.append((proposal, now + Self.timeout))
        return true
    }

    /// Adds a message with forwarded commands, or returns false if it exceeds a limit.
    mutating func add(_ envelope: Envelope, _ engine: RaftEngine, at now: Instant) -> Bool {
        guard reserve(envelope, engine) else { return false }
        messages.append((envelope, now + Self.timeout))
        return true
    }

    /// Adds a message with the first pending commands of a member, or returns false if it exceeds a limit.
    ///
    /// If messages of that member are held, this one begins their retransmission. It replaces them and keeps their
    /// deadline, because duplicates would otherwise take the capacity of other writers.
    mutating func add(first envelope: Envelope, _ engine: RaftEngine, at now: Instant) -> Bool {
        guard let position = messages.firstIndex(where: { $0.envelope.from == envelope.from }) else {
            return add(envelope, engine, at: now)
        }
        let deadline = messages[position].deadline
        for (earlier, _) in messages where earlier.from == envelope.from {
            release(earlier)
        }
        messages.removeAll { $0.envelope.from == envelope.from }
        guard reserve(envelope, engine) else { return false }
        messages.insert((envelope, deadline), at: position)
        return true
    }

    func hasMessage(from member: Member) -> Bool { messages.contains { $0.envelope.from == member } }

    private mutating func reserve(_ envelope: Envelope, _ engine: RaftEngine) -> Bool {
        guard let entries = envelope.message.entries, !entries.isEmpty else { return false }
        return reserve(count: entries.count, bytes: entries.byteCount, engine)
    }

    private mutating func release(_ envelope: Envelope) {
        count -= envelope.message.entries?.count ?? 0
        bytes -= envelope.message.entries?.byteCount ?? 0
    }

    private mutating func reserve(count: Int, bytes: Int, _ engine: RaftEngine) -> Bool {
        let limit = engine.options.maximumUncommittedBytes - engine.uncommitted.bytes
        guard isEmpty || self.count + count <= engine.options.inboxCalls && self.bytes + bytes <= limit else {
            return false
        }
        self.count += count
        self.bytes += bytes
        return true
    }

    /// Removes and returns everything whose deadline is at most `time`, in the order of arrival.
    /// - Parameter limit: The most proposals to remove.
    mutating func remove(dueBy time: Instant, limit: Int = .max) -> (proposals: [Proposal], messages: [Envelope]) {
        var removed: (proposals: [Proposal], messages: [Envelope]) = ([], [])
        while removed.proposals.count < limit, let first = proposals.first, first.deadline <= time {
            removed.proposals.append(proposals.removeFirst().proposal)
            count -= 1
            bytes -= first.proposal.payload.count
        }
        while let first = messages.first, first.deadline <= time {
            removed.messages.append(messages.removeFirst().envelope)
            release(first.envelope)
        }
        assert(isEmpty == (count == 0))
        return removed
    }

    func recount(into recount: inout Recount) {
        let batches = messages.compactMap(\.envelope.message.entries)
        recount.compare("held commands", count, with: batches.reduce(proposals.count) { $0 + $1.count })
        let proposalBytes = waiting.reduce(0) { $0 + $1.payload.count }
        recount.compare("bytes of held commands", bytes, with: batches.reduce(proposalBytes) { $0 + $1.byteCount })
    }
}
