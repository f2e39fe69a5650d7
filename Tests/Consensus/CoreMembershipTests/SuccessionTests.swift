@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import TestHelpers
import Testing

/// Rule T3 on the choice of a successor, and on transfers to a better leader.
@Suite("Choosing a better leader")
struct SuccessionTests {
    private static let low = Fitness(priority: 0)

    private static func slowDisk(_ condition: inout NodeCondition) {
        condition.fitness.writeMicroseconds = 300_000
        condition.fitness.hasSlowDisk = true
    }

    private static func options(priority: Int) -> RaftOptions {
        var options = RaftOptions()
        options.electionPriority = priority
        return options
    }

    private func leader(priority: Int) throws -> TestEngine {
        try TestEngine.leader(with: [2, 3], options: Self.options(priority: priority))
    }

    @Test(
        "A leader that is low on space transfers leadership, but only to a voter that is not (D15)",
        arguments: [false, true])
    func lowOnSpace(areAllLow: Bool) throws {
        var leader = try leader(priority: 0)
        let peers = [Fitness(isLowOnSpace: true), Fitness(priority: 0, isLowOnSpace: areAllLow)]
        #expect(leader.lead(seconds: 10, hearing: peers).isEmpty, "a higher priority does not count")
        leader.updateCondition { $0.fitness.isLowOnSpace = true }
        #expect(leader.lead(seconds: 2, hearing: peers).isEmpty, "the others may be about to report the same")
        #expect(leader.lead(seconds: 10, hearing: peers).first?.target == (areAllLow ? nil : 3))
        guard areAllLow else { return }
        #expect(leader.lead(seconds: 1, hearing: [Fitness(), Fitness()]).isEmpty, "it may be about to recover too")
        #expect(!leader.lead(seconds: 10, hearing: [Fitness(), Fitness()]).isEmpty)
    }

    @Test("The quorum is low on space unless enough voters have space and store entries, and time stops (D15, K3)")
    func lowQuorum() throws {
        var leader = try leader(priority: 10)
        leader.engine.snapshots.isStored = true
        leader.step(.applied(through: leader.engine.log.last.index))
        _ = leader.lead(seconds: 1, hearing: [Fitness(isLowOnSpace: true), Fitness()])
        #expect(!leader.conditions.isQuorumLowOnSpace && !leader.engine.logClock.isTimePaused)
        var withFullDisk = leader
        withFullDisk.beat(3, isDiskFull: true)
        #expect(withFullDisk.conditions.isQuorumLowOnSpace)
        _ = leader.lead(seconds: 1, hearing: [Fitness(isLowOnSpace: true), Fitness(isLowOnSpace: true)])
        #expect(leader.conditions.isQuorumLowOnSpace && leader.engine.logClock.isTimePaused)
    }

    @Test("One voter whose disk the state has outgrown stops growth, but only while it applies entries (D15)")
    func outgrownDisk() throws {
        var leader = try leader(priority: 10)
        leader.engine.snapshots.isStored = true
        leader.step(.applied(through: leader.engine.log.last.index))
        var outgrown = Fitness(isLowOnSpace: true)
        outgrown.hasOutgrownDisk = true
        _ = leader.lead(seconds: 1, hearing: [Fitness(), outgrown])
        #expect(leader.conditions.isQuorumLowOnSpace)
        var withHaltedVoter = leader
        withHaltedVoter.engine.peers[2].reportedFaults = .halted
        #expect(!withHaltedVoter.conditions.isQuorumLowOnSpace, "it could not apply a deletion")
        var withSnapshot = leader
        withSnapshot.engine.peers[2].mode = .snapshot
        #expect(!withSnapshot.conditions.isQuorumLowOnSpace, "no deletion would reach it")
        _ = leader.lead(seconds: 1, hearing: [Fitness(), Fitness(isLowOnSpace: true)])
        #expect(!leader.conditions.isQuorumLowOnSpace, "another program has filled that disk")
        leader.updateCondition { $0.fitness.isLowOnSpace = true }
        _ = leader.lead(seconds: 1, hearing: [Fitness(), Fitness()])
        #expect(!leader.conditions.isQuorumLowOnSpace)
        leader.updateCondition { $0.fitness.hasOutgrownDisk = true }
        #expect(leader.conditions.isQuorumLowOnSpace)
    }

