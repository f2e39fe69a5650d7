import Synchronization

/// The backpressure of ``Raft/submit(_:)``: it keeps the commands in flight well below the limits of admission.
///
/// Commands complete in order. So the window counts them in segments, and only watches the last command of each. A new
/// segment begins when the one before the previous has completed. Thread-safe.
@usableFromInline
final class SubmissionWindow: Sendable {
    private struct State {
        /// The number and the size of the commands in the present segment.
        var count = 0
        var bytes = 0
        /// The ends of the two segments before it.
        var older: Termination?
        var newer: Termination?
    }

    /// The share of each limit of admission that one segment may take. Other callers need capacity too.
    private static let divisor = 16

    let mailbox: Mailbox
    private let segment: (count: Int, bytes: Int)
    private let isSerial: Bool
    private let state = Mutex(State())
    private let isFormed = Atomic(false)

    /// - Parameter isSerial: Whether each command must wait for the outcome of the one before.
    init(_ options: EngineOptions, before mailbox: Mailbox, isSerial: Bool) {
        self.mailbox = mailbox
        segment = (isSerial ? 1 : options.inboxCalls / Self.divisor, options.maximumUncommittedBytes / Self.divisor)
        self.isSerial = isSerial
    }

    /// Whether a caller has seen that the cluster is formed, so that commands need not wait for that.
    var isOpen: Bool { isFormed.load(ordering: .relaxed) }

    func open() { isFormed.store(true, ordering: .relaxed) }

    /// Counts a command if there is capacity for it.
    /// - Parameter end: Returns the signal of the command's completion.
    /// - Returns: Nil if it was counted, or else the signal after which there is capacity.
    @inline(__always)
    func admit(bytes: Int, endingAt end: () -> Termination?) -> Termination? {
        state.withLock { state in
            if let older = state.older {
                guard older.hasEnded else { return older }
                state.older = nil
            }
            state.count += 1
            state.bytes += bytes
            if state.count >= segment.count || state.bytes >= segment.bytes {
                state = isSerial ? State(older: end()) : State(older: state.newer, newer: end())
            }
            return nil
        }
    }
}
