package import RaftMembership

// The calls with which members compare their states (rule C16).
extension Raft {
    /// The latest refusals of the state machine, which members compare without a client (rule C7).
    package var refusals: RefusalHistory { driver.applyQueue.refusals }

    /// Appends the entry at which every member computes a digest of its state. Only the leader does this.
    /// - Parameter isRetest: Whether the members also test that their digests are reproducible.
    /// - Returns: The index of the entry, when this node has applied it.
    package func requestDigests(isRetest: Bool = false) async throws(RaftError) -> LogIndex {
        try await append(isRetest ? .retest : .digest)
    }

    /// The latest digests of this node, oldest first. A digest is here before its entry counts as applied.
    package var digests: [IndexedDigest] { driver.applyQueue.digests.latest }

    // MARK: Quarantine (rule H4)

    /// Begins a comparison or a scrub (rule C19), and does not wait for its entry. Only the leader does this.
    package func beginComparison(isScrub: Bool) { beginComparison(with: isScrub ? .scrub : .digest) }

    /// Begins a comparison that also tests whether the digests are reproducible.
    package func beginRetest() { beginComparison(with: .retest) }

    /// Begins a comparison, and calls `completion` when this node has applied its entry.
    package func beginComparison(completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void) {
        beginComparison(with: .digest, completion: completion)
    }

    private func beginComparison(
        with request: SessionRequest, completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void = { _ in }
    ) {
        host.mailbox.post(
            proposal: CallbackProposal<Void>(payload: [], session: request, isRemote: true) {
                completion($0.map(\.index))
            })
    }

    /// Asks this leader to record an audit in place of `previous`. The status shows whether it has.
    package func proposeAudit(_ audit: StateAudit, replacing previous: StateAudit) {
        host.mailbox.post(.input(.auditChanged(from: previous, to: audit)))
    }

    /// Lets a snapshot replace the state that was found wrong at an entry, because it was set aside or cannot be.
    package func allowRepair(ofStateAt index: LogIndex) {
        host.mailbox.post(.condition { $0.stateSetAsideFor = index })
    }

    // MARK: Releases (rule H7)

    /// Tells this node the checksum of its executable. Only the first call counts.
    /// - Parameter hasChanged: Whether another executable has used the node's data last.
    package func identify(executable: UInt32, hasChanged: Bool) {
        let hasPassed = crashes.hasPassedProbation
        host.mailbox.post(.probation { $0.identify(executable, hasChanged: hasChanged, hasPassed: hasPassed) })
    }

    /// Lets scrubs run at full speed, or throttles them again.
    package func setComparisonsUrgent(_ isUrgent: Bool) { driver.applyQueue.digests.setUrgent(isUrgent) }

    /// Lets this node serve although it runs another release than the established one.
    /// - Parameter hasPassed: Whether it has agreed in a comparison, which also counts after a restart.
    package func endProbation(hasPassed: Bool) {
        if hasPassed {
            crashes.hasPassedProbation = true
        }
        host.mailbox.post(.probation { $0.end() })
    }

    /// Lets the state that this node has inherited from another executable count in comparisons.
    package func trustInheritedState() {
        crashes.hasInheritedState = false
        host.mailbox.post(.probation { $0.hasInheritedState = false })
    }
}

extension RaftStatus {
    /// Returns the reason why the node of this status has no digest at an entry.
    package func reasonForNoDigest(at index: LogIndex) -> StateDigest {
        if let failure { return .missing(reason: "it stopped after an error: \(failure)") }
        if let halt, halt.index <= index {
            return .missing(reason: "its state machine has halted before entry \(halt.index)")
        }
        guard appliedIndex >= index else {
            return .pending(reason: "it has applied only the entries up to \(appliedIndex)")
        }
        return .missing(reason: "it has skipped the entry with a snapshot, was restarted, or has forgotten the digest")
    }
}