    @Test("A leader that does not serve hands over even to a voter that is low on space (T3)")
    func successorLowOnSpace() throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.serves = false }
        let peers = [Fitness(isLowOnSpace: true), Fitness(isLowOnSpace: true)]
        #expect(leader.lead(seconds: 10, hearing: peers).first?.target == 2)
    }

    @Test("A leader that does not serve gives way, but only to a voter that has served for some time (T3, H1)")
    func notServing() throws {
        var leader = try leader(priority: 10)
        var lagging = Fitness()
        lagging.serves = false
        leader.updateCondition { $0.fitness.serves = false }
        #expect(leader.lead(seconds: 10, hearing: [lagging, lagging]).isEmpty)
        #expect(leader.lead(seconds: 2, hearing: [lagging, Self.low]).isEmpty)
        #expect(leader.lead(seconds: 2, hearing: [lagging, Self.low]).map(\.target) == [3])
    }

    /// Returns the first voter to which node 1 transfers leadership within 20 seconds.
    /// - Parameters:
    ///   - undialled: The voters to which node 1 cannot connect.
    ///   - counts: The number of voters to which nodes 2 and 3 can connect.
    private static func firstTarget(
        undialled: [UInt64], counts: [UInt8], priority: Int = 10, _ options: RaftOptions = RaftOptions()
    ) throws -> NodeID? {
        var options = options
        options.electionPriority = priority
        var leader = try TestEngine.leader(with: [2, 3], options: options)
        for id: UInt64 in [2, 3] {
            leader.step(undialled.contains(id) ? .disconnected(NodeID(id)) : .reached(TestEngine.member(id)))
        }
        leader.updateCondition { $0.fitness.dialledVoters = UInt8(2 - undialled.count) }
        let reports = counts.map { count in
            var fitness = Fitness()
            fitness.dialledVoters = count
            return fitness
        }
        return leader.lead(seconds: 20, hearing: reports).first?.target
    }

    @Test(
        "A leader that cannot connect to a voter hands over only to another one that connects to more (T3, W9)",
        arguments: [
            ([2], [2, 2], 3), ([2, 3], [1, 2], 3), ([2, 3], [0, 0], nil), ([2], [1, 1], nil), ([2], [2, 1], nil),
        ] as [([UInt64], [UInt8], NodeID?)])
    func undialled(voters: [UInt64], counts: [UInt8], successor: NodeID?) throws {
        #expect(try Self.firstTarget(undialled: voters, counts: counts) == successor)
    }

    @Test("Leadership does not return to a higher priority that can connect to fewer voters (T3)")
    func priorityWithoutLinks() throws {
        #expect(try Self.firstTarget(undialled: [], counts: [1, 1], priority: 0) == nil)
        #expect(try Self.firstTarget(undialled: [], counts: [1, 2], priority: 0) == 3)
    }

    #if TestBuild
    @Test("A leader that keeps its followers from serving is noticed (T3)")
    func caughtUndialled() throws {
        try check((.leadWithoutDialling, { try Self.firstTarget(undialled: [2], counts: [2, 2], $0) == 3 }))
    }
    #endif

    /// Returns the first voter to which node 1, the leader of five, transfers leadership within 20 seconds.
    /// - Parameter reached: The voters that node 2 reaches. It has the default priority, and nodes 3 to 5 the lowest.
    private func firstTarget(
        silent: [NodeID] = [], faults: [NodeID: MemberFaults], secondReaches reached: [NodeID], priority: UInt8 = 10,
        lowOnSpace: [NodeID] = []
    ) throws -> NodeID? {
        let leader = try TestEngine.leader(1, TestEngine.five, with: [2, 3])
        var view = try #require(leader.engine.leaderView(at: leader.now))
        view.isSettled = true
        view.fitness = Fitness(priority: priority)
        view.faults = faults[1] ?? []
        view.peers = view.peers.map { original in
            let id = original.member.id
            var peer = LeaderView.Peer(member: original.member)
            peer.responds = !silent.contains(id)
            peer.fitness = id == 2 ? Fitness() : Self.low
            peer.fitness.isLowOnSpace = lowOnSpace.contains(id)
            peer.faults = faults[id] ?? []
            peer.mayLead = peer.eligibility.mayTakeOver
            return peer
        }
        view.successors = view.peers.filter { $0.responds && $0.mayLead }
        view.standings = [Standing(of: 2, reaches: reached)]
        var policy = leader.succession
        for _ in 0..<20 {
            if let transfer = policy.decide(view) { return transfer.target }
            view.time += .seconds(1)
        }
        return nil
    }

    @Test(
        "A leader whose quorum cannot store gives way to a voter that reaches one that can (T3)",
        arguments: [false, true])
    func blockedQuorum(isStalled: Bool) throws {
        let fault: MemberFaults = isStalled ? .stalledDisk : .fullDisk
        #expect(try firstTarget(silent: [4, 5], faults: [3: fault], secondReaches: [1, 3, 4, 5]) == 2)
        #expect(try firstTarget(silent: [4, 5], faults: [3: fault], secondReaches: [1, 3]) == nil)
        #expect(try firstTarget(silent: [4, 5], faults: [:], secondReaches: [1, 3, 4, 5]) == nil)
    }

    @Test("A leader that can commit nothing gives way to a voter whose quorum can still free space (T3, D15)")
    func blockedBesideLowVoters() throws {
        let all: [NodeID] = [1, 3, 4, 5]
        #expect(try firstTarget(silent: [4, 5], faults: [1: .fullDisk], secondReaches: all, lowOnSpace: [2, 3]) == 2)
        #expect(try firstTarget(silent: [5], faults: [:], secondReaches: all, lowOnSpace: [2, 3, 4]) == nil)
    }

    @Test("Leadership does not return to a higher priority whose quorum cannot store (T3)")
    func blockedPriority() throws {
        #expect(try firstTarget(faults: [3: .fullDisk], secondReaches: [1, 3], priority: 0) == nil)
        #expect(try firstTarget(faults: [3: .fullDisk], secondReaches: [1, 3, 4], priority: 0) == 2)
    }

    @Test("A leader that reaches all voters stays if most or all of them are full (T3)", arguments: [false, true])
    func fullQuorum(areAllFull: Bool) throws {
        var faults: [NodeID: MemberFaults] = [3: .fullDisk, 4: .fullDisk, 5: .fullDisk]
        if areAllFull {
            faults[1] = .fullDisk
            faults[2] = .fullDisk
        }
        #expect(try firstTarget(faults: faults, secondReaches: [1, 3, 4, 5]) == nil)
    }

    private static var upgraded: Fitness {
        var fitness = Fitness()
        fitness.runsOtherRelease = true
        return fitness
    }

    private static var onProbation: Fitness {
        var fitness = upgraded
        fitness.serves = false
        fitness.isOnProbation = true
        return fitness
    }

    @Test("A priority neither takes leadership from the established release, nor chooses its successor (T3, T4)")
    func establishedStays() throws {
        var leader = try leader(priority: 0)
        #expect(leader.lead(seconds: 5, hearing: [Self.upgraded, Self.low]).isEmpty)
        #expect(leader.transfer().successors == [3])
    }

    @Test("A leader that does not serve gives way to another release (T3, T4)")
    func serviceBeforeRelease() throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.serves = false }
        #expect(leader.lead(seconds: 4, hearing: [Self.upgraded, Self.onProbation]).map(\.target) == [2])
    }

    @Test("A leader of another release asks each established voter at once, and leads on if none takes over (T4)")
    func failedYield() throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.runsOtherRelease = true }
        #expect(leader.lead(seconds: 2, hearing: [Self.low, Self.low]).map(\.target) == [2, 3])
        #expect(!leader.succession.isYielding)
        leader.succession.recordLeader(3)
        #expect(leader.lead(seconds: 1, hearing: [Self.low, Self.low]).map(\.target) == [3])
    }

    @Test("A new leader waits briefly for an established voter, unless that has halted (T4)", arguments: [false, true])
    func noEstablishedVoter(isHalted: Bool) throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.runsOtherRelease = true }
        var lagging = Fitness()
        lagging.serves = false
        leader.lead(seconds: 1, hearing: [Self.onProbation, lagging]) { $0.faults = isHalted ? .halted : [] }
        #expect(leader.succession.isYielding == !isHalted)
        leader.lead(seconds: 1, hearing: [Self.onProbation, lagging]) { $0.faults = isHalted ? .halted : [] }
        #expect(!leader.succession.isYielding)
    }

    @Test(
        "A caller can choose another release only to drain the last established voter (T4)", arguments: [false, true])
    func drains(isLast: Bool) throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.runsOtherRelease = true }
        leader.transfer(to: 1)
        #expect(leader.lead(seconds: 1, hearing: [isLast ? Self.onProbation : Self.low, Self.low]).isEmpty == isLast)
    }

    #if TestBuild
    private static let lateRollout: [RuleCheck] = [
        // A leader of another release stays.
        (
            .preferLastOldVoter,
            { options in
                var leader = try TestEngine.leader(with: [2, 3], options: options)
                leader.updateCondition { $0.fitness.runsOtherRelease = true }
                return leader.lead(seconds: 5, hearing: [upgraded, low]).isEmpty && !leader.succession.isYielding
            }
        ),
        // Its successor is chosen by priority.
        (
            .preferLastOldVoter,
            { options in
                var leader = try TestEngine.leader(with: [2, 3], options: options)
                leader.lead(seconds: 1, hearing: [upgraded, low])
                leader.updateCondition { $0.fitness.runsOtherRelease = true }
                return leader.transfer().successors == [2]
            }
        ),
        // The last established voter gives up leadership for its slow disk.
        (
            .preferLastOldVoter,
            { options in
                var leader = try TestEngine.leader(with: [2, 3], options: options)
                leader.updateCondition(slowDisk)
                return leader.lead(seconds: 4, hearing: [upgraded, upgraded]).map(\.target) == [2]
            }
        ),
    ]

    @Test("Releases no longer count once a quorum serves with other ones (T3, T4)", arguments: lateRollout.indices)
    func lateInRollout(at position: Int) throws { try check(Self.lateRollout[position]) }
    #endif

    @Test("A leader yields while the other upgraded voter is on probation, and again if it stops serving (T4)")
    func earlyInRollout() throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.runsOtherRelease = true }
        var early = leader
        #expect(early.lead(seconds: 1, hearing: [Self.onProbation, Self.low]).map(\.target) == [3])
        #expect(leader.lead(seconds: 2, hearing: [Self.upgraded, Self.low]).isEmpty)
        #expect(leader.lead(seconds: 1, hearing: [Self.onProbation, Self.low]).map(\.target) == [3])
    }

    @Test(
        "A new leader holds commands and does not yield yet, while an upgraded voter may be about to serve (T4)",
        arguments: [false, true])
    func lateReport(doesServe: Bool) throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.runsOtherRelease = true }
        var second = Self.upgraded
        second.serves = false
        #expect(leader.lead(seconds: 1, hearing: [second, Self.low]).isEmpty)
        #expect(leader.succession.isYielding)
        second.serves = doesServe
        #expect(leader.lead(seconds: 1, hearing: [second, Self.low]).map(\.target) == (doesServe ? [] : [3]))
    }

    @Test("A caller cannot transfer leadership to a voter whose state machine is too far behind to serve (T3, H1)")
    func stalledSuccessor() throws {
        var leader = try leader(priority: 10)
        var stalled = Fitness()
        stalled.isHung = true
        leader.lead(seconds: 1, hearing: [Fitness(), stalled])
        #expect(leader.transfer(to: 3).outcomes.first?.failure?.contains("too far behind to serve") == true)
    }

    @Test("A voter cannot be removed if too few of the others store, but one that does not store can (Q1, H1)")
    func removal() throws {
        var leader = try leader(priority: 10)
        var hung = Fitness()
        hung.stores = false
        leader.lead(seconds: 1, hearing: [Fitness(), hung])
        #expect(leader.change(.remove(2)).outcomes.first?.failure?.contains("voters 3 do not store") == true)
        leader.change(.remove(3), call: 2)
        #expect(leader.engine.membership.voters == [1, 2])
    }

    @Test("A follower reports its priority, its speed, and that it shuts down (T3)")
    func reports() throws {
        var follower = try TestEngine(options: Self.options(priority: 4))
        follower.updateCondition(Self.slowDisk)
        follower.updateCondition { $0.fitness.isStopping = true }
        #expect(
            follower.receive(follower.heartbeat(1)).heartbeatReplies.map(\.fitness) == [
                Fitness(writeMicroseconds: 300_000, priority: 4, isStopping: true, hasSlowDisk: true)
            ])
        follower.receive(.timeoutNow(TimeoutNow(term: 1, last: follower.engine.log.last)))
        #expect(follower.engine.role == .follower, "it does not take over")
    }

    @Test(
        "The successor has the highest priority, unless it is slow or shuts down (T3)",
        arguments: [
            (Fitness(), 3), (Fitness(isStopping: true), 2), (Fitness(hasSlowDisk: true), 2),
            (Fitness(isDelayed: true), 2),
        ] as [(Fitness, NodeID)])
    func successor(third: Fitness, expected: NodeID) throws {
        var leader = try leader(priority: 10)
        leader.lead(seconds: 1, hearing: [Self.low, third])
        #expect(leader.transfer().successors == [expected])
    }

    @Test("A priority counts if the node lacks only the newest entries, and not if it stays behind (T3)")
    func upToDate() throws {
        for (seconds, expected) in [(0, 3), (1, 2)] as [(UInt64, NodeID)] {
            var leader = try leader(priority: 10)
            leader.lead(seconds: 1, hearing: [Self.low, Fitness()])
            leader.propose([[1]])
            leader.settle([2])
            leader.lead(seconds: seconds, hearing: [Self.low, Fitness()])
            leader.transfer()
            #expect(leader.engine.leaderTransfer?.target.id == expected)
        }
    }

    @Test("Leadership goes to the highest priority, once that node has been sound for some time (T3)")
    func returns() throws {
        var leader = try leader(priority: 0)
        let peers = [Fitness(priority: 5), Fitness()]
        #expect(leader.lead(seconds: 2, hearing: peers).isEmpty)
        let leaderTransfers = leader.lead(seconds: 2, hearing: peers)
        #expect(leaderTransfers.map(\.target) == [3])
    }

    @Test(
        "Leadership does not go to an equal priority, nor to a node that is slow or shuts down (T3)",
        arguments: [
            Fitness(priority: 5), Fitness(isStopping: true), Fitness(hasSlowDisk: true), Fitness(isDelayed: true),
            Fitness(writeMicroseconds: 300_000),
        ])
    func stays(third: Fitness) throws {
        var leader = try leader(priority: 5)
        #expect(leader.lead(seconds: 10, hearing: [Self.low, third]).isEmpty)
    }

    @Test(
        "Leadership does not go to a higher priority that is full, halted or behind (T3)",
        arguments: ["full", "halted", "behind"])
    func unable(state: String) throws {
        var leader = try leader(priority: 5)
        if state == "behind" {
            leader.propose([[1]])
            leader.settle([2])
        }
        let leaderTransfers = leader.lead(seconds: 10, hearing: [Self.low, Fitness()]) { reply in
            reply.faults = state == "full" ? .fullDisk : state == "halted" ? .halted : []
        }
        #expect(leaderTransfers.isEmpty)
    }

    @Test("A driver runs the policy, so a bare node transfers leadership too (T3)")
    func inDriver() throws {
        let bench = try DriverBench(TestEngine.three, options: Self.options(priority: 0))
        bench.lead()
        for _ in 0..<200 where bench.engine.leaderTransfer == nil {
            bench.ring()
            bench.answerHeartbeat()
        }
        #expect(bench.engine.leaderTransfer?.target.id == 2)
    }

    @Test("The backoff between transfers doubles, and the node leads on if they fail (T3)", .slow)
    func pauses() throws {
        var leader = try leader(priority: 0)
        let times = leader.lead(seconds: 50, hearing: [Self.low, Fitness()]).map(\.at)
        #expect(zip(times.dropFirst(), times).map { ($0 - $1) / 1_000_000_000 } == [6, 12, 24])
        #expect(leader.engine.role == .leader)
        leader.lead(seconds: 700, hearing: [Self.low, Self.low])
        #expect(leader.lead(seconds: 10, hearing: [Self.low, Fitness()]).count == 2, "a quiet time resets the pause")
    }

    @Test("A leader that a caller has chosen stays, but not with a slow disk (T3)", arguments: [true, false])
    func chosen(isChosen: Bool) throws {
        var node = try TestEngine(options: Self.options(priority: 0))
        node.receive(node.heartbeat(1))
        node.receive(.timeoutNow(TimeoutNow(term: 1, last: node.engine.log.last, isChosen: isChosen)))
        node.persist()
        node.receive(.voteReply(node.vote(term: 2, from: 2)))
        node.settle([2, 3])
        #expect(node.lead(seconds: 5, hearing: [Fitness(), Fitness()]).isEmpty == isChosen)
        node.updateCondition(Self.slowDisk)
        #expect(!node.lead(seconds: 5, hearing: [Fitness(), Fitness()]).isEmpty)
    }

    @Test("A chosen leader of another release stays beside a quarantine, so that its state can be kept (T4)")
    func chosenForKeeping() throws {
        var leader = try leader(priority: 10)
        _ = leader.lead(seconds: 1, hearing: [Fitness(), Fitness()])
        var view = try #require(leader.engine.leaderView(at: leader.now))
        view.isChosen = true
        view.fitness.runsOtherRelease = true
        view.membership.audit.record(StateAudit.Verdict(on: 3, foundAt: 1))
        var policy = SuccessionPolicy(leader.engine.options)
        #expect(policy.decide(view) == nil)
    }

    @Test(
        "A leader steps down if it cannot send the snapshot that its quorum needs, and another quorum exists (T3, C18)",
        arguments: [(false, false), (true, false), (false, true)], [false, true])
    func snapshotFromFaultyState(state: (isCorrupt: Bool, isHung: Bool), isThirdReached: Bool) throws {
        var leader = try leader(priority: 10)
        _ = leader.lead(seconds: 1, hearing: [Fitness(), Fitness()])
        var view = try #require(leader.engine.leaderView(at: leader.now))
        view.faults = state.isCorrupt ? .corruptState : []
        view.fitness.isHung = state.isHung
        view.peers[0].isReceivingSnapshot = true
        view.peers[1].responds = false
        view.successors = []
        view.standings = [Standing(of: 2, reaches: isThirdReached ? [1, 3] : [1])]
        var policy = SuccessionPolicy(leader.engine.options)
        #expect(policy.decide(view) == nil)
        view.time += .seconds(20)
        let targets = policy.decide(view).map { [$0.target] } ?? []
        #expect(targets == ((state.isCorrupt || state.isHung) && isThirdReached ? [nil] : []))
    }

    @Test("A leader with a slow disk hands over to followers that lag behind its reads (T3)")
    func slowDiskBesideLaggards() throws {
        var leader = try leader(priority: 10)
        leader.updateCondition(Self.slowDisk)
        _ = leader.lead(seconds: 1, hearing: [Fitness(), Fitness()])
        var view = try #require(leader.engine.leaderView(at: leader.now))
        func transfers() -> Bool {
            var policy = SuccessionPolicy(leader.engine.options)
            _ = policy.decide(view)
            view.time += .seconds(60)
            return policy.decide(view) != nil
        }
        #expect(transfers())
        view.successors = []
        withKnownIssue("only a voter with the whole log is a successor") { #expect(transfers()) }
    }

    /// Returns the view of a leader with a slow disk. Its followers are fast, but more than a deadline behind its log.
    private func viewWithQuorumBehind() throws -> LeaderView {
        var leader = try leader(priority: 10)
        leader.updateCondition(Self.slowDisk)
        leader.lead(seconds: 1, hearing: [Fitness(), Fitness()])
        var view = try #require(leader.engine.leaderView(at: leader.now))
        view.successors = []
        view.standings = [
            Standing(of: 1, stores: true, reaches: [2, 3]), Standing(of: 2, reaches: [1, 3]),
            Standing(of: 3, reaches: [1, 2]),
        ]
        return view
    }

    /// Returns whether a leader steps down once its view has lasted for a minute, but not at once.
    private func stepsDown(seeing view: LeaderView) -> Bool {
        var policy = SuccessionPolicy(EngineOptions(RaftOptions()))
        #expect(policy.decide(view) == nil)
        var later = view
        later.time += .seconds(60)
        return policy.decide(later).map { $0.target == nil } ?? false
    }

    @Test("A leader steps down if its slow disk keeps every quorum behind its log (T1)", arguments: [true, false])
    func slowDiskHoldsBackQuorum(hearsThird: Bool) throws {
        var view = try viewWithQuorumBehind()
        view.peers[1].responds = hearsThird
        #expect(stepsDown(seeing: view))
    }

    @Test("A leader with a slow disk stays while a quorum keeps up, or no other quorum would do better (T1)")
    func slowDiskWithoutBetterQuorum() throws {
        func stays(_ change: (inout LeaderView) -> Void) throws -> Bool {
            var view = try viewWithQuorumBehind()
            change(&view)
            return !stepsDown(seeing: view)
        }
        #expect(try stays { $0.standings[1].stores = true })
        #expect(try stays { $0.fitness.hasSlowDisk = false })
        #expect(try stays { $0.peers[1].fitness.writeMicroseconds = 200_000 })
        #expect(try stays { $0.peers[1].faults = .stalledDisk })
        let isThirdDown = { (view: inout LeaderView) in
            view.peers[1].responds = false
            view.standings[1].reaches = [1]
        }
        #expect(try stays(isThirdDown))
    }

    @Test("The transfer of a leader that shuts down is not a choice of its successor (T3)")
    func stopping() throws {
        var leader = try leader(priority: 10)
        leader.updateCondition { $0.fitness.isStopping = true }
        #expect(leader.transfer().timeoutNows.map(\.isChosen) == [false])
    }

    @Test(
        "A leader with a slow disk transfers leadership only if a quorum without it is much faster (T3)",
        arguments: [(1000, 1000, true), (60_000, 60_000, true), (1000, 200_000, false), (200_000, 200_000, false)]
            as [(UInt32, UInt32, Bool)])
    func disks(second: UInt32, third: UInt32, transfersLeadership: Bool) throws {
        var leader = try leader(priority: 10)
        leader.updateCondition(Self.slowDisk)
        let peers = [Fitness(writeMicroseconds: second, priority: 0), Fitness(writeMicroseconds: third, priority: 1)]
        #expect(leader.lead(seconds: 5, hearing: peers).map(\.target) == (transfersLeadership ? [3] : []))
    }
}

