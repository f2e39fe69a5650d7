/// A stored state machine that gives each command a small budget, and has the leader try out larger ones (rule C21).
///
/// A command that writes more than the disks have left would halt every member. If its size depends on the state, let
/// `apply` count the work in units that are the same on every member. State the worst case of that budget as
/// ``CommandTraits/maximumGrowth``. When a command exceeds it, undo the command and throw ``CommandRefused/heavy``.
///
/// The leader then takes the ``WriteLock``, calls ``prepare(heavy:availableBytes:)``, and appends the result in place
/// of the command. The caller only sees the outcome of that entry. Retries remain idempotent.
/// With ``enlargingBudget(of:)``, it first tries a larger budget, which needs no lock.
public protocol HeavyCommandStateMachine: StoredStateMachine {
    /// Tries out a heavy command without changing the state, and returns a command that `apply` runs without a budget.
    ///
    /// Called on the leader, like `answer(_:)`, while no other command can be applied. If the command fails or does
    /// not fit, return one that `apply` refuses with that reason: only the log makes an outcome final.
    ///
    /// ``QueryCancellation/current`` is cancelled if the leadership ends meanwhile. If the leader crashes instead, it
    /// rejects equal commands for five minutes after its restart.
    ///
    /// The returned command needs the trait ``CommandTraits/needsWriteLock``, and no `maximumGrowth`. It must equal the
    /// heavy one by ``RetryComparable``, so that idempotency keys recognise it.
    ///
    /// - Parameters:
    ///   - command: The command that has exceeded its budget.
    ///   - availableBytes: The bytes that fit on the disk of each voter.
    /// - Returns: The command for the log, and the additional disk space that applying it needs at its peak.
    /// - Throws: An error of this node, such as one of its disk. The command is rejected then.
    func prepare(heavy command: Command, availableBytes: Int) throws -> (command: Command, writtenBytes: Int)

    /// Returns a heavy command with one fixed larger budget; nil if it needs a trial in any case, which is the default.
    ///
    /// While every voter has ample disk space, the leader appends this command without a trial, so that other writers
    /// need not wait. If it is heavy too, it goes to ``prepare(heavy:availableBytes:)``. Called on any thread.
    ///
    /// The returned command must state its worst case as ``CommandTraits/maximumGrowth``, and equal the heavy one by
    /// ``RetryComparable``. It needs the trait ``CommandTraits/needsWriteLock``, so that no client can propose it.
    static func enlargingBudget(of command: Command) -> Command?
}

extension HeavyCommandStateMachine {
    public static func enlargingBudget(of command: Command) -> Command? { nil }
}

extension CommandRefused {
    /// The refusal of a command that has exceeded its budget. See ``HeavyCommandStateMachine``.
    public static let heavy = CommandRefused("the command exceeds the budget of an ordinary command")
}
