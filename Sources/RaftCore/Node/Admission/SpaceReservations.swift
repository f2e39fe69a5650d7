import DequeModule
import RaftMembership

/// The disk space that this node has reserved for the commands that it has admitted (rule D15).
///
/// A measurement of the disk shows a command only after it was applied. Without reservations, the commands in flight
/// could overrun the reserve on every member before any of them noticed.
///
/// A reservation for appended commands ends when their entries are decided, even if their calls have timed out before.
/// One for forwarded commands ends when their serials have completed. Neither depends on the order of completions.
struct SpaceReservations {
    /// The reservation for the commands that were admitted together.
    private struct Group {
        let bytes: Int
        let time: Instant
        /// The last entry that this node has appended for them; zero if there is none.
        let entry: LogID
        /// The serial of the last forwarded command that must complete first; zero if there is none.
        var serial: UInt64
    }

    /// The reservations, oldest first. They are released in this order.
    private var groups: Deque<Group> = []
    /// The sum of the bytes of `groups`.
    private(set) var bytes = 0

    /// Reserves disk space until an entry is decided, and the forwarded commands up to a serial have completed.
    mutating func reserve(_ bytes: Int, through entry: LogID, serial: UInt64, at now: Instant) {
        assert(bytes > 0, "an empty reservation would only delay the later ones")
        groups.append(Group(bytes: bytes, time: now, entry: entry, serial: serial))
        self.bytes += bytes
    }

    /// Releases the reservations that are `age` nanoseconds old, and whose commands are applied or never will be.
    /// - Parameters:
    ///   - applied: The last applied entry. It decides all entries of earlier terms, whatever their index (W2).
    ///   - lowestSerial: The serial of the oldest forwarded command that is pending.
    mutating func release(through applied: LogID, below lowestSerial: UInt64, olderThan age: UInt64, at now: Instant) {
        while let first = groups.first, first.entry <= applied, first.serial < lowestSerial, first.time + age <= now {
            bytes -= groups.removeFirst().bytes
        }
        assert(groups.isEmpty == (bytes == 0))
    }

    /// Retains all reservations until the forwarded commands up to `serial` complete, because some got new serials.
    mutating func retainAll(through serial: UInt64) {
        guard !groups.isEmpty else { return }
        groups[0].serial = serial
    }

    func recount(into recount: inout Recount) {
        recount.compare("reserved bytes", bytes, with: groups.reduce(0) { $0 + $1.bytes })
    }
}
