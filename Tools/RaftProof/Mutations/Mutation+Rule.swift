#if TestBuild
package import RaftCore
package import RaftSimulation

extension Mutation {
    /// The id of the rule that this mutation breaks.
    package var rule: String {
        switch self {
        case .grantVoteBeforePersist: "V1"
        case .requestVotesBeforePersist: "V2"
        case .forgetVoteOnStepDown: "V3"
        case .compareLogsByIndex: "V4"
        case .countLateVotes: "V5"
        case .adoptTermOnPreVote: "V6"
        case .countVoteTwice: "V7"
        case .singleVoterWaits: "V8"
        case .ignoreStickiness, .leadWithoutQuorum, .ignoreTermInReplies: "V9"
        case .leadAloneWithoutElection: "V13"
        case .raiseTermWithoutPersist: "V14"
        case .truncateWithoutConflict: "L1"
        case .trustHeartbeatCommit, .keepSuspectInQuorum: "L3"
        case .conflictHintStays: "L6"
        case .tearCommit: "L7"
        case .goOnAfterFailedWrite: "L8"
        case .completionByIndex: "L9"
        case .acknowledgeBeforeDurable, .leaderCountsItselfEarly: "L10"
        case .completionsInOrder: "L11"
        case .skipUnknownKind, .keyBeforeLevel: "L13"
        case .keepRandomKey, .raiseWithoutKey, .loseRandomKey: "C23"
        case .commitEarlierTerm: "C1"
        case .commitUnverified, .commitBeforeCheck: "C2"
        case .countLearners: "C3"
        case .applyTwice: "C4"
        case .applyBeforeDurable: "C6"
        case .skipFailedCommand, .declareBeforeLevel: "C7"
        case .serveBeforeNoOp: "C8"
        case .proposeTooEarly: "C9"
        case .raiseVersionEarly: "C10"
        case .readHalted, .leadWhileHalted: "C11"
        case .forgetCrashes: "C12"
        case .forgetChangedSessions: "C5"
        case .answerBeforeCommit, .keepUndoneSessions, .stayHalted: "C13"
        case .purgeWithoutSync, .dropCopyWithoutSync, .keepCommitHint: "C14"
        case .acceptForeignState, .acceptStateBehind, .serveUnconfirmedState: "C15"
        case .sendStateRecord, .copyAlways, .keepCopy: "S11"
        case .ignoreReserve, .admitWhileLow, .admitWithoutReservation, .rejectFreeingCommands, .neverFreeSpace,
            .growBeyondSmallestDisk:
            "D15"
        case .runPromisedEntry, .skipUncommitted, .keepSkippedEffects, .resumeHalfApplied, .runRetryOfSkipped: "C22"
        case .applyWithOtherLibrary, .applyDuringSwitch, .switchWithoutSync, .neverEndSwitch: "C17"
        case .applyWithOtherBuild, .raiseBeforeSwitchIsApplied: "C17"
        case .refuseOnCorruption, .startWithCorruptState, .keepCorruptState: "C18"
        case .readInQuarantine, .answerInQuarantine, .sendQuarantinedState, .countCopyAsVoice, .forgetCopy,
            .repairHeldState, .replaceUndecidedState:
            "H4"
        case .assumeMatch, .hintMovesMatch: "P1"
        case .acceptEarlierAttempt: "P3"
        case .leakInflight, .leakHeldBytes: "P4"
        case .probeWithoutBackoff: "P5"
        case .ignoreUncommittedCap: "P8"
        case .readWithoutRound, .readBeforeApplied: "R1"
        case .lateRoundConfirms: "R2"
        case .forgetReadsOnStepDown: "R3"
        case .leaseFromReceipt, .ignoreDrift, .leaseWithoutSecondLook, .leaseFromMinority, .forgetPromise: "R4"
        case .leaseFromCommitNotice: "R4"
        case .keepLeaseAfterTransfer: "R5"
        case .voteAfterRestart: "R6"
        case .readAtOwnCommit, .ageFromLeader, .answerUnconfirmed: "R7"
        case .answerBeforeCatchUp: "R8"
        case .countLearnerRequest, .countOlderRequest, .answerLaterRequests: "R9"
        case .formWithoutAllAnswers, .announceBeforeDurable: "M9"
        case .ignoreSurvivors, .hideSurvivor, .bootstrapWithoutListening: "M9"
        case .ignoreMark, .leaveReturnedOut, .leaveReturnedWithoutVote, .keepSuspect, .ignoreLaterRun: "M10"
        case .giveUpVoteForLaterRun, .trustRolledBackConfiguration, .electOlderCopy: "M10"
        case .rejectRolledBackPeer, .forgetLaterRuns, .doubtIndispensableVoter: "M10"
        case .forgetPeersAtRestart, .ignoreShorterLog, .followRolledBackQuorum, .stopForEmptyEntries: "M10"
        case .extendRolledBackLogs: "M10"
        case .outrunVeto: "V19"
        case .serveRestoreAtOnce: "M12"
        case .promoteBesideSilent, .swapRespondingVoter, .removeBelowMinimum, .promoteUnhealthy, .promoteReturned,
            .promoteUnlinked, .keepUnfitVoter, .demoteForSharedFault, .lowerTolerance, .keepCrowdedZone,
            .forgetReadReplica:
            "M13"
        case .serveBelowMinimum: "M14"
        case .joinUndiscovered, .bootstrapBesideCluster, .joinBesideRival, .joinByReusedAddress: "N7"
        case .leaveOutdatedOut, .keepEarlierIncarnation: "M11"
        case .joinTheDead: "Q1"
        case .storeWithoutProof, .serveWithoutProof, .reachWithoutProof, .reachDistantVoter, .leadWithoutServing: "H1"
        case .countRespondingVoters, .reportUncontendedLock: "H2"
        case .campaignWhileHung, .preVoteWithStalledDisk, .promoteUnfitLearner: "H8"
        case .claimNoTolerance, .reportTooRarely: "H3"
        case .skipPulse: "H5"
        case .acceptSuperseded: "M7"
        case .changeBeforeNoOp, .overlapChanges: "M1"
        case .leaveJointUnfinished: "M3"
        case .keepTruncatedConfiguration: "M2"
        case .forgetDeparting, .tellUncommittedRemoval: "M6"
        case .ignoreOldHalf: "V7"
        case .campaignAfterRemoval: "V12"
        case .leadFromOutside: "M4"
        case .acknowledgeUninstalled, .restoreBeforeDurable: "S2"
        case .installOldSnapshot: "S3"
        case .forgetCompactedConfiguration: "S4"
        case .purgeUnderPeers, .purgeUnderRetry: "S5"
        case .ignorePin, .unpinAtInstall, .pinBeyondDisk, .retryTransferAtOnce, .receiveWithoutSpace: "S13"
        case .transferToLaggard: "T1"
        case .transferForEver: "T2"
        case .leadWithoutStoringQuorum: "T3"
        case .preferLastOldVoter: "T4"
        case .appendUndecodable, .leadWithOtherRelease, .appendBeforeReports, .sendStateWhileYielding: "T4"
        case .skipProbation, .trustRollback, .outvoteEstablished, .establishEarly, .compareOtherFormat,
            .holdAfterRollback, .stayHaltedAfterRollback, .promoteOnProbation, .blameEveryBuild,
            .expireProbationInDigest:
            "H7"
        case .trustOneOldVoter, .ignoreDifferentRefusals: "C16"
        case .repeatProbation, .endProbationWithoutReference: "H7"
        case .purgeInRepair: "H4"
        case .repairAllOnKeep: "H9"
        case .spareWithoutSnapshot: "H9"
        case .promoteInDiskPause: "H8"
        case .ignoreApplyingLearner: "P7"
        case .leadWithoutDialling: "T3"
        case .keepPriority: "V16"
        case .keepSilentLeader: "V17"
        case .skipElectionBackoff: "V18"
        case .leadWithHungDisk, .stepDownWithoutSuccessor, .skipDiskProbe: "D5"
        case .compactWithoutSync: "D14"
        case .reportBeforeCommit, .reportAtCommitStart, .reportWritesBehindCommit: "D1"
        case .retryFailedSync: "D2"
        case .skipChecksums, .campaignCorrupt, .voteByIntactLog, .repairByTruncation, .joinHistories: "D3"
        case .forgetAbandonedProposals, .forwardTruncated, .forwardCovered: "W2"
        case .dropDeferredProposal, .forwardPastRejected: "W1"
        case .forwardRemoteCommand: "W11"
        case .rejectCancelledCommand: "W13"
        case .succeedByIndex: "W3"
        case .applyForwardedAgain, .nameRunByCounter, .keepForwardingWindows: "W6"
        case .answerOtherMembers: "W7"
        case .rejectSentCalls, .rejectSentToEarlierLeader, .appendRejectedDuplicate, .appendForwardedOfOtherTerm: "W8"
        case .forwardFromAnywhere: "W9"
        case .tellForwarderLater: "W10"
        case .applyRepeated, .loseSessions, .expireByLocalClock, .executeExpired: "W4"
        case .dropForwardedKey, .loseKeys: "W12"
        case .commitWithoutSync, .commitWithoutMetaSync, .trustPageCache, .trustNames: "D1"
        case .splitCommit, .splitBatch, .forgetSnapshotBody: "L7"
        case .snapshotWithoutSync: "S2"
        case .recoverUnverified, .serveUnverified: "D3"
        case .ignoreDirtyFlag, .writeAfterFailedCommit: "D2"
        case .ignoreFailedCommit: "L8"
        case .writeAheadLogWithoutSync: "D7"
        case .takeForeignWriteAheadLog: "D8"
        case .reuseUncopied: "D9"
        case .forgetWriteAheadLog: "D10"
        case .ignoreLostRecord: "D11"
        case .writeAheadLogUnchecked: "D12"
        case .readOldEntries: "D13"
        case .openWithoutLock, .ignoreRejections: "M10"
        case .ignoreFullDisk, .transferToFull, .stayFull, .writePastRejected: "D4"
        case .deliverBeforeHandshake, .acceptOtherName, .acceptOtherCluster, .believeSender: "N1"
        case .deliverToFormerIncarnation: "M7"
        case .carryAllWithoutCluster: "M9"
        case .skipFrameChecksum, .unboundedFrames: "N2"
        case .admitAnyUser, .openLoopbackGateway: "N3"
        case .followWhileStale, .forgetArchiver: "H6"
        case .unboundedQueue, .keepForOfflinePeers: "N4"
        case .believeUnasked, .moveUnchecked: "N6"
        case .redialWithoutPause: "P5"
        case .readyWithoutServing, .failIdleLiveness, .surveyWithoutTimeout: "H6"
        case .passUnlinkedVoter, .passLearnerAsVoter, .closeLastGateway: "H6"
        case .keepWithoutCompaction, .neverAllowRepair, .releaseWrongState, .ignoreSplit: "H4"
        case .ignoreBegunTransfers, .forgetRemovedState: "H4"
        case .repairUnsavedState, .catchUpUnsavedState: "H10"
        case .keepWithoutComparison: "H9"
        case .endProbationOutside: "H7"
        case .stopAutopilotAfterFailure: "M13"
        case .recoverInTwoCommits: "Q1"
        case .stampOnlyOwn, .countPause, .countOutage, .continueOtherTerm: "K3"
        case .timerTooEarly, .timerWithoutBrake: "K4"
        case .enlargeWithoutSpace, .enlargeWithoutSerial, .inferCrashFromLog: "C21"
        case .writeEngineFromOutside: "K5"
        case .skipBaseCheck, .admitWhileLocked, .admitForwardedWhileLocked, .grantBeforeApplied, .grantUnconfirmed,
            .grantOutOfOrder, .starveHeldCommands, .keepIdleHolder, .admitPrivileged, .confirmByEarlierRound,
            .fallBackAfterUnknown, .holdComparison:
            "P11"
        case .ignoreBorrowers: "P14"
        }
    }

