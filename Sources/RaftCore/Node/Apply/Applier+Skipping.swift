import RaftMembership

/// The skips in a node's log, as its applier must obey them (rule C22).
struct SkipOrders: Hashable, Sendable {
    /// The skips in the last committed configuration. Only these take effect.
    var committed = EntrySkips()
    /// The entries that this or a later configuration names. The state machine runs none of them.
    var named: [LogIndex] = []
}

extension SkipOrders {
    init(_ configurations: Configurations) {
        committed = configurations.committed.membership.audit.skips
        named = []
        for skips in configurations.all.map(\.membership.audit.skips) {
            named += skips.decided + (skips.request.map { [$0.index] } ?? [])
        }
    }
}

// A skip is recorded after its entry, so it reaches the applier ahead of the log.
extension Applier {
    /// Adopts new orders, and answers their request. Returns the work of a state machine that resumes with them.
    func obey(_ orders: SkipOrders) -> [ApplyRequest] {
        state.skips = orders
        state.guardedThrough = orders.named.reduce(state.guardedThrough, max)
        let answer = orders.committed.request.map { request in
            SkipAnswer(
                request: request, isApplied: state.applied >= request.index,
                wasApplied: crashes.appliedEarlier >= request.index,
                needsRestart: state.condition == .halted && state.cleanHalt == nil && stored?.isPostponed != true)
        }
        report(.skipAnswered(answer))

        guard state.condition == .halted, let cause = state.cleanHalt else { return [] }
        let next = state.applied.next
        let isCancelled = cause == .skip && !orders.named.contains(next)
        guard isCancelled || orders.committed.decided.contains(next) else { return [] }
        state.condition = .working
        return [.apply(through: state.orderedThrough, entries: [], waiters: WaiterQueue())]
    }

    /// Checks an entry up to `state.guardedThrough`. Returns true, and counts it, if its command is skipped.
    /// - Throws: `FailedCommand` if a skip is undecided, or too many processes have terminated there (rule C12).
    func passGuard(at index: LogIndex) throws -> Bool {
        let isSkipped = state.skips.committed.decided.contains(index)
        guard isSkipped || !state.skips.named.contains(index) else {
            let reason = "an operator has asked to skip the entry, and this node does not know the decision yet"
            throw FailedCommand(reason: reason, proposal: nil, cause: .skip, hasBegun: false)
        }
        // A skipped entry gets as many attempts again, because the crash may be in `advance(to:)`.
        if let barrier, barrier == .applying(index), !isSkipped || crashes.count >= 2 * CrashCounter.limit {
            throw FailedCommand(reason: barrier.reasonToHalt, proposal: nil, cause: .command, hasBegun: false)
        }
        if isSkipped {
            state.sessions.skippedEntries += 1
        }
        return isSkipped
    }

    /// Refuses the command at `position` if it is skipped, and returns whether it has. Retries get that result too.
    @inline(never)
    func refuseIfSkipped(_ position: Int, of batch: EntryBatch, _ waiters: inout WaiterQueue) throws -> Bool {
        let index = batch.firstIndex + position
        guard try passGuard(at: index), batch.kind(at: position) == .command else { return false }
        let refusal = CommandRefused("an operator has skipped this command, at entry \(index)")
        return try refuse(position, of: batch, &waiters, with: refusal, isFinal: true)
    }

    /// Throws if the state has the effects of a skipped entry, so that the state machine halts and gets a snapshot.
    ///
    /// A member that has made no promise, because it was offline or has joined later, may run the entry before it
    /// learns of the skip. It knows at the latest at the configuration with the decision, and no later read is
    /// confirmed at an earlier index. The count is part of the state, so snapshots and restarts cannot hide it.
    func requireSkips() throws(FailedCommand) {
        let passed = state.skips.committed.decided.count { $0 <= state.applied }
        guard state.sessions.skippedEntries < passed else { return }
        throw FailedCommand(
            reason: "its state has the effects of an entry that an operator has skipped", proposal: nil,
            cause: .divergence)
    }
}
