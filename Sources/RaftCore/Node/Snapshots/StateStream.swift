import DequeModule
import Synchronization

/// A snapshot of an on-disk state that is streamed from a view, for a peer or a backup (rules S11, S14).
///
/// A snapshot begins with the size and the checksum of its body. So the view is serialised twice, on a queue of its
/// own: first to compute them, and again as fast as the body is read. Releasing the stream also releases the view.
///
/// Thread-safe.
package final class StateStream: Sendable {
    /// The parts of a node that a stream uses.
    struct Context: Sendable {
        let queue: any SerialQueue
        let clock: @Sendable () -> UInt64
        let budget: DiskBudget
        /// The bytes before the furthest read that stay in memory, because they may be read again.
        var keptBytes: UInt64 = 4 << 20
        /// The throttle of a transfer to a peer; nil for full speed.
        var throttle: SnapshotThrottle?
    }

    private let serializer: Serializer

    /// - Parameters:
    ///   - position: The description of the snapshot, without size and checksum.
    ///   - failed: Gets an error after the first pass, even if no read is waiting. The view is released then.
    init(
        _ view: StateView, as position: Snapshot, in context: Context,
        failed: @escaping @Sendable (any Error) -> Void = { _ in }
    ) {
        serializer = Serializer(view, as: position, in: context, failed: failed)
    }

    deinit {
        serializer.post { $0.failure = $0.failure ?? CancellationError() }
        serializer.context.queue.stop()
    }

    /// Begins the first pass. Call this once, before any read.
    /// - Parameter completion: Gets the description with size and checksum, on the stream's queue.
    func open(completion: @escaping @Sendable (Result<Snapshot, any Error>) -> Void) {
        serializer.post { $0.opened = completion }
    }

    /// Reads `count` bytes of the body from `offset` on; fewer only at its end.
    ///
    /// An offset that is no longer in memory costs another pass, and fails once the view has been released.
    /// - Parameter completion: Runs on the stream's queue, and must not block.
    package func read(
        at offset: UInt64, count: Int, completion: @escaping @Sendable (Result<[UInt8], any Error>) -> Void
    ) {
        serializer.post { $0.reads.append(Serializer.Read(offset: offset, count: count, completion: completion)) }
    }
}

/// The job that serialises the view of a stream. A view pushes its bytes, so the job answers reads from within the
/// view's sink, and parks there while none waits.
///
/// `@unchecked Sendable`: only `run` uses the variables, and its queue runs one job at a time.
private final class Serializer: Job, @unchecked Sendable {
    struct Read {
        let offset: UInt64
        let count: Int
        let completion: @Sendable (Result<[UInt8], any Error>) -> Void
    }

    struct Inbox {
        /// The callback for the first pass; nil after it.
        var opened: (@Sendable (Result<Snapshot, any Error>) -> Void)?
        var reads: [Read] = []
        /// The reason why the stream has failed.
        var failure: (any Error)?
        fileprivate var isScheduled = false
    }

    /// The error that aborts a pass, because a read needs earlier bytes.
    private struct Rewind: Error {}

    /// The size of a remainder that is read into memory at once, so that the view is released.
    private static let tailBytes: UInt64 = 4 << 20
    /// The time between two measurements of the view's cost, in nanoseconds.
    private static let checkInterval: UInt64 = 100_000_000

    let context: StateStream.Context
    private let inbox = Mutex(Inbox())
    private let position: Snapshot
    private let failed: @Sendable (any Error) -> Void
    /// The state; nil once the last byte is in `body`.
    private var view: StateView?
    private var size: UInt64 = 0
    private var body = BufferedBody()
    /// The reads that wait for their bytes.
    private var waiting: [Read] = []
    private var retainedBytes = 0
    private var nextCheck: UInt64 = 0
    private var progress: SnapshotThrottle.Progress?

    init(
        _ view: StateView, as position: Snapshot, in context: StateStream.Context,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.view = view
        self.position = position
        self.context = context
        self.failed = failed
    }

    /// Changes the inbox, and has the job look at it. Any thread may call this.
    func post(_ change: (inout Inbox) -> Void) {
        let wasScheduled = inbox.withLock { inbox in
            change(&inbox)
            return exchange(&inbox.isScheduled, with: true)
        }
        if wasScheduled { context.queue.unpark() } else { context.queue.schedule(self) }
    }

    func run() {
        while true {
            var hasFailed = false
            do {
                try serializeView()
                try answerReads()
            } catch {
                end(with: error)
                hasFailed = true
            }
            let isIdle = inbox.withLock { inbox in
                inbox.isScheduled = !inbox.reads.isEmpty || inbox.failure != nil && !hasFailed
                return !inbox.isScheduled
            }
            if isIdle { return }
        }
    }

    /// Releases the view and the buffers, and fails all reads.
    private func end(with error: any Error) {
        let isNew = inbox.withLock { inbox in
            waiting += exchange(&inbox.reads, with: [])
            defer { inbox.failure = inbox.failure ?? error }
            return inbox.failure == nil
        }
        view = nil
        body = BufferedBody()
        if let opened = inbox.withLock({ $0.opened.take() }) { opened(.failure(error)) } else if isNew { failed(error) }
        for read in exchange(&waiting, with: []) { read.completion(.failure(error)) }
    }

