import DequeModule

/// The disk space that this node has reserved for the commands that it has admitted (rule D15).
///
/// A measurement of the disk shows a command only after it was applied. Without reservations, the commands in flight
/// could overrun the reserve on every member before any of them noticed.
///
/// Proposals complete on other threads, so they do not release their own reservations. They complete almost in order,
/// so if *n* proposals are pending, the latest *n* reservations are kept. One exception is a forwarded command, which
/// many later ones may overtake: its group of reservations is also kept until its serial has completed. The other is a
/// proposal of an earlier leadership: ``PendingCalls`` releases nothing until it has completed.
struct SpaceReservations {
    /// The reservation for the proposals of one iteration of the driver.
    private struct Group {
        let bytes: Int
        /// The value of `admitted` after the group's last proposal.
        let end: Int
        let time: Instant
        /// The serial of the last forwarded command that must complete first; zero if there is none.
        var serial: UInt64
    }

    private var groups: Deque<Group> = []
    /// The number of proposals in all groups so far.
    private var admitted = 0
    /// The size of `groups` and `openBytes` together.
    private var bytes = 0
    /// The bytes that were reserved since the last ``closeGroup(of:through:at:)``.
    private var openBytes = 0

    /// Releases the reservations that are `age` nanoseconds old, except those of the latest `pending` proposals.
    /// - Parameter lowestSerial: The serial of the oldest forwarded command that is pending. Its group stays too.
    mutating func release(olderThan age: UInt64, keepingLast pending: Int, from lowestSerial: UInt64, at now: Instant) {
        while let first = groups.first, admitted - first.end >= pending, first.serial < lowestSerial,
            first.time + age <= now
        {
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
    /// - Parameter serial: The serial of the last forwarded command; zero if none is pending.
    mutating func closeGroup(of count: Int, through serial: UInt64, at now: Instant) {
        admitted += count
        guard openBytes > 0 else { return }
        groups.append(Group(bytes: exchange(&openBytes, with: 0), end: admitted, time: now, serial: serial))
    }

    /// Retains all reservations until the forwarded commands up to `serial` complete, because some got new serials.
    mutating func retainAll(through serial: UInt64) {
        if !groups.isEmpty { groups[0].serial = serial }
    }
}
