import RaftMembership

// The promise of a voter to its leader: for some time after each message, it votes for no other node (D§6.4.1). The
// lease of the leader rests on these promises.
extension RaftEngine {
    /// The time in nanoseconds for which this voter promises to vote for no other node. Never more than the largest
    /// promise in the hard state (rule R6).
    var promise: UInt64 { min(options.promise, hard.largestPromise) }

    /// Extends this voter's promise, because a message from the leader arrived.
    mutating func extendPromise() {
        times.ownPromiseExpiry = max(times.ownPromiseExpiry, now + promise)
        election.promiseTerm = term
    }

    /// Withholds votes after a start, because a promise from before it may still be valid. This lasts as long as the
    /// largest promise ever given (rule R6).
    mutating func abstain() {
        times.abstainsUntil = now + hard.largestPromise
        guard isAbstaining(), hard.startCounter > 1, !membership.isEmpty else { return }
        effects.append(.trace(.votesWithheld(milliseconds: hard.largestPromise / 1_000_000)))
    }

    /// Lowers the recorded largest promise once all promises from before the start have expired.
    mutating func expireOldPromises() {
        if hard.largestPromise > options.promise, now >= times.abstainsUntil {
            hard.largestPromise = options.promise
        }
    }

    /// Whether a promise from before this start may still bind this voter. A single voter made its promises only to
    /// itself. If entries are corrupt, however, the node cannot know that it is the only voter (rule D3).
    func isAbstaining() -> Bool {
        guard now < times.abstainsUntil else { return false }
        return log.corruption != nil || !(quorum.isSingle && ownSlot.map(quorum.contains) ?? false)
    }

    /// Whether a promise forbids this vote. The promise stays valid in later terms, because any message can raise the
    /// term. It is released when the leader that received it, or a later one, transfers leadership (rule R5).
    func promiseForbidsVote(for request: VoteRequest) -> Bool {
        if isAbstaining() { return true }
        guard now < times.ownPromiseExpiry else { return false }
        let isReleased =
            request.transferredFrom != .zero && election.promiseTerm <= request.transferredFrom
            && request.term == request.transferredFrom.next
        return !isReleased
    }
}