    /// The script with which the simulator looks for the broken rule; nil for random runs.
    var script: SeedRun.WorkloadKind? {
        switch self {
        case .ignoreSurvivors, .hideSurvivor, .bootstrapWithoutListening, .serveRestoreAtOnce,
            .leaveReturnedWithoutVote:
            .bootstrap
        case .keepUnfitVoter, .removeBelowMinimum, .promoteBesideSilent, .serveBelowMinimum, .joinUndiscovered,
            .bootstrapBesideCluster, .joinBesideRival, .joinByReusedAddress, .forgetReadReplica:
            .discovery
        case .trustOneOldVoter, .endProbationWithoutReference, .keepWithoutCompaction, .neverAllowRepair: nil
        case .releaseWrongState, .ignoreSplit, .forgetRemovedState: nil
        case .keepWithoutComparison, .repairUnsavedState, .catchUpUnsavedState: .divergence
        default: ["C22": .poison, "H4": .divergence, "H7": .releases, "T4": .releases, "S13": .join][rule]
        }
    }

    package var workload: SeedRun.WorkloadKind { script ?? .registers }

    /// The features and faults that a random run needs to show the broken rule, or that make it likely.
    package var needs: SimulationNeeds {
        guard script == nil else { return SimulationNeeds() }
        return switch self {
        case .trustOneOldVoter: SimulationNeeds([.divergence, .rollouts])
        case .endProbationWithoutReference: SimulationNeeds([.divergence], faults: [.carelessRelease])
        case .leakHeldBytes: SimulationNeeds([.heavyCommands])
        case .giveUpVoteForLaterRun: SimulationNeeds([.restores], faults: [.restoreVolumes])
        case .nameRunByCounter, .keepSuspect, .ignoreLaterRun, .keepEarlierIncarnation: SimulationNeeds([.restores])
        case .forgetLaterRuns, .forgetPeersAtRestart, .ignoreShorterLog, .followRolledBackQuorum:
            SimulationNeeds([.dataLoss], faults: [.rollbackWithMark])
        case .keepWithoutCompaction, .neverAllowRepair, .releaseWrongState, .ignoreSplit: SimulationNeeds([.divergence])
        case .forgetRemovedState: SimulationNeeds([.divergence, .membership], faults: [.changeMembership])
        case .passUnlinkedVoter: SimulationNeeds([.claims], faults: [.partialPartition])
        case .passLearnerAsVoter: SimulationNeeds([.claims, .membership], faults: [.changeMembership])
        case .closeLastGateway: SimulationNeeds([.claims], faults: [.hungMachine])
        case .readyWithoutServing: SimulationNeeds([.claims])
        case .stopAutopilotAfterFailure: SimulationNeeds([.autopilot])
        case .stepDownWithoutSuccessor: SimulationNeeds([.sharedStorage])
        case .leadWithHungDisk: SimulationNeeds(faults: [.hangingDisk])
        case .promoteUnfitLearner: SimulationNeeds([.membership], faults: [.changeMembership])
        case .leadWithoutStoringQuorum: SimulationNeeds(faults: [.partialPartition, .partialPartition, .fullDisk])
        case .forwardCovered: SimulationNeeds(faults: [.overtakeLeader])
        case .rejectSentToEarlierLeader:
            SimulationNeeds([.repairStress], faults: [.fullDisk, .machineFailure, .deafTransfer])
        case .purgeUnderRetry: SimulationNeeds([.repairStress], faults: [.compact, .crash])
        case .dropCopyWithoutSync: SimulationNeeds([.corruption], faults: [.compact, .snapshot])
        case .leadWhileHalted: SimulationNeeds(faults: [.machineFailure])
        case .storeWithoutProof, .countRespondingVoters, .skipPulse: SimulationNeeds([.claims], faults: [.hangingDisk])
        case .serveWithoutProof, .leadWithoutServing: SimulationNeeds([.claims], faults: [.hungMachine])
        case .reachWithoutProof: SimulationNeeds([.claims], faults: [.partialPartition])
        case .reachDistantVoter: SimulationNeeds([.claims], faults: [.slowLink])
        case .ignoreMark, .leaveReturnedOut, .leaveOutdatedOut: SimulationNeeds([.dataLoss])
        case .raiseVersionEarly, .proposeTooEarly, .raiseWithoutKey, .keyBeforeLevel: SimulationNeeds([.upgrade])
        case .keepPriority: SimulationNeeds([.priorities])
        case .ignoreOldHalf, .campaignAfterRemoval: SimulationNeeds([.membership], faults: [.changeMembership])
        case _ where ["M1", "M2", "M3", "M4", "M6"].contains(rule):
            SimulationNeeds([.membership], faults: [.changeMembership])
        default: SimulationNeeds(Set(Self.features.filter { $0.value.contains(rule) }.map(\.key)))
        }
    }

