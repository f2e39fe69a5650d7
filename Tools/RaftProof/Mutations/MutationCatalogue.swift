#if TestBuild
package import RaftCore
import RaftSimulation

/// The checks that must detect each broken rule.
package enum MutationCatalogue {
    /// Mutations that the simulator cannot detect, each with the reason. The model checker catches the safety rules
    /// among them.
    package static let notSimulated: [Mutation] = [
        // Needs writes that complete out of order, which the driver's writer never does.
        .completionsInOrder,
        // This release cannot simulate entries of a newer one.
        .skipUnknownKind,
        // No simulated node returns under a new incarnation yet, so no incarnation is superseded.
        .acceptSuperseded,
        // A node that lost data is kept out before a leader could notice it (rule M10).
        .keepSuspectInQuorum,
        // A run ends once restored voters have elected a leader that lacks entries, and none was the only voter.
        .stopForEmptyEntries, .extendRolledBackLogs,
        .rejectRolledBackPeer, .doubtIndispensableVoter, .trustRolledBackConfiguration, .electOlderCopy, .outrunVeto,
        // The requests of this leader always prove a follower's whole log. Those of another leader may not.
        .commitUnverified,
        // The answer includes everything that any client was told: a leader answers with what it has applied.
        .readBeforeApplied,
        // Each needs an order of messages that is rare in random runs.
        .tellUncommittedRemoval, .lateRoundConfirms, .ignoreTermInReplies, .completionByIndex,
        .readWithoutRound, .countLearnerRequest, .answerLaterRequests,
        // A redundant check: the sender of such a request has not voted in a later term either.
        .countOlderRequest,
        // Not a safety rule: it limits work.
        .probeWithoutBackoff,
        // A redundant check: the state machine gets only proposals whose own entries are committed.
        .succeedByIndex,
        // Needs the order of figure 8 while a caller waits.
        .forwardTruncated,
        // Nodes that do not answer are only temporarily away here. No administrator acts while data is lost.
        .joinTheDead,
        // Callers only wait longer.
        .forwardFromAnywhere, .tellForwarderLater,
        // Needs a leader that has heard from an earlier leader than that of its last entry, whose time was ahead.
        .continueOtherTerm,
        // Needs a leader that appends between a jump of its clock and its next check of the quorum.
        .countPause,
        // Not safety rules: no lease ends before its time, and a stale read may have any age.
        .countOutage, .answerBeforeCatchUp,
        // Not a safety rule: it limits work.
        .timerWithoutBrake,
        // No simulated rollout has a third release, a digest that takes time, or a command that is refused.
        .blameEveryBuild, .expireProbationInDigest, .ignoreDifferentRefusals,
        // Simulated nodes have no addresses.
        .moveUnchecked,
        // Not safety rules: callers only wait longer.
        .grantOutOfOrder, .starveHeldCommands, .keepIdleHolder,
        // Not a safety rule: a transaction expires sooner.
        .holdComparison,
        // No simulated client holds the lock for two deadlines.
        .reportUncontendedLock,
        // No simulated client proposes such a command without the lock.
        .admitPrivileged,
        // Each needs a leader or a quorum that stays slow, but the core of phase 2 has no faults.
        .preferLastOldVoter, .skipElectionBackoff,
        // Needs a duplicate that is delayed until the leader that has rejected it is elected again.
        .appendForwardedOfOtherTerm,
        // Each costs only time or a term while a fault lasts.
        .campaignWhileHung, .preVoteWithStalledDisk,
        // Needs a careless release on a node that is removed and added again within seconds.
        .endProbationOutside,
        // No simulated reference crashes in a loop.
        .repeatProbation,
        // Needs the source of a repair to fail before the next comparison, beside a voter that lags.
        .purgeInRepair,
        // An operator keeps a state only in phase 3, when no further node fails.
        .repairAllOnKeep,
        // A replay diverges only on the one node that is made to.
        .spareWithoutSnapshot,
        // Needs a hung learner that awaits its vote during a pause of all disks.
        .promoteInDiskPause,
        // Not a safety rule: a call ends as unknown sooner.
        .ignoreApplyingLearner,
        // In a random run, every host that accepts a connection can open one too.
        .leadWithoutDialling,
        // Needs a disk that hangs while its leader is at the limit of uncommitted entries, and a voter lags.
        .skipDiskProbe,
        // Simulated libraries have one build each.
        .applyWithOtherBuild,
        // Needs the last member to be upgraded between the entry that begins a switch and its apply.
        .raiseBeforeSwitchIsApplied,
        // Needs a member that runs release 0.1.0.
        .declareBeforeLevel,
        // Not a safety rule: it limits work.
        .ignoreBorrowers,
    ]

    /// Mutations that the model checker detects, each within a second or two.
    package static let modelled: [Mutation: ModelTrial] = [
        .grantVoteBeforePersist: ModelTrial("empty", ModelBudget(terms: 1)),
        .requestVotesBeforePersist: ModelTrial("empty", ModelBudget(terms: 1)),
        .forgetVoteOnStepDown: ModelTrial("empty", ModelBudget(terms: 2)),
        .compareLogsByIndex: ModelTrial("stale", ModelBudget(terms: 1)),
        .countLateVotes: ModelTrial("empty", ModelBudget(terms: 2, entries: 1)),
        .adoptTermOnPreVote: ModelTrial("empty", ModelBudget(terms: 1)),
        .ignoreTermInReplies: ModelTrial("suffix", ModelBudget(terms: 2, entries: 1)),
        .keepSuspectInQuorum: ModelTrial("led", ModelBudget(terms: 1, entries: 1, heartbeats: 2, amnesias: 1)),
        .completionByIndex: ModelTrial("suffix", ModelBudget(terms: 2, entries: 1)),
        .completionsInOrder: ModelTrial("empty", ModelBudget(terms: 2, entries: 1)),
        .skipUnknownKind: ModelTrial("led", ModelBudget(terms: 1, unusualMessages: 1)),
        .commitEarlierTerm: ModelTrial("figure8c", ModelBudget(terms: 1)),
        .commitUnverified: ModelTrial("overhang", ModelBudget(terms: 1, heartbeats: 1, unusualMessages: 1)),
        .readBeforeApplied: ModelTrial("led", ModelBudget(terms: 1, entries: 1, heartbeats: 1, reads: 1)),
        .lateRoundConfirms: ModelTrial("deposed", ModelBudget(terms: 0, reads: 1)),
        .readWithoutRound: ModelTrial("deposed", ModelBudget(terms: 0, reads: 1)),
        .countLearnerRequest: ModelTrial("demoted", ModelBudget(terms: 1, reads: 1), readsAtFollowers: true),
        .answerUnconfirmed: ModelTrial("demoted", ModelBudget(terms: 1, reads: 1), readsAtFollowers: true),
        .answerLaterRequests: ModelTrial("led", ModelBudget(terms: 0, entries: 1, reads: 2), readsAtFollowers: true),
        .acceptSuperseded: ModelTrial("led", ModelBudget(terms: 1, entries: 1, unusualMessages: 1)),
        .ignoreOldHalf: ModelTrial("replace", ModelBudget(terms: 1, changes: 1)),
        .keepTruncatedConfiguration: ModelTrial("remove", ModelBudget(terms: 1, changes: 1)),
        .tellUncommittedRemoval: ModelTrial("remove", ModelBudget(terms: 1, changes: 1)),
        .changeBeforeNoOp: ModelTrial("remove", ModelBudget(terms: 1, changes: 1)),
        .acknowledgeUninstalled: ModelTrial("behind", ModelBudget(terms: 0)),
        .restoreBeforeDurable: ModelTrial("behind", ModelBudget(terms: 0)),
        .installOldSnapshot: ModelTrial("behind", ModelBudget(terms: 0, duplicates: 2)),
        .forgetCompactedConfiguration: ModelTrial("led", ModelBudget(terms: 0, crashes: 1, snapshots: 1)),
    ]

    /// Mutations that a test with the rule's id detects. These rules are about limited work, liveness and similar.
    package static let tested: [Mutation: String] = [
        .probeWithoutBackoff: "SwitchTests",
        .succeedByIndex: "SwitchTests", .forwardTruncated: "SwitchTests", .forwardCovered: "SwitchTests",
        .believeUnasked: "SwitchTests", .forwardFromAnywhere: "SwitchTests", .tellForwarderLater: "SwitchTests",
        .joinTheDead: "SwitchTests",
        .trustOneOldVoter: "EstablishedReleaseTests", .blameEveryBuild: "EstablishedReleaseTests",
        .expireProbationInDigest: "EstablishedReleaseTests", .ignoreDifferentRefusals: "EstablishedReleaseTests",
        .preferLastOldVoter: "SuccessionTests", .stepDownWithoutSuccessor: "DiskStallTests",
        .skipElectionBackoff: "ElectionBackoffTests",
        .giveUpVoteForLaterRun: "RollbackTests", .doubtIndispensableVoter: "RollbackTests",
        .rejectRolledBackPeer: "RollbackTests", .forgetLaterRuns: "RollbackTests", .outrunVeto: "RollbackTests",
        .trustRolledBackConfiguration: "RollbackTests", .electOlderCopy: "RollbackTests",
        .forgetPeersAtRestart: "PeerRecordTests", .ignoreShorterLog: "PeerRecordTests",
        .followRolledBackQuorum: "OutvotingTests", .stopForEmptyEntries: "OutvotingTests",
        .extendRolledBackLogs: "OutvotingTests",
        .countPause: "SwitchTests", .continueOtherTerm: "SwitchTests", .timerWithoutBrake: "SwitchTests",
        .countOutage: "SwitchTests", .answerBeforeCatchUp: "SwitchTests", .moveUnchecked: "SwitchTests",
        .countOlderRequest: "SwitchTests", .admitWhileLocked: "SwitchTests", .admitForwardedWhileLocked: "SwitchTests",
        .grantBeforeApplied: "SwitchTests", .grantUnconfirmed: "SwitchTests", .grantOutOfOrder: "SwitchTests",
        .starveHeldCommands: "SwitchTests", .keepIdleHolder: "SwitchTests", .admitPrivileged: "SwitchTests",
        .inferCrashFromLog: "CrashingTrialTests", .holdComparison: "SwitchTests",
        .reportUncontendedLock: "SwitchTests",
        .appendRejectedDuplicate: "SwitchTests", .appendForwardedOfOtherTerm: "SwitchTests",
        .rejectSentToEarlierLeader: "SwitchTests", .confirmByEarlierRound: "SwitchTests",
        .campaignWhileHung: "EligibilityTests", .preVoteWithStalledDisk: "EligibilityTests",
        .promoteUnfitLearner: "EligibilityTests",
        .repeatProbation: "EstablishedReleaseTests", .endProbationWithoutReference: "EstablishedReleaseTests",
        .purgeInRepair: "QuarantineTests",
        .repairAllOnKeep: "AuditPolicyTests", .endProbationOutside: "AuditPolicyTests",
        .spareWithoutSnapshot: "AuditPolicyTests",
        .promoteInDiskPause: "EligibilityTests",
        .ignoreApplyingLearner: "CatchingUpTests",
        .leadWithoutDialling: "SuccessionTests",
        .skipDiskProbe: "DiskStallTests",
        .applyWithOtherBuild: "LibrarySwitchTests", .raiseBeforeSwitchIsApplied: "VersionsTests",
        .declareBeforeLevel: "RefusalTests", .ignoreBorrowers: "BorrowedStateTests",
    ]

    package static let simulated = Mutation.allCases.filter { !notSimulated.contains($0) && modules[$0] == nil }

    /// Runs every check that may detect the broken rule.
    /// - Parameter knownSeed: The seed that the simulator tries first.
    package static func judge(_ rule: Mutation, knownSeed: UInt64? = nil) -> MutationVerdict {
        let seeds = (knownSeed.map { [$0] } ?? []) + (1...(rule.script == nil ? 4000 : 400))
        return MutationVerdict(
            simulator: simulated.contains(rule) ? simulate(rule, seeds: seeds) : nil, model: explore(rule),
            suite: tested[rule] ?? modules[rule])
    }

    /// Runs seeds until one fails.
    package static func simulate(_ rule: Mutation, seeds: some Sequence<UInt64>) -> MutationVerdict.BySimulator? {
        for seed in seeds {
            do {
                _ = try SeedRun.run(seed, of: rule.workload, with: rule.needs, requirements: .short, mutation: rule)
            } catch {
                let sound = try? SeedRun.run(seed, of: rule.workload, with: rule.needs, requirements: .short)
                return MutationVerdict.BySimulator(
                    property: "\(error.property): \(error.what)", seed: seed, isBlind: sound == nil)
            }
        }
        return nil
    }

    package static func explore(_ rule: Mutation) -> MutationVerdict.ByModel? {
        guard let trial = modelled[rule], let report = try? trial.run(rule), let found = report.counterexample
        else {
            return nil
        }
        let sound = try? trial.run(nil, depth: report.depth + 1)
        return MutationVerdict.ByModel(
            property: "\(found.violation.property): \(found.violation.what)", root: trial.root,
            states: report.states,
            depth: found.events.count, isBlind: sound == nil || sound?.counterexample != nil)
    }
}
#endif
