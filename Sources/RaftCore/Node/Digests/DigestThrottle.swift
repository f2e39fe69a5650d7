/// Throttles the computation of one digest, and bounds the disk space that its view retains (rules C19, S14).
///
/// A scrub runs at a 20 % duty cycle, and its view may retain as much as it has read. A comparison that an operator or
/// a node on probation waits for runs at full speed, and only low disk space cancels it.
struct DigestThrottle {
    /// The bytes that the view of a scrub may retain from its start.
    static let allowance = 64 << 20
    /// The work between two pauses, and the time between two measurements of the view, in nanoseconds.
    private static let slice: UInt64 = 5_000_000
    private static let checkInterval: UInt64 = 100_000_000

    private let budget: DiskBudget
    private let clock: @Sendable () -> UInt64
    private var hashedBytes = 0
    /// The bytes that the view retained at the start. They may be the cost of older views, such as a slow backup's.
    private let inheritedBytes: Int
    /// The growth since then.
    private var retainedBytes = 0
    private var sliceStart: UInt64
    private var nextCheck: UInt64 = 0
    /// The time of the last call of `record`.
    private var now: UInt64 = 0

    init(for view: any SnapshotView, budget: DiskBudget, clock: @escaping @Sendable () -> UInt64) {
        inheritedBytes = view.retainedBytes
        self.budget = budget
        self.clock = clock
        sliceStart = clock()
    }

    /// Records hashed bytes.
    /// - Throws: `StorageError` code `full` if the view retains more than the disk can spare.
    mutating func record(_ bytes: Int, of view: any SnapshotView) throws {
        hashedBytes += bytes
        now = clock()
        if now >= nextCheck {
            nextCheck = now + Self.checkInterval
            let total = view.retainedBytes
            try budget.check(retaining: total)
            retainedBytes = max(0, total - inheritedBytes)
        }
    }

    /// Pauses the calling job of `queue` if a time slice is over.
    /// - Parameter mayPause: False if another digest waits, and so holds a second view.
    /// - Throws: `StorageError` code `full` if the view retains more than a scrub may.
    mutating func throttle(_ queue: any SerialQueue, mayPause: Bool) throws {
        let limit = Self.allowance + hashedBytes
        guard retainedBytes <= limit else {
            throw StorageError(.full, "writes outran the scrub, whose view retained \(retainedBytes >> 20) MiB")
        }
        guard now - sliceStart >= Self.slice else { return }
        // Finishing matters more than the throttle. A pause is bounded, so that a shutdown does not wait.
        if mayPause, retainedBytes < limit / 2 {
            _ = queue.pause(nanoseconds: min(4 * (now - sliceStart), 200_000_000))
        }
        sliceStart = clock()
    }
}
