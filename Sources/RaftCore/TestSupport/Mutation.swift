#if TestBuild
import Synchronization

/// A rule that can be broken on purpose, to show that the tests notice it.
///
/// The sources have no switches: `make prove` adds them to a copy, from the table in `Tools/RaftProof/Switches`. At
/// most one rule is broken at a time. The engine and the driver take it from the node's options, so that parallel
/// runs do not affect each other. Storage and transport take it from ``during(_:)``.
package enum Mutation: String, CaseIterable, Sendable {
    // Votes and terms.
    case grantVoteBeforePersist, requestVotesBeforePersist, forgetVoteOnStepDown, compareLogsByIndex, countLateVotes
    case adoptTermOnPreVote, countVoteTwice, singleVoterWaits, ignoreStickiness, leadWithoutQuorum
    case ignoreTermInReplies, leadAloneWithoutElection, raiseTermWithoutPersist, keepSilentLeader, skipElectionBackoff
    // Log.
    case truncateWithoutConflict, trustHeartbeatCommit, keepSuspectInQuorum, conflictHintStays, tearCommit
    case goOnAfterFailedWrite, completionByIndex, acknowledgeBeforeDurable, leaderCountsItselfEarly
    case completionsInOrder, skipUnknownKind
    case campaignCorrupt, voteByIntactLog, repairByTruncation, joinHistories
    // Commit and apply.
    case commitEarlierTerm, commitUnverified, commitBeforeCheck, countLearners, applyTwice
    case applyBeforeDurable, skipFailedCommand, readHalted, leadWhileHalted, forgetCrashes, serveBeforeNoOp
    case declareBeforeLevel, ignoreBorrowers
    // State on disk.
    case forgetChangedSessions, answerBeforeCommit, keepUndoneSessions, stayHalted
    case purgeWithoutSync, dropCopyWithoutSync, keepCommitHint
    case acceptForeignState, acceptStateBehind, serveUnconfirmedState, sendStateRecord, copyAlways, keepCopy
    // Its disk reserve, library and corruption.
    case ignoreReserve, admitWhileLow, admitWithoutReservation, rejectFreeingCommands, neverFreeSpace
    case growBeyondSmallestDisk
    case runPromisedEntry, skipUncommitted, keepSkippedEffects, resumeHalfApplied, runRetryOfSkipped
    case applyWithOtherLibrary, applyDuringSwitch, switchWithoutSync, neverEndSwitch
    case applyWithOtherBuild, raiseBeforeSwitchIsApplied
    case refuseOnCorruption, startWithCorruptState, keepCorruptState
    case readInQuarantine, answerInQuarantine, sendQuarantinedState, countCopyAsVoice, forgetCopy, repairHeldState
    case replaceUndecidedState, ignoreBegunTransfers, repairUnsavedState, catchUpUnsavedState
    case keepWithoutComparison, releaseWrongState, ignoreSplit, forgetRemovedState, endProbationOutside
    case spareWithoutSnapshot
    case repairAllOnKeep
    case purgeInRepair
    // Progress.
    case assumeMatch, hintMovesMatch, acceptEarlierAttempt, leakInflight, probeWithoutBackoff, ignoreUncommittedCap
    // Reads.
    case readWithoutRound, lateRoundConfirms, forgetReadsOnStepDown, readBeforeApplied
    case leaseFromReceipt, ignoreDrift, leaseWithoutSecondLook, leaseFromMinority, forgetPromise
    case leaseFromCommitNotice
    case keepLeaseAfterTransfer, voteAfterRestart, readAtOwnCommit, ageFromLeader, answerUnconfirmed
    case answerBeforeCatchUp, countLearnerRequest, countOlderRequest, answerLaterRequests
    // Membership.
    case changeBeforeNoOp, overlapChanges, leaveJointUnfinished, forgetDeparting, tellUncommittedRemoval
    case leadFromOutside, ignoreOldHalf, keepTruncatedConfiguration, campaignAfterRemoval
    case formWithoutAllAnswers, announceBeforeDurable, ignoreMark, acceptSuperseded
    case leaveReturnedOut, leaveOutdatedOut, joinTheDead, believeUnasked
    case ignoreSurvivors, hideSurvivor, bootstrapWithoutListening, serveRestoreAtOnce, leaveReturnedWithoutVote
    case moveUnchecked, keepSuspect, ignoreLaterRun, keepEarlierIncarnation
    case ignoreApplyingLearner
    case giveUpVoteForLaterRun, trustRolledBackConfiguration, electOlderCopy
    case rejectRolledBackPeer, forgetLaterRuns, doubtIndispensableVoter, outrunVeto
    case forgetPeersAtRestart, ignoreShorterLog, followRolledBackQuorum, stopForEmptyEntries, extendRolledBackLogs
    // The autopilot and discovery.
    case promoteBesideSilent, swapRespondingVoter, removeBelowMinimum, promoteUnhealthy, promoteReturned
    case promoteUnlinked, keepUnfitVoter, demoteForSharedFault, lowerTolerance, keepCrowdedZone, forgetReadReplica
    case serveBelowMinimum, joinUndiscovered, bootstrapBesideCluster, joinBesideRival, joinByReusedAddress
    // The supervisor.
    case readyWithoutServing, failIdleLiveness, surveyWithoutTimeout, keepWithoutCompaction, neverAllowRepair
    case stopAutopilotAfterFailure, passUnlinkedVoter, passLearnerAsVoter, closeLastGateway
    // Versions.
    case proposeTooEarly, raiseVersionEarly
    // Snapshots.
    case acknowledgeUninstalled, restoreBeforeDurable, installOldSnapshot, forgetCompactedConfiguration
    case purgeUnderRetry
    case purgeUnderPeers, ignorePin, unpinAtInstall, pinBeyondDisk, retryTransferAtOnce, receiveWithoutSpace
    // Transfer.
    case transferToLaggard, transferForEver
    case keepPriority, preferLastOldVoter
    case leadWithoutDialling
    // Disk.
    case leadWithHungDisk, reportBeforeCommit, retryFailedSync, skipChecksums
    case transferToFull, stayFull, writePastRejected, stepDownWithoutSuccessor, skipDiskProbe
    // Proposals.
    case forgetAbandonedProposals, succeedByIndex, forwardTruncated, forwardCovered
    case applyForwardedAgain, answerOtherMembers, rejectSentCalls, forwardFromAnywhere, tellForwarderLater
    case nameRunByCounter, rejectSentToEarlierLeader, appendRejectedDuplicate, appendForwardedOfOtherTerm
    case writeEngineFromOutside
    case keepForwardingWindows
    // The path of a write.
    case reportAtCommitStart, reportWritesBehindCommit, dropDeferredProposal, forwardPastRejected
    case rejectCancelledCommand, forwardRemoteCommand
    // Claims about health.
    case storeWithoutProof, serveWithoutProof, reachWithoutProof, reachDistantVoter, leadWithoutServing,
        leadWithoutStoringQuorum
    case countRespondingVoters, claimNoTolerance, reportTooRarely, skipPulse
    // Eligibility.
    case campaignWhileHung, preVoteWithStalledDisk, promoteUnfitLearner
    case promoteInDiskPause
    // The write lock.
    case skipBaseCheck, admitWhileLocked, admitForwardedWhileLocked, grantBeforeApplied, grantUnconfirmed
    case grantOutOfOrder, starveHeldCommands, keepIdleHolder, admitPrivileged, confirmByEarlierRound,
        fallBackAfterUnknown
    case holdComparison, reportUncontendedLock, leakHeldBytes
    // Heavy commands.
    case enlargeWithoutSpace, enlargeWithoutSerial, inferCrashFromLog
    // Client sessions.
    case applyRepeated, loseSessions, expireByLocalClock, executeExpired, dropForwardedKey, loseKeys
    // The log's time, and timers.
    case stampOnlyOwn, countPause, countOutage, continueOtherTerm, timerTooEarly, timerWithoutBrake
    // Random values.
    case keepRandomKey, raiseWithoutKey, keyBeforeLevel, loseRandomKey
    // The storage in LMDB.
    case commitWithoutSync, commitWithoutMetaSync, splitCommit, splitBatch, recoverUnverified, serveUnverified
    case ignoreDirtyFlag, writeAfterFailedCommit, ignoreFailedCommit, openWithoutLock, ignoreFullDisk
    case trustPageCache, trustNames, snapshotWithoutSync, forgetSnapshotBody, compactWithoutSync
    // The write-ahead log in front of it.
    case writeAheadLogWithoutSync, takeForeignWriteAheadLog, reuseUncopied, forgetWriteAheadLog
    case ignoreLostRecord, writeAheadLogUnchecked, readOldEntries
    // Mixed releases.
    case appendUndecodable, leadWithOtherRelease, appendBeforeReports, sendStateWhileYielding
    case skipProbation, trustRollback, outvoteEstablished, establishEarly, compareOtherFormat, holdAfterRollback
    case stayHaltedAfterRollback, promoteOnProbation, trustOneOldVoter, blameEveryBuild, expireProbationInDigest
    case ignoreDifferentRefusals
    case repeatProbation, endProbationWithoutReference
    // The recovery from a lost quorum.
    case recoverInTwoCommits
    // The transport on sockets.
    case deliverBeforeHandshake, acceptOtherName, acceptOtherCluster, believeSender, deliverToFormerIncarnation
    case carryAllWithoutCluster, ignoreRejections, skipFrameChecksum, unboundedFrames, admitAnyUser
    case unboundedQueue, keepForOfflinePeers, redialWithoutPause
    // Access, and stale results in a server.
    case openLoopbackGateway, followWhileStale, forgetArchiver

    /// Whether this build was made from the copy of the sources that has the switches.
    package static let hasSwitches = false

    private static let inProcess = Mutex<Mutation?>(nil)

    /// Breaks this rule in all storages and transports while `body` runs. No other test may run meanwhile.
    package func during<Result>(_ body: () async throws -> Result) async rethrows -> Result {
        Self.inProcess.withLock {
            precondition($0 == nil, "run tests that break rules with --no-parallel")
            $0 = self
        }
        defer { Self.inProcess.withLock { $0 = nil } }
        return try await body()
    }

    /// Returns whether storages and transports break the rule on purpose.
    package static func breaks(_ rule: Mutation) -> Bool { inProcess.withLock { $0 == rule } }
}

extension EngineOptions {
    /// Returns whether this node breaks the rule on purpose.
    package func breaks(_ rule: Mutation) -> Bool { options.mutation == rule }
}

extension RaftEngine {
    func breaks(_ rule: Mutation) -> Bool { options.breaks(rule) }
}
#else
/// An empty list of mutations, so that the tools of the proofs compile in every build.
package enum Mutation: Sendable {}
#endif
