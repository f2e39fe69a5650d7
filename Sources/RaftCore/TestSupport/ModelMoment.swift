import RaftMembership

/// The assumptions about time for one step of a model, in which time is reduced to "this deadline may fire".
///
/// `Times` are not part of the engine's identity, so they are set again before each step: any amount of time may have
/// passed since the last one, and any armed deadline may be due. This covers every timing of a real run, and also
/// impossible ones (such as silence that ends without a message). Safety must not depend on time, so a rule that holds
/// for all these choices holds for all clocks.
package enum ModelMoment: UInt8, CaseIterable, Sendable {
    /// All nodes were heard from a moment ago, and no deadline is due.
    case recent
    /// No node was heard from for a long time: followers accept new candidates, and lost messages count as lost. No
    /// deadline is due.
    case late
    /// The election timeout has passed.
    case election
    /// A leader's heartbeat is due, with a live quorum.
    case heartbeat
    /// A leader's heartbeat is due, and silent peers may be probed again or offered their snapshot.
    case probe
    /// A leader's heartbeat is due, but no quorum was heard from.
    case silence
    /// Idle peers must be told the commit index.
    case commitNotice
    /// A leadership transfer has taken too long.
    case transfer
}

extension RaftEngine {
    /// Processes an input at a moment of the model instead of an instant.
    package mutating func step(_ input: Input, at moment: ModelMoment) { step(input, at: setClock(to: moment)) }

    /// Sets all times to a moment of the model, and returns the instant for the next step.
    package mutating func setClock(to moment: ModelMoment) -> Instant {
        let now = Instant(nanoseconds: 1 << 50)
        let later = Instant(nanoseconds: 1 << 60)
        let isLate = moment == .late || moment == .silence
        let contact = isLate ? Instant.origin : now
        // Armed deadlines stay armed, and the others stay off.
        if times.commitNotice != .distantFuture { times.commitNotice = later }
        if times.change != .distantFuture { times.change = later }
        if times.leaderTransfer != .distantFuture { times.leaderTransfer = later }
        times.election = .distantFuture
        times.heartbeat = .distantFuture
        times.formation = .distantFuture
        switch moment {
        case .recent, .late: break
        case .election: times.election = now
        case .heartbeat, .probe, .silence: times.heartbeat = now
        case .commitNotice: times.commitNotice = now
        case .transfer: times.leaderTransfer = now
        }
        // Promises depend on clocks alone, and only the safety of leases depends on them.
        times.ownPromiseExpiry = .origin
        times.abstainsUntil = .origin
        if times.lastLeaderContact != nil { times.lastLeaderContact = contact }
        for slot in progress.indices {
            peers[slot].times = Times.Peer(
                lastHeard: contact, nextProbeAt: moment == .probe ? now : .distantFuture,
                stalledSince: isLate ? .origin : nil, roundStart: now, lastProgress: now,
                departBy: isLate ? .origin : .distantFuture)
            // No learner of a model has a fault. A later report of that is the same as a late acknowledgement.
            if !quorum.contains(slot) {
                peers[slot].reportedFaults = []
            }
        }
        return now
    }

    /// Whether the deadline has any effect in this state.
    package func isArmed(_ moment: ModelMoment) -> Bool {
        switch moment {
        case .recent, .late: false
        case .election: role != .leader && mayCampaign
        case .heartbeat, .silence: role == .leader
        case .probe: role == .leader && progress.contains { $0.isProbing || $0.mode == .snapshot }
        case .commitNotice: role == .leader && times.commitNotice != .distantFuture
        case .transfer: times.leaderTransfer != .distantFuture
        }
    }
}