extension TestEngine {
    /// Leads for this time, while nodes 2 and 3 answer with these reports. Returns the transfers that began.
    /// - Parameter change: Changes the replies of node 3.
    @discardableResult
    fileprivate mutating func lead(
        seconds: UInt64, hearing reports: [Fitness], change: (inout HeartbeatReply) -> Void = { _ in }
    ) -> [(target: NodeID, at: Instant)] {
        var leaderTransfers: [(target: NodeID, at: Instant)] = []
        let end = now + seconds * 1_000_000_000
        while engine.role == .leader, engine.nextDeadline < end {
            var effects = deadline()
            if let view = engine.leaderView(at: now), let transfer = succession.decide(view) {
                effects += step(.transferRequested(nil, to: transfer.target, givesUp: false))
            }
            for case .transferStarted(let target, _) in effects.events { leaderTransfers.append((target.id, now)) }
            for (id, fitness) in zip([2, 3] as [UInt64], reports) {
                let peer = progress(of: id)
                var reply = HeartbeatReply(
                    term: engine.term, attempt: peer.attempt, round: engine.reads.round, hasMatch: true,
                    accepted: peer.matchIndex, matched: peer.matchIndex, fitness: fitness)
                if id == 3 { change(&reply) }
                receive(.heartbeatReply(reply), from: id)
            }
        }
        return leaderTransfers
    }
}
