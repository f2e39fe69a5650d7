/// The system calls that fail, and how. `after` is the number of such calls that succeed before.
package enum CallFault: Hashable, Sendable {
    /// One call of any kind fails with an error of the device (EIO). Data that a failed sync did not write stays in
    /// memory, and no later sync writes it: the system has forgotten that it must.
    case once(after: Int)
    /// Every call that writes, extends or creates a file fails, because the disk is full (ENOSPC).
    case noSpace(after: Int)
    /// The disk becomes full in the middle of a write of several pages, which writes only some of them. From then on
    /// every call fails as with `noSpace`.
    case shortWrite(after: Int)
    /// Every call fails that needs more space than was allocated before.
    case noGrowth
}

/// The purpose of a call that failed.
package enum FailedCall: String, Hashable, Sendable {
    case write = "a write"
    case resize = "a change of size"
    case sync = "a sync"
    case syncDirectory = "a sync of a directory"
    case name = "a change of names"
}
