import RaftMembership
import Synchronization

/// The driver's inbox: one lock, and one array for each kind of input. Any thread may post.
///
/// A post wakes the driver only if it is idle, and the driver drains all input at once, except for a burst of large
/// proposals and the calls of a ``Gathering``. A call fails here if the inbox is full or the node has stopped.
///
/// `@unchecked Sendable`: `consumer` is set before the mailbox is scheduled for the first time, and after that only its
/// queue uses it.
@usableFromInline
final class Mailbox: Job, @unchecked Sendable {
    struct Contents: Sendable {
        /// Messages of peers.
        var messages: [Envelope] = []
        /// All other mail, each with the number of messages that arrived before it.
        var mail: [(messagesBefore: Int, content: Mail)] = []
        var proposals: [Proposal] = []
        var reads: [StateMachineRead] = []
        /// The time at which the driver must end the gathering; `distantFuture` if there is none.
        var gatheringDeadline = Instant.distantFuture

        var callCount: Int { proposals.count + reads.count }
        var count: Int { messages.count + mail.count + callCount }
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
        var gathering = Gathering()
        /// Whether a call waits that no gathering holds back. The others then go with it.
        var hasUrgentCall = false
        /// The number of calls with which a task has woken the driver.
        var wakingCalls: UInt8 = 0

        var holdsCalls: Bool {
            gathering.holds(contents.callCount, bytes: proposalBytes) && !hasUrgentCall
        }
        var hasDueInput: Bool { contents.count > (holdsCalls ? contents.callCount : 0) }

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
    /// The threads of the callers; nil if the node may not use them.
    let loan: ThreadLoan?
    private let state = Mutex(State())
    private let lastCallerIsTask = Atomic(false)
    private let clock: @Sendable () -> UInt64
    private let lastID = Atomic<UInt64>(0)
    private let maximumCalls: Int
    private let maximumEnvelopes: Int
    private let bytesPerIteration: Int
    private let queue: any TimedQueue
    /// The driver, from its start until it has stopped. It is not weak, because a weak reference would make each retain
    /// of the driver slow.
    @exclusivity(unchecked) private var consumer: (any Job)?

    init(_ options: EngineOptions, in environment: any RuntimeEnvironment) {
        maximumCalls = options.inboxCalls
        maximumEnvelopes = options.inboxMessages
        bytesPerIteration = options.proposalBytesPerIteration
        queue = environment.driverQueue
        loan = environment.callerPool.map(ThreadLoan.init)
        clock = environment.readClock
    }

    /// A copy of the input that waits.
    var queued: Contents { state.withLock { $0.contents } }

    /// The number of queued messages, calls and reports.
    var count: Int { state.withLock { $0.contents.count } }

    /// The number of messages that were dropped because the mailbox was full.
    var droppedMessages: UInt64 { state.withLock { $0.droppedMessages } }

    /// Whether the last call came from a task, so that the next ones probably do.
    var servesTasks: Bool { lastCallerIsTask.load(ordering: .relaxed) }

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
            // The holder of the lock would overtake commands that were submitted before, and are gathered (rule W13).
            if case .writeLock(.requested) = mail {
                state.hasUrgentCall = true
            }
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

    // MARK: Calls

    func post(proposal: Proposal, by caller: Caller = .other) {
        let bytes = proposal.payload.count
        postCalls(by: caller) { state in
            guard state.contents.proposals.count < maximumCalls else { return false }
            state.contents.proposals.append(proposal)
            state.proposalBytes += bytes
            return true
        } reject: {
            tally.fail(proposal, $0)
        }
    }

    /// Posts proposals in order, up to the capacity of the mailbox.
    func post(proposals: [Proposal], by caller: Caller = .other) {
        var accepted = 0
        var error = RaftError.tooManyCalls
        postCalls(by: caller) { state in
            accepted = min(proposals.count, max(0, maximumCalls - state.contents.proposals.count))
            state.contents.proposals.append(contentsOf: proposals.prefix(accepted))
            for position in 0..<accepted { state.proposalBytes += proposals[position].payload.count }
            return accepted > 0
        } reject: {
            error = $0
        }
        for proposal in proposals.dropFirst(accepted) {
            tally.fail(proposal, error)
        }
    }

