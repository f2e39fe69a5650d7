import RaftCore
import RaftMembership
import RaftMemory
import Synchronization

/// A queue that runs its jobs when the test calls `run`.
final class ManualQueue: TimedQueue, CallerPool {
    private struct State {
        var jobs: [any Job] = []
        /// At most one alarm for each job. A later one replaces an earlier one.
        var alarms: [(job: any Job, at: Instant)] = []
        var pauses = 0
    }
    private let state = Mutex(State())

    func schedule(_ job: any Job) { state.withLock { $0.jobs.append(job) } }
    func schedule(_ job: any Job, at instant: Instant) {
        state.withLock { state in
            state.alarms.removeAll { $0.job === job }
            if instant != .distantFuture { state.alarms.append((job, instant)) }
        }
    }

    func pause(nanoseconds: UInt64) -> Bool {
        state.withLock { $0.pauses += 1 }
        return true
    }

    var hasLargeStacks: Bool { true }
    var runsCurrentTask: Bool { true }
    func runOutsideTask(_ work: @escaping @Sendable () -> Void) { work() }

    /// The number of pauses that jobs have made. They take no time.
    var pauses: Int { state.withLock { $0.pauses } }
    var isIdle: Bool { state.withLock { $0.jobs.isEmpty } }
    /// The time of the next alarm.
    var alarm: Instant? { state.withLock { $0.alarms.map(\.at).min() } }

    /// Runs all queued jobs, and those that they add.
    func run() {
        while let job = state.withLock({ $0.jobs.isEmpty ? nil : $0.jobs.removeFirst() }) { job.run() }
    }

    /// Runs only the first job.
    func runNext() { state.withLock { $0.jobs.isEmpty ? nil : $0.jobs.removeFirst() }?.run() }

    func ring() {
        let job = state.withLock { state in
            guard let next = state.alarms.indices.min(by: { state.alarms[$0].at < state.alarms[$1].at }) else {
                return (any Job)?.none
            }
            return state.alarms.remove(at: next).job
        }
        job?.run()
    }
}

/// An environment whose clock and queues the test controls.
final class ManualEnvironment: RuntimeEnvironment {
    let driver = ManualQueue()
    let storage = ManualQueue()
    let machine = ManualQueue()
    let pool = ManualQueue()
    private let clock = Mutex(Instant(nanoseconds: 1_000_000_000))

    func now() -> Instant { clock.withLock { $0 } }
    func set(_ instant: Instant) { clock.withLock { $0 = instant } }
    func random() -> UInt64 { 7 }
    var driverQueue: any TimedQueue { driver }
    var callerPool: (any CallerPool)? { pool }
    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue { purpose == .storage ? storage : machine }
}

/// A storage in memory that records its commits, and fails if the test wants it.
final class CountingStorage: CompleteStorage {
    struct State {
        /// The number of batches in each commit.
        var commits: [Int] = []
        var failure: StorageError?
        var isFull = false
        var isClosed = false
    }
    private let memory = MemoryStorage()
    private let state = Mutex(State())
    let commitsInstantly: Bool
    let snapshots: (any SnapshotStore)?

    init(commitsInstantly: Bool = false, keepsSnapshots: Bool = false) {
        self.commitsInstantly = commitsInstantly
        snapshots = keepsSnapshots ? memory.snapshots : nil
    }

    var isClosed: Bool { state.withLock { $0.isClosed } }
    var commits: [Int] { state.withLock { $0.commits } }
    var isFull: Bool {
        get { state.withLock { $0.isFull } }
        set { state.withLock { $0.isFull = newValue } }
    }
    func hasSpace(forEntries bytes: Int) throws -> Bool { !isFull }
    func fail(_ error: StorageError?) { state.withLock { $0.failure = error } }
    func recover() throws -> RecoveredLog { try memory.recover() }
    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        if let failure = state.withLock({ $0.failure }) { throw failure }
        return try memory.entries(in: range, maxBytes: maxBytes)
    }
    func commit(_ batches: [StorageBatch]) throws {
        try state.withLock { state in
            state.commits.append(batches.count)
            if let failure = state.failure { throw failure }
            if state.isFull, batches.contains(where: { !$0.entries.isEmpty }) { throw StorageError(.full, "no space") }
        }
        try memory.commit(batches)
    }
    func close() { state.withLock { $0.isClosed = true } }
}

/// A transport that records the messages.
final class RecordingTransport: Transport {
    private let envelopes = Mutex<[Envelope]>([])
    private let known = Mutex<(peers: [NodeID], strays: [NodeID])>(([], []))

    /// The current peers.
    var peers: [NodeID] { known.withLock { $0.peers } }
    /// The receivers of messages that were not peers at that time.
    var strays: [NodeID] { known.withLock { $0.strays } }

    func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws {}
    func updateIdentity(_ identity: NodeIdentity) {}
    func updatePeers(_ peers: [Peer]) { known.withLock { $0.peers = peers.map(\.id) } }
    func send(_ envelope: Envelope) {
        known.withLock { known in
            if !known.peers.contains(envelope.to.id) { known.strays.append(envelope.to.id) }
        }
        if case .standing(let report) = envelope.message {
            standings.withLock { $0[envelope.to.id] = report }
        } else {
            envelopes.withLock { $0.append(envelope) }
        }
    }
    /// The last report of the node's standing to each peer. These are periodic, so they are not among the messages.
    let standings = Mutex<[NodeID: StandingReport]>([:])
    /// The result of a probe of each address. No node answers at the others.
    let probes = Mutex<[String: Result<NodeIdentity, TransportError>]>([:])

    func identifyNode(
        at address: String, expecting id: NodeID,
        completion: @escaping @Sendable (Result<NodeIdentity, TransportError>) -> Void
    ) -> Bool {
        guard let results = probes.withLock({ $0.isEmpty ? nil : $0 }) else { return false }
        completion(results[address] ?? .failure(TransportError("no node answers")))
        return true
    }

    func flush() {}
    func shutdown() async {}
    /// Returns the messages that were sent since the last call.
    func drainMessages() -> [Message] { drainEnvelopes().map(\.message) }

    func drainEnvelopes() -> [Envelope] {
        envelopes.withLock { envelopes in
            defer { envelopes = [] }
            return envelopes
        }
    }
}

/// A state machine that records its commands. It refuses command 255, and fails at command 254.
struct ListMachine: StateMachine {
    struct Broken: Error {}
    var commands: [UInt8] = []
    /// The indices of all entries, with or without a command.
    var entries: [LogIndex] = []
    let isInline: Bool

    mutating func apply(_ command: UInt8, at entry: EntryPosition) throws -> Int {
        entries.append(entry.index)
        if command == 255 { throw CommandRefused("255 is not allowed") }
        if command == 254 { throw Broken() }
        commands.append(command)
        return commands.count
    }
    mutating func advance(to entry: EntryPosition) { entries.append(entry.index) }
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> UInt8 {
        guard let first = bytes.first else { throw Broken() }
        return first
    }
}
