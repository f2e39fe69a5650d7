import RaftMembership

// The validation of incoming messages (rule N6). A node that connects may be wrong about its identity: a copied
// directory, a wrong id, a test program. So an unexpected message only makes this node send a query with a nonce, and
// only the reply has lasting consequences.
extension RaftEngine {
    /// The smallest jump of the term that is considered impossible. No cluster raises its term so far while one of its
    /// members is offline (rule V15).
    private static let implausibleTermJump: UInt64 = 1 << 40

    /// Returns whether to process a message, by its sender, its addressee and the state of this node.
    mutating func accepts(_ envelope: Envelope) -> Bool {
        // A message for an earlier incarnation of this node does not concern it (rule M10).
        guard envelope.to == member || (envelope.to.id == member.id && envelope.to.incarnation == .unknown) else {
            return false
        }
        // Every node gets an answer to this query: the sender may have lost even its incarnation, and must not cause a
        // split brain.
        if case .formationQuery = envelope.message { return true }
        // Ignore messages from an earlier incarnation of a member: its disk is gone (rule M7).
        if isSuperseded(envelope.from) {
            // It may have connected before this node led, and would campaign forever (rule M11).
            if case .voteRequest = envelope.message {
                notifyIfOutdated(envelope.from)
            }
            return false
        }
        if hasImplausibleTerm(envelope.message, from: envelope.from) { return false }
        // A node without a cluster cannot vote or append entries (rule M9).
        return hard.cluster != nil || envelope.isFormation
    }

    private func isSuperseded(_ member: Member) -> Bool {
        membership.highestIncarnations.contains { $0.id == member.id && $0.incarnation > member.incarnation }
    }

    /// Returns whether a message has a term that its sender cannot have reached. One corrupt number could exhaust all
    /// terms.
    private mutating func hasImplausibleTerm(_ message: Message, from sender: Member) -> Bool {
        guard let theirs = message.term, theirs > term, theirs.rawValue - term.rawValue >= Self.implausibleTermJump
        else {
            return false
        }
        ignoreMessage(
            because: "ignored a message from node \(sender.id) with the impossible term \(theirs); "
                + "this node is in term \(term)")
        return true
    }

    /// The nonce of this node's queries about its own membership, which the replies echo.
    var queryNonce: UInt64 { max(1, member.incarnation.rawValue &+ startID) }

    /// Asks nodes which cluster they belong to, and whether this node belongs to it. The incarnation of the nodes does
    /// not matter: the transport asks at their addresses if it knows them.
    mutating func queryMembership(from peers: [NodeID]) {
        for id in peers {
            send(.formationQuery(FormationQuery(nonce: queryNonce)), to: Member(id: id, incarnation: .unknown))
        }
    }

    /// Reports a message that cannot be correct and is therefore ignored. The same report is not repeated.
    mutating func ignoreMessage(because reason: String) {
        if health.recordIgnored(reason) {
            effects.append(.trace(.protocolViolation(reason)))
        }
    }

    /// Handles a message that no correct leader sends. If the leader is a member, something is broken, and this node
    /// stops. Otherwise the message is ignored.
    mutating func rejectMessage(because reason: String) {
        if let leader, isMember(leader) {
            fail(because: reason)
        } else {
            ignoreMessage(because: reason)
        }
    }

    /// Handles a message that only a newer release can read. If it comes from the leader of the current term, it may
    /// concern this node's log, so this node stops.
    mutating func receivedUnreadable(from peer: NodeID, in theirs: Term, reason: String) {
        guard theirs == term, leader?.id == peer, role != .leader else {
            ignoreMessage(
                because:
                    "node \(peer), which is not the leader, sent a message that this release cannot read: \(reason)")
            return
        }
        fail(because: "node \(peer) runs a newer release: \(reason)")
    }

    /// Returns whether the terms of new entries lie between the preceding entry's term and the current term.
    @inline(__always)
    mutating func validateTerms(of fresh: EntryBatch) -> Bool {
        guard fresh.term(at: fresh.count - 1) <= term else {
            // Ignoring the entry is safe, so the node reports it and continues.
            effects.append(.trace(.protocolViolation("the leader of term \(term) sent an entry of a later term")))
            return false
        }
        guard fresh.term(at: 0) >= (log.terms.term(at: fresh.firstIndex.previous) ?? log.base.term) else {
            rejectMessage(
                because: "the leader of term \(term) sent entry \(fresh.firstIndex) with a term below the one before")
            return false
        }
        return true
    }

    /// Checks entries before anything of them is written. Rejects an entry of a kind or with extensions that this
    /// release does not know (rule L13), and a configuration that is invalid or belongs to another cluster.
    mutating func validateContent(of batch: EntryBatch) -> Bool {
        if batch.isPlain { return true }
        for position in 0..<batch.count {
            let kind = batch.kind(at: position)
            guard kind.isKnown else {
                rejectMessage(
                    because: "entry \(batch.id(at: position)) is of kind \(kind.rawValue), which only a newer release "
                        + "knows; upgrade this node")
                return false
            }
            do {
                try batch.withUnsafeBytes(ofEntryAt: position) { try EntryBatch.checkMeaning(kind, of: $0) }
            } catch {
                rejectMessage(because: "entry \(batch.id(at: position)) cannot be applied: \(error)")
                return false
            }
            guard kind == .configuration else { continue }
            do {
                let payload = try batch.withPayload(at: position) { try MembershipCodec.decode($0) }
                guard payload.cluster != hard.cluster else { continue }
                rejectMessage(because: "entry \(batch.id(at: position)) belongs to cluster \(payload.cluster)")
            } catch {
                rejectMessage(because: "the configuration in entry \(batch.id(at: position)) \(error)")
            }
            return false
        }
        return true
    }
}
