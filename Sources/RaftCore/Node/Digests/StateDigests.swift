package import RaftMembership
import Synchronization

/// One member's digest of its state at one entry.
package enum StateDigest: Hashable, Codable, Sendable {
    case value(hash: UInt64)
    /// The member has no digest yet.
    case pending(reason: String)
    /// The member will never have this digest.
    case missing(reason: String)

    /// The result of a digest that still waited for its turn when the next one was requested.
    package static let replaced = StateDigest.missing(reason: "a later comparison has replaced this one")

    package var isPending: Bool { if case .pending = self { true } else { false } }
    package var hash: UInt64? { if case .value(let hash) = self { hash } else { nil } }
}

/// A digest, and the entry at which it is computed.
package struct IndexedDigest: Hashable, Codable, Sendable {
    package var index: LogIndex
    package var digest: StateDigest
    /// Whether it belongs to a scrub (rule C19) or a retest.
    package var isScrub: Bool
    /// True if it belongs to a retest; else nil.
    package var isRetest: Bool?
    /// Whether equal states have equal digests; nil without a value, and for a `Codable` state that was not tested.
    package var isReproducible: Bool?
    /// True if `isReproducible` is false only because the state could not be decoded; else nil.
    package var isUndecodable: Bool?
    /// The ``SnapshotView/digestFormat``; nil without a value.
    package var format: Int?
    /// The time that the computation has taken, with its pauses; nil unless it has completed or failed.
    package var microseconds: UInt64?
    /// A number that grows while the computation makes progress; nil before and after it.
    package var progress: Int?

    /// Whether the computation has failed or was dropped, so that another attempt may have a result.
    package var wasAborted: Bool { digest == .replaced || microseconds != nil && digest.hash == nil }

    package init(index: LogIndex, digest: StateDigest, isScrub: Bool = false) {
        self.index = index
        self.digest = digest
        self.isScrub = isScrub
    }

    init(index: LogIndex, digest: StateDigest, kind: ComparisonKind) {
        self.init(index: index, digest: digest, isScrub: kind != .verify)
        isRetest = kind == .retest ? true : nil
    }
}

/// Computes the digests of this node's state in the background, and keeps the last ones (rule C16).
///
/// One digest is computed at a time, on a thread of its own that the first one creates. At most one more is queued,
/// because each pins an old state. Thread-safe.
final class StateDigests: Sendable {
    private struct Work {
        let index: LogIndex
        let view: any SnapshotView
        let version: Int
        let kind: ComparisonKind
    }

    private struct State {
        var results: [IndexedDigest] = []
        var waiting: Work?
        var queue: (any SerialQueue)?
        var isStopped = false
        var isUrgent = false
        /// The time at which a digest was last begun or completed.
        var lastActivity: UInt64 = 0

        mutating func update(_ result: IndexedDigest) {
            guard let position = results.firstIndex(where: { $0.index == result.index }) else { return }
            results[position] = result
        }

        mutating func recordProgress(at index: LogIndex) {
            guard let position = results.firstIndex(where: { $0.index == index }) else { return }
            results[position].progress = (results[position].progress ?? 0) + 1
        }
    }

    /// The number of results that are kept.
    static let limit = 8
    /// The nanoseconds without activity after which only the last result is reported.
    private static let quietTime: UInt64 = 30_000_000_000

    private let makeQueue: @Sendable () -> any SerialQueue
    /// The last entry of the log at the start of this process.
    private let lastAtStart: LogID
    private let budget: DiskBudget
    private let clock: @Sendable () -> UInt64
    private let state = Mutex(State())

    /// - Parameter makeQueue: Makes a queue that never runs a job on the calling thread.
    init(
        after lastAtStart: LogID, budget: DiskBudget, clock: @escaping @Sendable () -> UInt64,
        makeQueue: @escaping @Sendable () -> any SerialQueue
    ) {
        self.budget = budget
        self.clock = clock
        self.lastAtStart = lastAtStart
        self.makeQueue = makeQueue
    }

    /// The results that may still be compared, oldest first. Members exchange them every second, also while idle.
    var latest: [IndexedDigest] {
        let now = clock()
        return state.withLock { state in
            let isQuiet =
                now > state.lastActivity + Self.quietTime && !state.results.contains(where: \.digest.isPending)
            return isQuiet ? Array(state.results.suffix(1)) : state.results
        }
    }

    /// Lifts or restores the throttle of scrubs, also of one that is under way. A node on probation waits for them.
    func setUrgent(_ isUrgent: Bool) { state.withLock { $0.isUrgent = isUrgent } }

