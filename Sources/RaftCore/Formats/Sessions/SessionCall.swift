package import RaftMembership

/// The identity of a client session (D§6.3): the index of the entry that opened it, and a random number.
///
/// The index alone is unique within one history of a cluster. After `raftd recover` or a restored backup, another
/// history may have a session at the same index. The random number tells the two apart.
package struct SessionID: Hashable, Sendable, CustomStringConvertible {
    package var index: LogIndex
    package var nonce: UInt64

    package init(index: LogIndex, nonce: UInt64) {
        self.index = index
        self.nonce = nonce
    }

    package var description: String { "\(index)-\(String(nonce, radix: 16))" }
}

/// The position of a command within its client session (D§6.3, rule W4).
package struct SessionCall: Hashable, Sendable {
    package var session: SessionID
    /// The number of the command in its session, from 1. All attempts at one command have the same number.
    package var serial: UInt64
    /// The lowest serial whose result the client still waits for, at most `serial`. Results below it are dropped, and
    /// commands below it are no longer executed.
    package var lowestUnanswered: UInt64

    package init(session: SessionID, serial: UInt64, lowestUnanswered: UInt64) {
        self.session = session
        self.serial = serial
        self.lowestUnanswered = lowestUnanswered
    }

    /// Whether the numbers are in their valid ranges (rule V15).
    package var isPossible: Bool {
        session.index > .zero && session.index.rawValue < maximumWireValue && serial > 0 && serial < maximumWireValue
            && lowestUnanswered > 0 && lowestUnanswered <= serial
    }
}

/// A newly opened session and its limits.
package struct OpenedSession: Hashable, Sendable {
    package var id: SessionID
    package var limits: SessionLimits

    package init(id: SessionID, limits: SessionLimits) {
        self.id = id
        self.limits = limits
    }
}

/// The serials of one session on the client's side (D§6.3). They are assigned in order and remembered until answered.
package struct SessionSerials: Sendable {
    private var next: UInt64 = 1
    /// The unanswered serials, ascending.
    private var waiting: [UInt64] = []
    private let window: UInt64

    /// Creates the serials of a new session.
    /// - Parameter limits: The limits with which the session was opened. No more commands are in flight than it keeps
    ///   results for.
    package init(_ limits: SessionLimits) { window = UInt64(max(1, limits.results)) }

    /// The lowest serial without a result. The cluster drops results below it.
    package var lowestUnanswered: UInt64 { waiting.first ?? next }

    /// Whether the next command must wait for the result of an earlier one.
    package var isFull: Bool { next - lowestUnanswered >= window }

    /// Returns the serial for the next command; nil while too many commands wait for their results.
    package mutating func reserveSerial() -> UInt64? {
        guard !isFull, next < maximumWireValue - 1 else { return nil }
        defer { next += 1 }
        waiting.append(next)
        return next
    }

    /// Forgets a serial whose outcome is known or no longer needed.
    package mutating func end(_ serial: UInt64) {
        if let at = waiting.firstIndex(of: serial) { waiting.remove(at: at) }
    }
}
