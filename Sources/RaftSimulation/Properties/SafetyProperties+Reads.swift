import RaftCore
import RaftMembership

// Properties of reads: promises of voters, leases of leaders, and the age of stale reads.
extension SafetyProperties {
    /// Checks that a voter keeps its promise to vote for no other node, by its own clock, in later terms and after
    /// restarts too (rules R4, R6). A leadership transfer by that leader or a later one ends the promise (rule R5).
    func checkPromise(_ envelope: Envelope, from node: SimulatedNode) {
        switch envelope.message {
        case .appendReply(let reply): recordPromise(reply.promise, in: reply.term, of: node)
        case .heartbeatReply(let reply): recordPromise(reply.promise, in: reply.term, of: node)
        case .voteRequest(let request):
            // A step may end a campaign that it began: the promise was given after the request.
            if request.isPreVote, node.promise.given == world.now { return }
            checkPromise(of: node, for: request.term, "campaigns")
        case .voteReply(let reply) where reply.isGranted:
            checkPromise(
                of: node, for: reply.askedTerm, "grants \(envelope.to) a \(reply.isPreVote ? "pre-vote" : "vote")")
        default: break
        }
    }

    private func recordPromise(_ promise: UInt64, in term: Term, of node: SimulatedNode) {
        guard promise > 0 else { return }
        if promise > node.disk.image.hardState?.largestPromise ?? 0 {
            fail("R6", "\(node.id) promises its vote for \(promise / 1_000_000) ms, which is not durable")
        }
        // A message that waited for the disk may leave after a later leader was heard. The contact then belongs to
        // that one.
        guard let engine = node.process?.driver?.engine, engine.term == term else { return }
        guard let contact = engine.lastLeaderContact, contact + promise > node.promise.until else { return }
        node.promise = GivenPromise(until: contact + promise, term: term, given: world.now, start: node.starts)
    }

    private func checkPromise(of node: SimulatedNode, for term: Term, _ what: String) {
        let promise = node.promise
        let now = node.clock.time(at: world.now)
        guard promise.until > now, term > promise.term else { return }
        // A node that is the only voter waits for no other.
        guard node.process?.driver?.engine.membership.voters.count != 1 else { return }
        if leaderTransfers.keys.contains(where: { $0 >= promise.term && $0 < term }) { return }
        fail(
            promise.start == node.starts ? "R4" : "R6",
            "\(node.id) \(what) for term \(term), but its promise of term \(promise.term) to vote for no other node "
                + "lasts for another \((promise.until - now) / 1000) µs")
    }

    /// Checks that a leader counts no promise from a time after the peer's last receipt of a request (rules R4, R7).
    ///
    /// A wrong time shows here at once. A stale read would also need a pause and an election at the right moment.
    func checkAcknowledgement(_ engine: RaftEngine, after input: Input, on node: SimulatedNode) {
        guard case .received(let envelope) = input else { return }
        switch envelope.message {
        case .heartbeat, .appendEntries:
            for sender in nodes where sender.id == envelope.from.id {
                sender.lastDeliveries[node.id] = sender.clock.time(at: world.now)
            }
        case .heartbeatReply, .appendReply:
            guard let counted = engine.progress.first(where: { $0.member == envelope.from })?.times.acknowledged,
                counted > node.lastDeliveries[envelope.from.id] ?? .origin
            else { return }
            fail("R4", "\(node.id) counts the promise of \(envelope.from.id) from a request that has not arrived")
        default: break
        }
    }

    /// Checks that no other node leads while a lease is valid (rules R4, R5).
    func answeredByLease(_ node: SimulatedNode) {
        guard let engine = node.process?.driver?.engine, engine.term < highestLedTerm else { return }
        fail(
            leaderTransfers[engine.term] == nil ? "R4" : "R5",
            "\(node.id) answers a read by its lease of term \(engine.term), though term \(highestLedTerm) has a leader")
    }

    /// Checks that the data of a stale read was current at some instant within the bound (rule R7).
    func answeredStale(_ node: SimulatedNode, at position: LogIndex, atMost age: UInt64) {
        // By the reader's clock, which is slow by a tenth at most.
        let since = world.now.rawValue - min(world.now.rawValue, age / 9 * 10 + 10)
        let current = LogIndex(UInt64(count(committedBy: Instant(nanoseconds: since))))
        guard position < current else { return }
        fail(
            "R7",
            "\(node.id) shows entries up to \(position) as at most \(age / 1_000_000) ms old, but \(current) was "
                + "committed before that")
    }

    /// Records which paths of rule R9 a step has taken. Clients check the answers, as those of any other read.
    func countReadIndex(_ engine: RaftEngine, after input: Input) {
        if case .readRequestDue = input { world.coverage.add(.readIndexPipelined) }
        guard case .received(let envelope) = input, case .readIndex(let request) = envelope.message,
            let last = engine.effects.messages.last, last.to == envelope.from,
            case .readIndexReply(let reply) = last.message, reply.number == request.number, reply.index != nil
        else { return }
        world.coverage.add(.readIndexAtOnce)
    }

    /// Returns the number of entries that were committed before an instant.
    func count(committedBy instant: Instant) -> Int {
        var low = 0
        var high = committedAt.count
        while low < high {
            let middle = (low + high) / 2
            if committedAt[middle] < instant { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Checks that a node answers no read after its state machine has failed (rule C11).
    func answeredRead(_ node: SimulatedNode) {
        // The reader of a state on disk may have begun before the failure.
        guard let failed = node.process?.watch?.failedAt, !options.isStored else { return }
        fail("C11", "node \(node.id) answers a read, though its state machine failed at entry \(failed)")
    }
}
