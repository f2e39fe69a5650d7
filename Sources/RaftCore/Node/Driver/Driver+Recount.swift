import RaftMembership

extension Driver {
    /// Recounts the bytes, calls and reservations of this node. None of its queues may run meanwhile.
    /// - Parameter isIdle: Whether all entries are applied and no call is pending, so that nothing may be reserved
    ///   either.
    package func recount(isIdle: Bool) -> Recount {
        var recount = Recount()
        engine.log.cache.recount(into: &recount)
        engine.uncommitted.recount("uncommitted bytes", into: &recount)
        for peer in engine.progress {
            peer.inflight.recount("bytes in flight to node \(peer.member.id)", into: &recount)
        }
        mailbox.recount(into: &recount)
        calls.forwarder.recount(into: &recount)
        applyQueue.recount(into: &recount)
        admission.recount(engine, isIdle: isIdle, into: &recount)
        return recount
    }
}
