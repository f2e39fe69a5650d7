import RaftMembership
import RaftTracing
import Synchronization

/// A report, call or event for the driver, from outside its queue.
enum Mail: Sendable {
    case storage(StorageReport)
    case machine(ApplyReport)
    case snapshot(SnapshotReport)
    case input(Input)
    case call(CallID, AdminCall)
    case callFailed(CallID, String)
    case connected(Member, clientAddresses: [String])
    case reached(Member, Versions)
    case disconnected(NodeID)
    case unreachable(NodeID, String)
    case dialled(NodeID, at: String?)
    /// The member addresses in this node's settings.
    case memberAddresses([NodeID: [String]])
    case addressCheck
    case found(NodeID, at: String)
    case addressesRecorded
    case futureMessage(NodeID, Term, String)
    case refusedAsAmnesiac(NodeID, String)
    case alarm
    case started
    case status(@Sendable (RaftStatus) -> Void)
    case statistics(@Sendable (RaftMetrics) -> Void)
    case subscribe(AsyncStream<RaftStatus>.Continuation, UInt64)
    case watch(Watcher, UInt64)
    case unsubscribe(UInt64)
    case beat
    case shutdownAnnounced
    case stop(@Sendable () -> Void)
}

/// The driver's inbox: one lock, and one array for each kind of input. A post wakes the driver only if it is idle, and
/// the driver takes everything at once.
final class Mailbox: Sendable {
    struct Contents: Sendable {
        /// Messages of peers.
        var messages: [Envelope] = []
        /// All other mail, each with the number of messages that arrived before it.
        var mail: [(messagesBefore: Int, content: Mail)] = []
        var proposals: [Proposal] = []
        var reads: [MachineRead] = []

        var count: Int { messages.count + mail.count + proposals.count + reads.count }
        var isEmpty: Bool { messages.isEmpty && mail.isEmpty && proposals.isEmpty && reads.isEmpty }
    }

    private struct State {
        var contents = Contents()
        var isScheduled = false
        var isClosed = false
        var droppedMessages: UInt64 = 0
        var pace = AdaptiveBatching()
    }

    private let state = Mutex(State())
    private let lastID = Atomic<UInt64>(0)
    private let maximumCalls: Int
    private let maximumEnvelopes: Int

    init(maximumCalls: Int, maximumEnvelopes: Int) {
        self.maximumCalls = maximumCalls
        self.maximumEnvelopes = maximumEnvelopes
    }

    /// The number of messages, calls and reports that wait.
    var count: Int { state.withLock { $0.contents.count } }

    /// The number of messages that were dropped because the mailbox was full.
    var droppedMessages: UInt64 { state.withLock { $0.droppedMessages } }

    /// Returns a new identifier for a call or a subscriber, from 1 on.
    func makeID() -> UInt64 { lastID.add(1, ordering: .relaxed).newValue }

    enum Posting {
        /// The driver is idle: schedule it.
        case wake
        /// The driver is idle: schedule it behind others, so that they can post too.
        case wakeBehindOthers
        case queued
        /// The queue is full.
        case full
        /// The node has stopped.
        case closed
    }

    func post(_ mail: Mail) -> Posting {
        state.withLock { state in
            if state.isClosed { return .closed }
            state.contents.mail.append((state.contents.messages.count, mail))
            return Self.wake(&state)
        }
    }

    /// Posts a peer's message, or drops it if the mailbox is full. Raft allows messages to be lost (rule N2).
    func post(envelope: Envelope) -> Posting {
        state.withLock { state in
            if state.isClosed { return .closed }
            guard state.contents.messages.count < maximumEnvelopes else {
                state.droppedMessages += 1
                return .full
            }
            state.contents.messages.append(envelope)
            return Self.wake(&state)
        }
    }

    func post(envelopes: [Envelope]) -> Posting {
        state.withLock { state in
            if state.isClosed { return .closed }
            guard state.contents.messages.count + envelopes.count <= maximumEnvelopes else {
                state.droppedMessages += UInt64(envelopes.count)
                return .full
            }
            state.contents.messages.append(contentsOf: envelopes)
            return Self.wake(&state)
        }
    }

    func post(proposal: Proposal) -> Posting {
        state.withLock { state in
            if state.isClosed { return .closed }
            if state.contents.proposals.count >= maximumCalls { return .full }
            state.contents.proposals.append(proposal)
            if state.isScheduled { return .queued }
            state.isScheduled = true
            return state.pace.gathers() ? .wakeBehindOthers : .wake
        }
    }

    /// Posts proposals in order, as many as there is room for. `taken` is their number.
    func post(proposals: [Proposal]) -> (posting: Posting, taken: Int) {
        state.withLock { state in
            if state.isClosed { return (.closed, 0) }
            let room = max(0, maximumCalls - state.contents.proposals.count)
            guard room > 0 else { return (.full, 0) }
            state.contents.proposals.append(contentsOf: proposals.prefix(room))
            return (Self.wake(&state), min(room, proposals.count))
        }
    }

    func post(read: MachineRead) -> Posting {
        state.withLock { state in
            if state.isClosed { return .closed }
            if state.contents.reads.count >= maximumCalls { return .full }
            state.contents.reads.append(read)
            return Self.wake(&state)
        }
    }

    /// Moves all queued input into `contents`, which must be empty. Returns false if there is none; the mailbox is then
    /// idle.
    func drain(into contents: inout Contents) -> Bool {
        state.withLock { state in
            if state.contents.isEmpty {
                state.isScheduled = false
                return false
            }
            state.pace.drained(state.contents.proposals.count)
            swap(&state.contents, &contents)
            return true
        }
    }

    /// Closes the mailbox, and returns the input that was not processed.
    func close() -> Contents {
        state.withLock { state in
            state.isClosed = true
            defer { state.contents = Contents() }
            return state.contents
        }
    }

    private static func wake(_ state: inout State) -> Posting {
        if state.isScheduled { return .queued }
        state.isScheduled = true
        return .wake
    }
}
