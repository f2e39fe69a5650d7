/// Collects the calls of tasks that were resumed together, so that they make one batch again (rule P12).
///
/// Otherwise the first of them would wake the driver, and start a round of its own. A gathering ends when enough calls
/// have arrived, when those tasks have had their turn, or at its deadline. A lone caller does not wait.
struct Gathering {
    /// The longest time of a gathering in nanoseconds. It passes only if the tasks get no thread.
    static var timeout: UInt64 { 2_000_000 }
    /// The number of calls beyond which a batch gains nothing, and only leaves disks and other cores idle.
    static var largestBatch: Int { 256 }
    /// The size of commands beyond which the same holds.
    static var largestBytes: Int { 256 << 10 }
    /// The number of callers from which half of them make a batch. One core then replicates while another runs callers.
    static var smallestSplit: Int { 48 }

    /// The number of the last gathering.
    private(set) var number: UInt64 = 0
    /// The time at which the gathering ends at the latest; `distantFuture` if there is none.
    private(set) var deadline = Instant.distantFuture
    /// The number of calls that make a batch.
    private var limit = Self.largestBatch
    /// The number of tasks that were resumed, and have not called again.
    private var absent = 0
    /// An estimate of the number of tasks that call again and again. It rises at once, and falls slowly.
    private var crowd = 0

    var isOpen: Bool { deadline != .distantFuture }

    /// Returns whether calls of this number and size must wait for more.
    func holds(_ calls: Int, bytes: Int) -> Bool { isOpen && calls < limit && bytes < Self.largestBytes }

    /// Begins a gathering, which replaces the present one.
    /// - Parameters:
    ///   - resumed: The number of tasks that are about to be resumed; nil if it is not known how many calls follow.
    ///   - waiting: The number of calls that have arrived.
    mutating func begin(expecting resumed: Int?, beside waiting: Int, at now: Instant) {
        limit = Self.largestBatch
        if let resumed {
            absent = (isOpen ? absent : 0) + resumed
            crowd = max(absent + waiting, crowd * 15 / 16)
            limit = min(limit, crowd < Self.smallestSplit ? crowd : (crowd + 1) / 2)
        }
        number += 1
        deadline = now + Self.timeout
    }

    /// Records the call of a task.
    mutating func countCall() { absent = max(0, absent - 1) }

    mutating func end() { deadline = .distantFuture }
}
