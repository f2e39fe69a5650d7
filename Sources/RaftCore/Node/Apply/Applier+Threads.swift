import RaftMembership
import Synchronization

// Chooses the applier's thread. A quick state machine in memory runs where its callers are, and any other on its own
// queue. Neither is the driver's queue, so no command delays a heartbeat (rule P13).
extension Applier {
    /// Has the waiting requests handled. Call it only if the queue of requests asks for that.
    func schedule(onLoan: Bool) {
        guard onLoan, let mailbox, mailbox.servesTasks, let loan = mailbox.loan, loan.isSafe else {
            return serialQueue.schedule(self)
        }
        loan.request(for: self)
    }

    /// Returns whether `request` is quick, and a caller waits for it.
    func suitsLoan(_ request: ApplyRequest) -> Bool {
        guard mailbox != nil, let calls = request.quickCalls else { return false }
        return request.isRead || isQuick.load(ordering: .relaxed) && (calls > 0 || forwarded.count > 0)
    }

    func cancelLoan() {
        if mailbox?.loan?.cancel() == true {
            serialQueue.schedule(self)
        }
    }

    func runOnLoan() {
        let isQuick = state.quickness.isQuick
        guard let requests = queue.drain(ifAll: { $0.quickCalls != nil && (isQuick || $0.isRead) }) else {
            return serialQueue.schedule(self)
        }
        guard !waitForBorrowers(before: requests) else { return }
        state.isOnLoan = true
        state.budget.renew(at: state.budget.last)
        process(requests)
        state.isOnLoan = false
        if !queue.endIfEmpty() {
            schedule(onLoan: true)
        }
    }

    /// Leaves `rest` and all later requests to the applier's own queue, because its time slice is over.
    func endLoan(before rest: ApplyRequest) {
        state.waitsFor = .endOfPause
        state.held = [rest]
        _ = queue.append(.goOn)
    }

    /// Handles requests, measures their time, and has the next calls of their callers gathered.
    func process(_ requests: [ApplyRequest]) {
        guard let mailbox, mailbox.servesTasks else { return handleDrained(requests) }
        let (start, applied) = (now, state.applied)
        var calls = forwarded.count
        for request in requests {
            calls += request.quickCalls ?? 0
        }
        if calls > 1 {
            mailbox.gathering(calls, at: start) { handleDrained(requests) }
        } else {
            handleDrained(requests)
        }
        state.quickness.record(
            entries: state.applied - applied, from: start, to: max(start, state.budget.last), slice: state.budget.limit)
        isQuick.store(state.quickness.isQuick, ordering: .relaxed)
    }
}
