import DequeModule

/// The disk space that this node has reserved for the commands that it has admitted (rule D15).
///
/// A measurement of the disk shows a command only after it was applied. Without reservations, the commands in flight
/// could overrun the reserve on every member before any of them noticed.
///
/// Proposals complete on other threads, and almost in order. So they do not release their reservations: if *n*
/// proposals are pending, these count as the latest *n*.
struct SpaceReservations {
    /// The reservation for the proposals of one iteration of the driver.
    private struct Group {
        let bytes: Int
        /// The value of `admitted` after the group's last proposal.
        let end: Int
        let time: Instant
    }

    private var groups: Deque<Group> = []
    /// The number of proposals in all groups so far.
    private var admitted = 0
    /// The size of `groups` and `openBytes` together.
    private var bytes = 0
    /// The bytes that were reserved since the last ``closeGroup(of:at:)``.
    private var openBytes = 0

    /// Releases the reservations that are `age` nanoseconds old, except those of the latest `pending` proposals.
    mutating func release(olderThan age: UInt64, keepingLast pending: Int, at now: Instant) {
        while let first = groups.first, admitted - first.end >= pending, first.time + age <= now {
            bytes -= groups.removeFirst().bytes
        }
    }

    /// Reserves a command's worst case, or returns false if the sum would exceed `limit`. A single command always fits.
    mutating func reserve(for proposal: Proposal, limit: Int) -> Bool {
        let wanted = proposal.payload.count + min(max(0, proposal.traits.maximumGrowth), 1 << 40)
        guard bytes == 0 || bytes + wanted <= limit else { return false }
        bytes += wanted
        openBytes += wanted
        return true
    }

    /// Assigns the latest reservations to the `count` proposals that have become pending.
    mutating func closeGroup(of count: Int, at now: Instant) {
        admitted += count
        if openBytes > 0 { groups.append(Group(bytes: exchange(&openBytes, with: 0), end: admitted, time: now)) }
    }
}
