#if TestBuild
@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("Mutations of the driver")
struct SwitchTests {
    static let rules: [RuleCheck] = [
        (.proposeTooEarly, tooEarly),
        (.forwardTruncated, LostLeadershipTests.survivesTruncation),
        (.forwardCovered, LostLeadershipTests.staysUnknownUnderSnapshot),
        (.timerWithoutBrake, TimerTests.slowsDown),
        (.answerBeforeCatchUp, FirstCatchUpTests.refusesAtFirst),
        (.moveUnchecked, { try !AdvertisedAddressTests.isRecorded(despite: .otherDirectory, options: $0) }),
    ]

    @Test("A rule holds unbroken (C9, K4, N6, R8, W2)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }

    static let writeLockRules: [RuleCheck] = [
        (.admitWhileLocked, WriteLockTests.holdsCommands),
        (.admitForwardedWhileLocked, WriteLockTests.holdsForwardedCommands),
        (.grantBeforeApplied, WriteLockTests.waitsForEarlierCommands),
        (.grantUnconfirmed, WriteLockTests.confirmsLeadership), (.grantOutOfOrder, WriteLockTests.grantsInOrder),
        (.starveHeldCommands, WriteLockTests.admitsBetweenHolders), (.keepIdleHolder, WriteLockTests.expiresIdleHolder),
        (.admitPrivileged, WriteLockTests.rejectsPrivilegedCommands),
        (.confirmByEarlierRound, WriteLockTests.confirmsEachArrival),
        (.holdComparison, WriteLockTests.admitsComparisons),
    ]

    @Test("A rule of the write lock holds unbroken (P11)", arguments: writeLockRules.indices)
    func writeLock(at position: Int) throws { try check(Self.writeLockRules[position]) }

    @Test("A write lock is an outage only while a writer waits for it (H2, P11)")
    func uncontendedLock() throws { try check((.reportUncontendedLock, WriteLockTests.isOutageOnlyIfContended)) }

    static let rejectionRules: [RuleCheck] = [
        (.appendRejectedDuplicate, ForwardedCommandsTests.ignoresRejectedDuplicate),
        (.appendForwardedOfOtherTerm, ForwardedCommandsTests.ignoresOtherTerm),
        (.rejectSentToEarlierLeader, ForwardingTests.staysUnknownAfterFailover),
    ]

    @Test("A forwarded command that is reported as rejected is never applied (W8)", arguments: rejectionRules.indices)
    func rejection(at position: Int) throws { try check(Self.rejectionRules[position]) }

    /// C9: a command waits until the cluster uses the version that it needs.
    static func tooEarly(_ options: RaftOptions) throws -> Bool {
        let bench = try DriverBench(options: options)
        bench.lead()
        let proposal = CallbackProposal<Int>(payload: [1], traits: CommandTraits(version: 2)) {
            [proposals = bench.proposals] in
            proposals.append($0.map(\.output))
        }
        bench.driver.mailbox.post(proposal: proposal)
        bench.settle()
        return bench.proposals.errors.map(\.code) == [.notSupported]
    }
}
#endif
