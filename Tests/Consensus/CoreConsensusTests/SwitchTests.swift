#if TestBuild
@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("Mutations of replication and reads")
struct SwitchTests {
    static let rules: [RuleCheck] = [
        (.completionsInOrder, completions),
        (.skipUnknownKind, unknownKind),
        (.keepSuspectInQuorum, suspect),
        (.probeWithoutBackoff, probes),
        (.tellForwarderLater, told),
        (.countPause, LogTimeTests.skipsPause),
        (.continueOtherTerm, LogTimeTests.ignoresOtherTerm),
        (.countOutage, LogTimeTests.skipsOutage),
        (.keepRandomKey, RandomKeyTests.renewsInEachTerm),
        (.raiseWithoutKey, RandomKeyTests.raisesWithKey),
        (.keyBeforeLevel, RandomKeyTests.waitsForLevel),
        (.countOlderRequest, FollowerReadTests.rejectsOlderTerm),
    ]

    @Test("A rule holds unbroken (C23, K3, L3, L11, L13, P5, R9, W10)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }

    /// L11: if a later write has finished, an earlier one may still be under way.
    static func completions(_ options: RaftOptions) throws -> Bool {
        var follower = try TestEngine(options: options)
        follower.receive(follower.heartbeat(2))
        follower.persist()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2], sequence: 1))
        follower.receive(follower.append(2, after: TestEngine.id(2, 2), [2], sequence: 2))
        follower.persist(at: 1)
        return follower.engine.log.flushed == 1
    }

    /// L13: a node never skips an entry of an unknown kind.
    static func unknownKind(_ options: RaftOptions) throws -> Bool {
        var follower = try TestEngine(options: options)
        var builder = EntryBatchBuilder(firstIndex: 2)
        builder.append(EntryKind(rawValue: 77), term: 2, payload: [])
        follower.receive(
            .appendEntries(
                AppendEntries(
                    term: 2, attempt: 1, sequence: 1, previous: TestEngine.id(1, 1), leaderCommit: 2,
                    entries: builder.finish())))
        return follower.engine.hasFailed && follower.engine.log.last.index == 1
    }

    /// L3: a peer that has lost acknowledged entries no longer counts for a commit.
    static func suspect(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine(log: [1], options: options)
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(3, by: 2), from: 2)
        leader.receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: 2, attempt: leader.progress(of: 2).attempt, round: 1, hasMatch: false, accepted: 0,
                    matched: 0)))
        leader.propose([[1]])
        leader.persist()
        leader.receive(leader.matched(4, by: 2), from: 2)
        return leader.engine.commitIndex == 3
    }

    /// P5: a peer that never answers is probed less and less often.
    static func probes(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine(options: options)
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        var count = 0
        for _ in 0..<200 {
            let effects = leader.deadline()
            count += effects.appends(to: 3).count
            for beat in effects.heartbeats(to: 2) {
                let last = leader.engine.log.last.index
                leader.receive(
                    .heartbeatReply(
                        HeartbeatReply(
                            term: 2, attempt: beat.attempt, round: beat.round, hasMatch: true, accepted: last,
                            matched: last)))
            }
        }
        return leader.engine.role == .leader && (1..<20).contains(count)
    }

    /// W10: a member learns at once that its forwarded command is committed.
    static func told(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(options: options)
        leader.settle([2, 3])
        leader.appendForwarded(by: 3)
        leader.persist()
        return leader.receive(leader.matched(3, by: 3), from: 3).heartbeats(to: 3).map(\.leaderCommit) == [3]
    }
}
#endif