    /// Returns the digest at an entry; nil if it was never begun, or is forgotten.
    func digest(at index: LogIndex) -> StateDigest? {
        state.withLock { $0.results.first { $0.index == index }?.digest }
    }

    /// Begins a digest of the state at `entry`, unless that entry is only replayed after a restart.
    /// - Parameter snapshot: Returns the state. Called at once, or not at all.
    func begin(
        at entry: LogID, version: Int, kind: ComparisonKind = .verify, of snapshot: () throws -> (any SnapshotView)?
    ) {
        // An entry of a later term has replaced one that the log had at the start.
        guard entry.index > lastAtStart.index || entry.term > lastAtStart.term else { return }
        var digest = StateDigest.missing(reason: "its state machine does not support snapshots")
        var work: Work?
        do {
            work = try snapshot().map { Work(index: entry.index, view: $0, version: version, kind: kind) }
            if work != nil { digest = .pending(reason: "it is still computing its digest") }
        } catch {
            digest = Self.failure(error)
        }
        state.withLock { state in
            let result = IndexedDigest(index: entry.index, digest: digest, kind: kind)
            state.results = state.results.suffix(Self.limit - 1) + [result]
            state.lastActivity = clock()
            guard work != nil, !state.isStopped else { return }
            // The view that has waited is released outside the lock.
            swap(&work, &state.waiting)
            if let work {
                return state.update(IndexedDigest(index: work.index, digest: .replaced, kind: work.kind))
            }
            state.queue = state.queue ?? makeQueue()
            state.queue?.schedule(ClosureJob { self.computeNext() })
        }
    }

    private func computeNext() {
        guard let work = state.withLock({ $0.waiting.take() }) else { return }
        let start = clock()
        var governor = DigestThrottle(for: work.view, budget: budget, clock: clock)
        let willHash: (Int) throws -> Void = { [self] bytes in
            let (queue, hasSuccessor, isUrgent) = state.withLock { state in
                state.recordProgress(at: work.index)
                return (state.queue, state.waiting != nil, state.isUrgent)
            }
            guard let queue else { throw CancellationError() }
            try governor.record(bytes, of: work.view)
            if work.kind == .scrub, !isUrgent {
                try governor.throttle(queue, mayPause: !hasSuccessor)
            }
        }
        var result = IndexedDigest(index: work.index, digest: .pending(reason: ""), kind: work.kind)
        do {
            let hash = try work.view.digest(version: work.version, checksIntegrity: true, willHash: willHash)
            if let view = work.view as? any RoundTripView {
                let format = try view.computeDigestFormat(onProgress: { try willHash(0) })
                // A test that fails is short. Repeating it saves a retest after each scrub, and keeps the warning up.
                if work.kind == .retest || wasIrreproducible {
                    let survives = try view.survivesRoundTrips(onProgress: { try willHash(0) })
                    result.isReproducible = survives == true
                    result.isUndecodable = survives == nil ? true : nil
                }
                result.format = format
            } else {
                result.isReproducible = work.view.hasReproducibleDigest
                result.format = work.view.digestFormat
            }
            result.digest = .value(hash: hash)
        } catch {
            result.digest = Self.failure(error)
        }
        let end = clock()
        result.microseconds = (end - min(start, end)) / 1000
        state.withLock { state in
            state.update(result)
            state.lastActivity = end
        }
    }

    /// Whether the last digest was not reproducible. An undecodable state is judged only in a retest, by all members.
    private var wasIrreproducible: Bool {
        let last = state.withLock { state in state.results.last(where: { $0.digest.hash != nil }) }
        return last?.isReproducible == false && last?.isUndecodable == nil
    }

    private static func failure(_ error: any Error) -> StateDigest {
        .missing(reason: "its state could not be read: \("\(error)".prefix(500))")
    }

    /// Cancels the digests, and stops the thread.
    func stop() {
        let (queue, _) = state.withLock { state in
            state.isStopped = true
            return (state.queue.take(), state.waiting.take())
        }
        queue?.stop()
    }
}

extension SnapshotView {
    /// Returns the hash of this state, written in a version of its state machine.
    /// - Parameter willHash: Called with the size of each piece, and with zero when the view yields. It may block, and
    ///   cancels by an error.
    func digest(
        version: Int, checksIntegrity: Bool = false, willHash: @escaping (Int) throws -> Void = { _ in }
    ) throws -> UInt64 {
        var hash = XXH64()
        let sink = SnapshotSink(version: version) { bytes in
            try willHash(bytes.count)
            hash.add(bytes)
        }
        sink.checksIntegrity = checksIntegrity
        sink.onYield = { try willHash(0) }
        try writeForDigest(to: sink)
        try sink.flush()
        return hash.value
    }
}
