/// A stored state machine that measures its own disk space and memory, or can free some (rule D15).
///
/// Without this protocol, the node measures the disk of the log, and only clients free space. Each requirement has a
/// default. The node calls them between two transactions.
public protocol SpaceAwareStateMachine: StoredStateMachine {
    /// Returns the space on the disk of the state. Default: nil, and the disk of the log is measured instead.
    ///
    /// Called up to 200 times a second.
    func measureDisk() -> DiskSpace?

    /// Tells the state machine the value of ``RaftOptions/diskReserve``, before it is opened. Default: does nothing.
    ///
    /// Temporary files, such as those of queries, must leave ``DiskSpace/reserve(atMost:)`` free.
    func useDiskReserve(_ bytes: Int)

    /// Releases the disk space that the state does not need, such as that of a write-ahead log. Default: does nothing.
    ///
    /// Called when the disk is full or low on space.
    func releaseSpace()

    /// Returns whether the part of the state that is in memory must not grow. Default: false.
    ///
    /// That has the same effects as low disk space. Called whenever ``measureDisk()`` is.
    /// - Parameter wasLow: The last result. Require more free memory to clear it, so that it does not flap.
    func isLowOnMemory(wasLow: Bool) -> Bool

    /// A command that frees space without an operator, such as by dropping old versions. Default: nil.
    ///
    /// While the cluster is low on space, the leader reads it once a second, and proposes it.
    var commandToFreeSpace: Command? { get }

    /// Whether the log's time advances while the cluster is low on space. Default: false, so timers wait (rule K3).
    ///
    /// Return true only if ``CommandTraits/freesSpace`` is true for the timer's command and for all renewals. The node
    /// reads it once, at startup.
    var keepsTimeWhileLowOnSpace: Bool { get }
}

extension SpaceAwareStateMachine {
    public func measureDisk() -> DiskSpace? { nil }
    public func useDiskReserve(_ bytes: Int) {}
    public func releaseSpace() {}
    public func isLowOnMemory(wasLow: Bool) -> Bool { false }
    public var commandToFreeSpace: Command? { nil }
    public var keepsTimeWhileLowOnSpace: Bool { false }

    var encodedCommandToFreeSpace: [UInt8]? { commandToFreeSpace.flatMap { try? Self.encoded($0) } }
}