    /// The rules that only runs with a feature can break.
    private static let features: [Feature: [String]] = [
        .stored: ["C5", "C13", "C14", "C15", "S11"], .space: ["D15"], .heavyCommands: ["C21"], .library: ["C17"],
        .corruption: ["C18"], .idempotency: ["W12"], .transactions: ["P11"], .timers: ["K3", "K4"],
        .autopilot: ["M13"], .claims: ["H3"], .confusedNode: ["N6"], .leaseStress: ["R4", "R5", "R6"],
        .repairStress: ["D3"],
    ]

    /// Whether a property must detect the broken rule, and not only a test that restates the rule (see the start of
    /// the rules page). These are the rules about votes, log, commit, snapshots, membership, reads, transfers
    /// and disks. R8 is left out: it limits stale reads, whose answers may have any age. So are the mutations that
    /// only cost availability, and `applyWithOtherBuild`, which `check-versions.py` shows on real builds of SQLite.
    /// `declareBeforeLevel` diverges only from release 0.1.0, whose log `ReplayTests` replay.
    package var isSafety: Bool {
        let exceptions: [Mutation] = [
            .countOlderRequest, .preferLastOldVoter, .skipElectionBackoff, .ignoreDifferentRefusals,
            .rejectRolledBackPeer, .doubtIndispensableVoter, .trustRolledBackConfiguration, .electOlderCopy,
            .outrunVeto, .leadWithoutDialling, .skipDiskProbe, .stopForEmptyEntries, .extendRolledBackLogs,
            .raiseBeforeSwitchIsApplied, .applyWithOtherBuild, .declareBeforeLevel,
        ]
        return "VLCSMRTD".contains(rule.prefix(1)) && rule != "R8" && !exceptions.contains(self)
    }
}
#endif
