import RaftCore

/// Situations that must occur in a campaign of many seeds, or it proves less than it seems to: kinds of messages,
/// changes of role, outcomes of calls, and rare code paths.
package enum CoveragePoint: Int, CaseIterable, Sendable {
    // Messages that arrived.
    case preVoteRequest, preVoteReply, voteRequest, voteReply, appendEntries, appendReply, heartbeat, heartbeatReply
    case timeoutNow, removed, installSnapshot, installSnapshotReply, logCorrupt
    case formationQuery, formationAnswer, adopt, outdatedIncarnation, readIndex, readIndexReply
    case forwardedCommands, commandsRejected, standing
    // What the network did.
    case messageLost, messageDoubled, messageLate, messageClogged, messageBeforeStart, messageDecoded
    // Changes of role.
    case becameFollower, becamePreCandidate, becameCandidate, becameLeader, leaderChanged, quorumLost
    // Configurations.
    case configurationAppended, jointEntered, jointLeft, memberLeft, becameRemoved, leaderLeft, votedInTransfer
    case changeDone, changeNotAllowed, changeRejected, changeUnknown, transferDone, transferFailed
    case versionRaised
    // Snapshots.
    case snapshotTaken, snapshotInstalled, snapshotResumed, snapshotRestored, snapshotFailed, logPurged
    case snapshotDone, snapshotRejected
    // Logs.
    case conflict, truncation, readFromStorage, recoveredEntries, voteRejected
    // Calls.
    case proposalCommitted, proposalRejected, proposalUnknown, proposalOverloaded, proposalWithoutSpace
    case readAnswered, readFailed
    case leaseRead, leaseReadByRound, followerRead, staleRead, staleReadRejected, votesWithheld
    /// A leader answered a follower without a round of heartbeats, and a follower had several requests outstanding.
    case readIndexAtOnce, readIndexPipelined
    case callTimedOut
    /// A write reached the writer while it made the commit before.
    case writeDuringCommit
    // Commands of tasks and of remote clients, and their batches.
    case taskAnswered, remoteAnswered, remoteAnsweredWithBytes, largeCommandApplied, batchApplied, batchPartlyApplied
    case cancelledBeforeSending, cancelledAndApplied
    // Client sessions.
    case sessionOpened, sessionRepeated, sessionRefused, sessionExpired
    /// A session or an idempotency key was rejected at its limit, and a retry came after its key had expired.
    case tableFull, keyExpired
    // Commands that a member has forwarded: applied, and in the log once more, because the member has repeated them.
    case forwardedApplied, forwardedRepeated
    // Clusters.
    case clusterFormed
    // Processes that stopped themselves, and refused starts, each with its reason.
    case diskStalled
    // Full disks: detected, the reason for a leadership transfer, and with free space again.
    case diskFull, transferredWithFullDisk, diskFreed
    // Halted state machines, also after crashes, and as the reason for a leadership transfer.
    case machineHalted, haltedAfterCrashes, transferredWhileHalted
    case stoppedByDisk, stoppedByCorruption, rottenBodySent, rotRepaired, newIncarnation, returned,
        rejectedByPeer
    /// An empty node was told to form the cluster again, and rejected that.
    case rejectedFormation
    // States on disk: calls that found the disk full or the database locked, and what followed.
    case applyPostponed, commitPostponed, syncPostponed, installPostponed, batchUndone, machineResumed
    case transactionLost, crashInDatabase, commitsLost, stateCopied, copyRemoved, backupDone
    /// A start found a state that is ahead of the commit hint, ahead of the log, behind it, or of another cluster.
    case stateAheadOfHint, stateAheadOfLog, stateBehindLog, foreignStateRejected
    // The disk reserve: a member became short or has space again, and what its commands met.
    case becameLow, spaceRecovered, spaceReleased, rejectedWhileLow, rejectedByReservation, freedWhileLow
    case leaderFreedSpace, reserveExhausted, appliedWithLargerBudget, appliedAfterTrial
    // Switches of the library, and members that halted for theirs or continued with a snapshot.
    case switchBegun, switchCancelled, switchEnded, refusedDuringSwitch, haltedForLibrary, skippedOtherLibrary
    // The calls that found a corrupt state, and its repair.
    case corruptionAtStart, corruptionInCommand, corruptionInRead, corruptLeader, corruptionRepaired
    // Crashes during a write.
    case crashKeptWrite, crashLostWrite, crashTornGroup
    // Trials of heavy commands that crash their leader.
    case crashInTrial, rejectedAfterCrash
    // The audit.
    case scrubBegun, probationEnded, inheritedStateTrusted, releaseEstablished, quarantineBegun, repairBegun
    case splitUndecided, stateKept, sparedStateSaved
    /// A node with a careless release was on probation, while no reference served.
    case heldWithoutReference
    // Restored volumes, and their outcomes.
    case restoredBesideOthers, restoredWhileDown, restoredEarlierIncarnation, restoredTogether
    case restoredBehindAcknowledged, restoreDetected, restoreUndetected
    /// Restored voters elected a leader that lacked committed entries.
    case restoredQuorumLed
    /// A node stopped, because restored voters had a leader.
    case outvoted
    // The effects of other features.
    case autopilotActed, preferredLeader, keyRetried, timerSet
    // Phase 2.
    case lastingFaultAdded, livenessConfirmed
    // Claims that were tested, and true.
    case serviceConfirmed, lossSurvived, twoLossesSurvived, lossSurvivedWhileDegraded, healthKept
}

extension CoveragePoint {
    /// Returns the point for a rejected proposal.
    static func rejection(_ error: RaftError) -> CoveragePoint {
        switch error.code {
        case .overloaded: .proposalOverloaded
        case .diskFull: .proposalWithoutSpace
        default: .proposalRejected
        }
    }
}

/// The number of times that each point, each kind of fault and each kind of steering occurred.
package struct Coverage: Sendable {
    private var counts = [Int](repeating: 0, count: CoveragePoint.allCases.count)
    package internal(set) var faults: [FaultKind: Int] = [:]
    package internal(set) var steering: [Steering: Int] = [:]

    package init() {}

    mutating func add(_ point: CoveragePoint, _ count: Int = 1) { counts[point.rawValue] += count }

    package subscript(_ point: CoveragePoint) -> Int { counts[point.rawValue] }

    package mutating func merge(_ other: Coverage) {
        for position in counts.indices { counts[position] += other.counts[position] }
        faults.merge(other.faults, uniquingKeysWith: +)
        steering.merge(other.steering, uniquingKeysWith: +)
    }
}
