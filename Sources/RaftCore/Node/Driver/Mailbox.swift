import RaftMembership
import Synchronization

/// The driver's inbox: one lock, and one array for each kind of input. Any thread may post.
///
/// A post wakes the driver only if it is idle, and the driver drains all input at once, except for a burst of large
/// proposals. A call fails here if the inbox is full or the node has stopped.
///
/// `@unchecked Sendable`: `consumer` is set before the mailbox is scheduled for the first time, and after that only its
/// queue uses it.
final class Mailbox: Job, @unchecked Sendable {
    struct Contents: Sendable {
        /// Messages of peers.
        var messages: [Envelope] = []
        /// All other mail, each with the number of messages that arrived before it.
        var mail: [(messagesBefore: Int, content: Mail)] = []
        var proposals: [Proposal] = []
        var reads: [StateMachineRead] = []

        var count: Int { messages.count + mail.count + proposals.count + reads.count }
        var isEmpty: Bool { messages.isEmpty && mail.isEmpty && proposals.isEmpty && reads.isEmpty }
    }

    /// The result of a drain: whether it found input, and whether it deferred some to a later iteration.
    enum DrainResult { case empty, partial, complete }

    private struct State {
        var contents = Contents()
        var proposalBytes = 0
        /// True at first, so that nothing runs before `open`.
        var isScheduled = true
        var isClosed = false
        var droppedMessages: UInt64 = 0

        /// Returns whether the driver is idle, so that the caller must schedule it.
        mutating func wake() -> Bool {
            defer { isScheduled = true }
            return !isScheduled
        }

        /// Requeues the proposals that exceed the budget. A batch is never split, so that a rejection leaves no gap in
        /// it.
        @inline(never)
        mutating func deferExcess(of proposals: inout [Proposal], beyond budget: Int) {
            var count = 0
            var bytes = 0
            for proposal in proposals {
                let continuesBatch = count > 0 && proposal.batch != nil && proposal.batch === proposals[count - 1].batch
                guard bytes < budget || continuesBatch else { break }
                bytes += proposal.payload.count
                count += 1
            }
            contents.proposals += proposals[count...]
            proposals.removeSubrange(count...)
            proposalBytes -= bytes
        }
    }

    /// The counters of proposals that fail without an output.
    let tally = ProposalCounters()
    private let state = Mutex(State())
    private let lastID = Atomic<UInt64>(0)
    private let maximumCalls: Int
    private let maximumEnvelopes: Int
    private let bytesPerIteration: Int
    private let queue: any TimedQueue
    /// The driver, from its start until it has stopped. It is not weak, because a weak reference would make each retain
    /// of the driver slow.
    @exclusivity(unchecked) private var consumer: (any Job)?

    init(_ options: EngineOptions, on queue: any TimedQueue) {
        maximumCalls = options.inboxCalls
        maximumEnvelopes = options.inboxMessages
        bytesPerIteration = options.proposalBytesPerIteration
        self.queue = queue
    }

    /// A copy of the input that waits.
    var queued: Contents { state.withLock { $0.contents } }

    /// The number of queued messages, calls and reports.
    var count: Int { state.withLock { $0.contents.count } }

    /// The number of messages that were dropped because the mailbox was full.
    var droppedMessages: UInt64 { state.withLock { $0.droppedMessages } }

    /// Returns a new identifier for a call or a subscriber, from 1 on.
    func makeID() -> UInt64 { lastID.add(1, ordering: .relaxed).newValue }

    func recount(into recount: inout Recount) {
        let (total, proposals) = state.withLock { ($0.isClosed ? 0 : $0.proposalBytes, $0.contents.proposals) }
        recount.compare("bytes of proposals in the mailbox", total, with: proposals.reduce(0) { $0 + $1.payload.count })
    }

    // MARK: Any thread

    /// - Returns: false if the node has stopped.
    @discardableResult
    func post(_ mail: Mail) -> Bool {
        let mustSchedule: Bool? = state.withLock { state in
            if state.isClosed { return nil }
            state.contents.mail.append((state.contents.messages.count, mail))
            return state.wake()
        }
        if mustSchedule == true { queue.schedule(self) }
        if mustSchedule == nil { mail.reject() }
        return mustSchedule != nil
    }

