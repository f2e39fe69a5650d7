import RaftMembership

/// The local faults that restrict what this node may do.
struct Health: Hashable, Sendable {
    /// Whether this node has stopped after an error. It then replies to no peer, and rejects all calls.
    private(set) var hasFailed = false
    /// The entry before which the state machine has halted, and the reason; nil while it works (rule C11).
    private(set) var halt: RaftStatus.Halt?
    var logSpace = LogSpace()
    /// The last report about an ignored message (rule N6).
    private var lastIgnored = ""

    mutating func fail() { hasFailed = true }

    mutating func record(_ halt: RaftStatus.Halt) { self.halt = halt }

    /// Clears a halt if the state machine has passed its entry, by a snapshot. Returns whether it has cleared one.
    mutating func resume(at index: LogIndex) -> Bool {
        guard let halt, index >= halt.index else { return false }
        self.halt = nil
        return true
    }

    /// Records why a message was ignored. Returns false if the last one was ignored for the same reason.
    mutating func recordIgnored(_ reason: String) -> Bool {
        defer { lastIgnored = reason }
        return reason != lastIgnored
    }
}

/// Tracks whether this node's disk has space for entries (rule D4).
package struct LogSpace: Hashable, Sendable {
    /// Whether storage rejected entries and has not accepted any since.
    package private(set) var isFull = false
    /// The write that tests whether the disk has space again; nil if none is pending.
    private(set) var retried: WriteID?

    /// Records that storage rejected these writes. Returns whether the disk had space before.
    mutating func recordRejection(of writes: [WriteID]) -> Bool {
        if let retried, writes.contains(retried) {
            self.retried = nil
        }
        defer { isFull = true }
        return !isFull
    }

    mutating func retry(with write: WriteID) { retried = write }

    mutating func recover() {
        isFull = false
        retried = nil
    }
}

extension RaftEngine {
    package var hasFailed: Bool { health.hasFailed }
    package var halt: RaftStatus.Halt? { health.halt }
    package var logSpace: LogSpace { health.logSpace }
}