    func post(read: StateMachineRead, by caller: Caller = .other) {
        read.isOfTask = caller == .task
        postCalls(by: caller) { state in
            guard state.contents.reads.count < maximumCalls else { return false }
            state.contents.reads.append(read)
            return true
        } reject: {
            read.fail($0)
        }
    }

    /// Queues calls, and wakes the driver unless they are gathered.
    /// - Parameters:
    ///   - append: Queues them under the lock, and returns false if there is no capacity.
    ///   - reject: Fails them outside the lock.
    @inline(__always)
    private func postCalls(by caller: Caller, append: (inout State) -> Bool, reject: (RaftError) -> Void) {
        let caller = loan == nil ? .other : caller
        if servesTasks != (caller != .other) {
            lastCallerIsTask.store(caller != .other, ordering: .relaxed)
        }
        let result: PostResult = state.withLock { state in
            if state.isClosed { return .closed }
            guard append(&state) else { return .full }
            return admit(caller, &state)
        }
        switch result {
        case .wake: wake(lendingThread: caller == .task)
        case .gathering(let number): endBehindCallers(number)
        case .queued: break
        case .full: reject(.tooManyCalls)
        case .closed: reject(.shutDown)
        }
    }

    private enum PostResult { case wake, gathering(UInt64), queued, full, closed }

    /// Decides what must follow a call that was just queued.
    @inline(__always)
    private func admit(_ caller: Caller, _ state: inout State) -> PostResult {
        var gathers = caller == .pipeline
        switch caller {
        case .other: state.hasUrgentCall = true
        case .pipeline: break
        case .task:
            state.gathering.countCall()
            // A task whose own thread does all the work never suspends. Now and then it waits for the other tasks.
            if !state.isScheduled, !state.gathering.isOpen {
                state.wakingCalls &+= 1
                gathers = state.wakingCalls == 0
            }
        }
        guard gathers, !state.gathering.isOpen else { return !state.holdsCalls && state.wake() ? .wake : .queued }
        state.gathering.begin(expecting: nil, beside: 0, at: Instant(nanoseconds: clock()))
        return .gathering(state.gathering.number)
    }

    private func wake(lendingThread: Bool) {
        guard lendingThread, let loan, loan.pool.runsCurrentTask else { return queue.schedule(self) }
        loan.lend { queue.schedule(self) }
    }

    // MARK: Gatherings

    /// Gathers the next calls of the tasks that `resume` resumes (rule P12).
    func gathering(_ tasks: Int, at now: Instant, resume: () -> Void) {
        let number = state.withLock { state in
            state.gathering.begin(expecting: tasks, beside: state.contents.callCount, at: now)
            return state.gathering.number
        }
        resume()
        endBehindCallers(number)
    }

    /// Ends this gathering when the tasks that can run now have had their turn, unless another has replaced it.
    private func endBehindCallers(_ number: UInt64) {
        loan?.pool.schedule(ClosureJob { [self] in endGathering(number) })
    }

    /// Passes the gathered calls to the driver. Only a task may call this, because it lends its thread.
    /// - Parameter number: The gathering to end; nil for any.
    func endGathering(_ number: UInt64? = nil) {
        let mustWake = state.withLock { state in
            if number == nil || number == state.gathering.number {
                state.gathering.end()
            }
            return state.hasDueInput && state.wake()
        }
        if mustWake {
            wake(lendingThread: true)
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
            guard state.hasDueInput else {
                state.isScheduled = false
                return .empty
            }
            contents.gatheringDeadline = state.gathering.deadline
            swap(&state.contents.messages, &contents.messages)
            swap(&state.contents.mail, &contents.mail)
            if state.holdsCalls { return .complete }
            swap(&state.contents.proposals, &contents.proposals)
            swap(&state.contents.reads, &contents.reads)
            state.hasUrgentCall = false
            guard state.proposalBytes > bytesPerIteration else {
                state.proposalBytes = 0
                return .complete
            }
            state.deferExcess(of: &contents.proposals, beyond: bytesPerIteration)
            state.hasUrgentCall = !state.contents.isEmpty
            return state.contents.isEmpty ? .complete : .partial
        }
    }

    /// Ends a gathering whose deadline has passed. The next drain then has its calls.
    func endGathering(ifDueAt now: Instant) {
        state.withLock { state in
            if now >= state.gathering.deadline {
                state.gathering.end()
            }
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