    /// Posts a peer's message, or drops it if the mailbox is full. Raft allows messages to be lost (rule N2).
    func post(envelope: Envelope) { postMessages(count: 1) { $0.append(envelope) } }

    func post(envelopes: [Envelope]) { postMessages(count: envelopes.count) { $0.append(contentsOf: envelopes) } }

    @inline(__always)
    private func postMessages(count: Int, _ append: (inout [Envelope]) -> Void) {
        let mustSchedule = state.withLock { state in
            if state.isClosed { return false }
            guard state.contents.messages.count + count <= maximumEnvelopes else {
                state.droppedMessages += UInt64(count)
                return false
            }
            append(&state.contents.messages)
            return state.wake()
        }
        if mustSchedule { queue.schedule(self) }
    }

    func post(proposal: Proposal) {
        let result: PostResult = state.withLock { state in
            if state.isClosed { return .closed }
            if state.contents.proposals.count >= maximumCalls { return .full }
            state.contents.proposals.append(proposal)
            state.proposalBytes += proposal.payload.count
            return state.wake() ? .wake : .queued
        }
        finish(result) { tally.fail(proposal, $0) }
    }

    /// Posts proposals in order, up to the capacity of the mailbox.
    func post(proposals: [Proposal]) {
        var accepted = 0
        let result: PostResult = state.withLock { state in
            if state.isClosed { return .closed }
            accepted = min(proposals.count, max(0, maximumCalls - state.contents.proposals.count))
            state.contents.proposals.append(contentsOf: proposals.prefix(accepted))
            for position in 0..<accepted { state.proposalBytes += proposals[position].payload.count }
            return accepted > 0 && state.wake() ? .wake : .queued
        }
        if result == .wake { queue.schedule(self) }
        for proposal in proposals.dropFirst(accepted) {
            tally.fail(proposal, result == .closed ? .shutDown : .tooManyCalls)
        }
    }

    func post(read: StateMachineRead) {
        let result: PostResult = state.withLock { state in
            if state.isClosed { return .closed }
            if state.contents.reads.count >= maximumCalls { return .full }
            state.contents.reads.append(read)
            return state.wake() ? .wake : .queued
        }
        finish(result) { read.fail($0) }
    }

    private enum PostResult { case wake, queued, full, closed }

    /// Schedules the driver or rejects the call, which must happen outside the lock.
    @inline(__always)
    private func finish(_ result: PostResult, reject: (RaftError) -> Void) {
        switch result {
        case .wake: queue.schedule(self)
        case .queued: break
        case .full: reject(.tooManyCalls)
        case .closed: reject(.shutDown)
        }
    }

    // MARK: The driver

    /// Schedules `consumer` from now on whenever there is input, and retains it until `close`.
    func open(for consumer: any Job) {
        self.consumer = consumer
        queue.schedule(self)
    }

    func run() { consumer?.run() }

    /// Moves the input of an iteration into `contents`, which must be empty. If there is none, the mailbox is then
    /// idle.
    func drain(into contents: inout Contents) -> DrainResult {
        state.withLock { state in
            if state.contents.isEmpty {
                state.isScheduled = false
                return .empty
            }
            swap(&state.contents, &contents)
            guard state.proposalBytes > bytesPerIteration else {
                state.proposalBytes = 0
                return .complete
            }
            state.deferExcess(of: &contents.proposals, beyond: bytesPerIteration)
            return state.contents.isEmpty ? .complete : .partial
        }
    }

    /// Closes the mailbox and releases its consumer. Returns the input that was not processed.
    func close() -> Contents {
        consumer = nil
        return state.withLock { state in
            state.isClosed = true
            defer { state.contents = Contents() }
            return state.contents
        }
    }

    /// Releases the consumer, as a crash of the process would. No call completes.
    func discard() { consumer = nil }
}
