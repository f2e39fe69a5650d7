/// The capacity and the free space of a file system, in bytes.
public struct DiskSpace: Hashable, Sendable {
    /// The size of the file system.
    public var total: Int
    /// The bytes that this process can still allocate.
    public var available: Int
    /// The bytes within the files of a state that it can reuse, such as free pages. Negative if the files must still
    /// grow for what is committed.
    public var reusable: Int
    /// The bytes of the state's own data. If it is given, a voter whose disk the state has outgrown stops the growth on
    /// all members, instead of halting (rule D15).
    public var stateBytes = 0
    /// The approximate size of a snapshot of the state; nil if that is ``stateBytes``. The status warns if an empty
    /// disk of this size could not install it.
    public var snapshotBytes: Int?
    /// The identity of the file system; nil if it is unknown.
    package var device: UInt64?

    public init(total: Int, available: Int, reusable: Int = 0) {
        self.total = total
        self.available = available
        self.reusable = reusable
    }

    /// Returns the size of the reserve on this disk, for a value of ``RaftOptions/diskReserve`` (rule D15).
    public func reserve(atMost limit: Int) -> Int { min(limit, total / 8) }

    /// Returns the bytes beyond twice the reserve, which a snapshot transfer or a view may take (rules S13, S14).
    func surplus(withReserve limit: Int) -> Int { available + min(0, reusable) - 2 * transferReserve(atMost: limit) }

    /// Returns the reserve that transfers and views respect. The log needs one even if the state has none.
    func transferReserve(atMost limit: Int) -> Int { reserve(atMost: max(limit, 64 << 20)) }

    /// Returns the bytes that commands in flight may take: those beyond the reserve, and half of the reserve.
    func spareBytes(withReserve limit: Int) -> Int {
        let reserve = reserve(atMost: limit)
        guard reserve > 0 else { return .max }
        return Int(min(max(0, Double(available) + Double(reusable) - Double(reserve)), 1e18)) + reserve / 2
    }

    /// Returns the bytes that the holder of the write lock may take: those beyond the reserve, or else half of what is
    /// left of it, so that a full state can still be shrunk (rule C21).
    func bytesForHolder(withReserve limit: Int) -> Int {
        let free = max(0, Double(available) + Double(min(0, reusable)))
        let reserve = Double(reserve(atMost: limit))
        // Free pages cannot hold a write-ahead log, but they count towards the reserve.
        let kept = max(reserve / 4, reserve - Double(max(0, reusable)))
        return Int(min(max(free - kept, min(free, reserve) / 2), 1e18))
    }

    /// Whether the state takes so much of this disk that it, and not another program, is the cause of low space.
    var isDominatedByState: Bool { stateBytes > total / 4 }

    /// Returns whether a state on this disk is low on space (rule D15).
    /// - Parameter wasLow: The last result. Clearing the condition takes slightly more free space, so that it does
    ///   not flap.
    func isLow(reserve limit: Int, wasLow: Bool) -> Bool {
        let reserve = reserve(atMost: limit)
        guard reserve > 0 else { return false }
        let needed = Double(reserve) * (wasLow ? 1.125 : 1)
        // A transaction also needs space outside the free pages.
        return Double(available) + Double(reusable) < needed || Double(available) < needed / 4
    }
}