    // MARK: Passes

    private func serializeView() throws {
        guard let state = view else { return }
        let record = state.sessions.encode()
        func pass(to output: (UnsafeRawBufferPointer) throws -> Void) throws -> Snapshot {
            progress = context.throttle?.begin(roundRobin: false)
            do {
                return try SnapshotBody.encode(state.machine, record: record, as: position, onYield: check, to: output)
            } catch {
                // A view may wrap the error of its sink.
                throw waiting.contains { $0.offset < body.start } ? Rewind() : error
            }
        }
        let snapshot = try pass { piece in
            try check()
            throttle(piece.count)
        }
        size = snapshot.size
        inbox.withLock { $0.opened.take() }?(.success(snapshot))
        while view != nil {
            do {
                guard try pass(to: append) == snapshot else { throw Self.notRepeatable }
                view = nil
            } catch is Rewind {
                body = BufferedBody()
            }
        }
    }

    /// Adds a piece of the second pass to the body, and returns when the next one is needed.
    private func append(_ piece: UnsafeRawBufferPointer) throws {
        try check()
        try body.append(piece)
        guard body.end <= size else { throw Self.notRepeatable }
        let remainder = size - body.end
        // The end is answered only after its checksum was compared.
        guard remainder > Self.tailBytes else { return }
        while true {
            try answerReads()
            if body.spool == nil, retainedBytes > remainder { body.spool = context.budget.makeSpool(for: remainder) }
            guard body.spool == nil, waiting.isEmpty, context.queue.park(nanoseconds: Self.checkInterval) else {
                return
            }
            try check()
        }
    }

    /// Throws if the stream was cancelled, or if the view retains too much disk space.
    private func check() throws {
        if let failure = inbox.withLock({ $0.failure }) { throw failure }
        let now = context.clock()
        guard now >= nextCheck else { return }
        nextCheck = now + Self.checkInterval
        retainedBytes = view?.machine.retainedBytes ?? 0
        try context.budget.check(retaining: retainedBytes)
    }

    private func throttle(_ count: Int) {
        guard var progress else { return }
        context.throttle?.wait(before: count, &progress, on: context.queue)
        self.progress = progress
    }

    private static var notRepeatable: StorageError {
        StorageError(.misuse, "a `SnapshotView` must write the same bytes each time, but this one did not")
    }

    // MARK: Reads

    /// Answers the reads whose bytes are in the body, and discards the bytes that are no longer needed.
    private func answerReads() throws {
        try inbox.withLock { inbox in
            if let failure = inbox.failure { throw failure }
            waiting += exchange(&inbox.reads, with: [])
        }
        if let early = waiting.first(where: { $0.offset < body.start }) {
            if view != nil { throw Rewind() }
            throw StorageError(.missing, "offset \(early.offset) of the snapshot is no longer available: start again")
        }
        let furthest = waiting.map { range(of: $0).upperBound }.max() ?? 0
        while let next = waiting.firstIndex(where: { range(of: $0).upperBound <= body.end }) {
            let bytes = try body.bytes(in: range(of: waiting[next]))
            // A spool is written at full speed.
            if view == nil || body.spool == nil { throttle(bytes.count) }
            waiting.remove(at: next).completion(.success(bytes))
        }
        let needed = waiting.map(\.offset).min() ?? .max
        body.discard(before: min(needed, furthest - min(furthest, context.keptBytes)))
    }

    private func range(of read: Read) -> Range<UInt64> {
        let start = min(read.offset, size)
        return start..<min(start + UInt64(read.count), size)
    }
}

/// The serialised part of a snapshot's body: buffers in memory, optionally followed by a spool file.
///
/// Invariant: `start <= memoryEnd <= end`, and the last two differ only if there is a spool.
private struct BufferedBody {
    private var pieces = Deque<[UInt8]>()
    /// The offset of the first byte that is still available.
    private(set) var start: UInt64 = 0
    private var memoryEnd: UInt64 = 0
    private(set) var end: UInt64 = 0
    /// The file that gets all further pieces. It is set at most once.
    var spool: (any SnapshotSpool)?

    mutating func append(_ piece: UnsafeRawBufferPointer) throws {
        end += UInt64(piece.count)
        if let spool { return try spool.append(piece) }
        pieces.append([UInt8](piece))
        memoryEnd = end
    }

    /// Frees the pieces in memory that end at or before `offset`.
    mutating func discard(before offset: UInt64) {
        while let first = pieces.first, start + UInt64(first.count) <= offset {
            start += UInt64(pieces.removeFirst().count)
        }
    }

    func bytes(in range: Range<UInt64>) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        var offset = start
        for piece in pieces {
            let part = range.clamped(to: offset..<offset + UInt64(piece.count))
            bytes += piece[Int(part.lowerBound - offset)..<Int(part.upperBound - offset)]
            offset += UInt64(piece.count)
        }
        let rest = range.clamped(to: memoryEnd..<end)
        guard let spool, !rest.isEmpty else { return bytes }
        return try bytes + spool.read(at: rest.lowerBound - memoryEnd, count: rest.count)
    }
}
