@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import TestHelpers
import Testing

/// Crosses each reason for a rejection with each route into the log, on three connected drivers.
@Suite("One verdict on all routes")
struct AdmissionTests {
    /// The routes of a command. Node 1 leads, and node 2 forwards.
    enum Route: Int, CaseIterable { case local, forwarded, lockHolder }

    enum Cause: CaseIterable {
        case stopped, removed, notFormed, noLeader, transferring, leaderHalted, callerHalted, needsWriteLock
        case termChanged, versionNotInUse, leaderFull, announcedLeaderFull, quorumLowOnSpace, spaceReserved
        case exceedsSpace, tooManyBytes, tooManyCalls

        /// The error on each route; nil where the cause is no obstacle, so that the command is applied.
        var codes: [RaftError.Code?] {
            switch self {
            case .stopped: [.stopped, .stopped, .stopped]
            case .removed: [.removed, .removed, .removed]
            case .notFormed: [.notFormed, .notFormed, .notFormed]
            case .noLeader: [.notLeader, .notLeader, .notLeader]
            case .transferring: [nil, nil, .notLeader]
            case .leaderHalted, .callerHalted: [.halted, .halted, .halted]
            case .needsWriteLock: [.refused, .refused, nil]
            case .termChanged: [.termChanged, .termChanged, .notLeader]
            case .versionNotInUse: [.notSupported, .notSupported, .notSupported]
            case .leaderFull, .announcedLeaderFull, .quorumLowOnSpace: [.diskFull, .diskFull, .diskFull]
            case .exceedsSpace: [nil, nil, .diskFull]
            // The lock is granted only when earlier commands are applied, so they take no capacity from its holder.
            case .spaceReserved, .tooManyBytes, .tooManyCalls: [.overloaded, .overloaded, nil]
            }
        }
    }

    @Test(
        "A caller learns the reason while the clock stands still, and a rejected command is never applied (W1, W8)",
        .slow,
        arguments: Cause.allCases, Route.allCases)
    func verdict(cause: Cause, route: Route) throws {
        var options = RaftOptions()
        if cause == .tooManyBytes { options.maximumUncommittedBytes = 1 }
        if cause == .tooManyCalls { options.inboxCalls = 1 }
        var membership = TestEngine.three
        if cause == .notFormed { membership.awaitedVoters = 5 }
        let cluster = try Cluster(membership, options)
        let caller = cluster.nodes[route == .forwarded ? 1 : 0]
        if cause == .exceedsSpace || cause == .spaceReserved {
            caller.driver.engine.snapshots.isStored = true
            caller.driver.applyQueue.gauge.show(DiskSpace(total: 8000, available: 1000), reserve: 1000, after: 2)
        }
        let lock = route == .lockHolder ? LockRequest(at: caller) : nil
        cluster.deliver()
        try #require(lock?.isHolder != false)
        let term = caller.engine.term
        cluster.arrange(cause, for: caller)

        let outcomes = DriverBench.Outcomes<Int>()
        let traits = CommandTraits(
            version: cause == .versionNotInUse ? 2 : 1, maximumGrowth: 1 << 20, needsWriteLock: cause == .needsWriteLock
        )
        let proposal = CallbackProposal<Int>(
            payload: [9], traits: traits, requiredTerm: cause == .termChanged ? term : nil
        ) {
            outcomes.append($0.map(\.output))
        }
        if let lock {
            let command = HolderCommand(
                payload: [9], traits: traits, writtenBytes: cause == .exceedsSpace ? 1 << 20 : 0)
            caller.driver.mailbox.post(.writeLock(.proposed(lock.ticket, command, proposal)))
        } else {
            caller.driver.submit(proposal: proposal)
        }
        cluster.deliver()
        let expected = cause.codes[route.rawValue]
        #expect(outcomes.errors.first?.code == expected)
        #expect(outcomes.errors.allSatisfy { $0.outcome == .rejected })

        cluster.heal()
        #expect(outcomes.results.count == 1)
        #expect(cluster.applied.count { $0 == 9 } == (expected == nil ? 1 : 0))
    }

    @Test("A forwarded command waits for the successor of a halted leader, also before the transfer begins (W9, C11)")
    func successor() throws {
        let cluster = try Cluster(TestEngine.three, RaftOptions())
        let leader = cluster.nodes[0]
        // A new leader transfers only when a peer has reported that its state machine works.
        for slot in 1...2 { leader.driver.engine.peers[slot].reportedFaults = nil }
        leader.driver.mailbox.post(.input(.machineHalted(RaftStatus.Halt(index: 3, reason: "a test"))))
        cluster.nodes[2].propose(9)
        cluster.deliver()
        try #require(leader.engine.role == .leader && leader.engine.leaderTransfer == nil)
        cluster.run(milliseconds: 200)
        #expect(cluster.nodes[2].proposals.values == [1])
    }

    @Test("Only the command that the established release cannot decode is rejected (T4, W8)", arguments: [false, true])
    func undecodable(isUpgradedNodeElected: Bool) throws {
        var membership = TestEngine.three
        membership.audit.establishedRelease = 1
        let cluster = try Cluster(membership, RaftOptions())
        for (node, executable) in zip(cluster.nodes, [1, 2, 1] as [UInt32]) {
            node.driver.mailbox.post(.probation { $0.identify(executable, hasChanged: false) })
        }
        cluster.run(milliseconds: 100)
        let upgraded = cluster.nodes[1]
        if isUpgradedNodeElected {
            cluster.nodes[0].driver.submit(.transfer(to: 2, givesUp: false) { _ in })
            cluster.deliver()
            try #require(upgraded.engine.role == .leader)
        }
        for payload in [[7], [], [8]] as [[UInt8]] {
            let proposal = CallbackProposal<Int>(payload: payload) { [outcomes = upgraded.proposals] in
                outcomes.append($0.map(\.output))
            }
            upgraded.driver.submit(proposal: proposal)
        }
        cluster.run(milliseconds: 500)
        cluster.heal()
        #expect(upgraded.proposals.errors.map(\.outcome) == [.rejected])
        #expect(upgraded.proposals.errors.first?.message.contains("needs a new `version`") == true)
        #expect(cluster.applied == [7, 8])
    }

    @Test("While nothing commits, forwarded commands take no more disk space than members may reserve (P8, D15)")
    func backlog() throws {
        let cluster = try Cluster(TestEngine.three, RaftOptions())
        let (leader, member) = (cluster.nodes[0], cluster.nodes[1])
        leader.driver.engine.snapshots.isStored = true
        // The member's own quota is unlimited, as if its earlier calls had timed out.
        member.driver.engine.snapshots.isStored = true
        // 6,000 bytes are spare, so each of the three members may reserve 1,000.
        leader.driver.applyQueue.gauge.show(DiskSpace(total: 80_000, available: 6500), reserve: 1000, after: 2)
        func propose(_ traits: CommandTraits) {
            let proposal = CallbackProposal<Int>(payload: [9], traits: traits) { [outcomes = member.proposals] in
                outcomes.append($0.map(\.output))
            }
            member.driver.submit(proposal: proposal)
        }
        cluster.isLost = { if case .appendEntries = $0.message { true } else { false } }
        for _ in 0..<10 {
            propose(CommandTraits(maximumGrowth: 499))
        }
        propose(CommandTraits(freesSpace: true))
        cluster.deliver()
        #expect(member.proposals.errors.map(\.code) == Array(repeating: .overloaded, count: 8))
        #expect(leader.engine.log.last.index - leader.engine.commitIndex == 3)

        cluster.isLost = { _ in false }
        cluster.run(milliseconds: 1000)
        propose(CommandTraits(maximumGrowth: 499))
        cluster.deliver()
        #expect(member.proposals.values.count == 4)
    }

    @Test("A command that waits too long for the write lock is rejected (P11, W8)", arguments: [0, 1])
    func heldTooLong(node: Int) throws {
        let cluster = try Cluster(TestEngine.three, RaftOptions())
        var options = WriteLockOptions()
        options.idleTimeout = .seconds(60)
        options.holdTimeout = .seconds(60)
        let lock = LockRequest(at: cluster.nodes[0], options)
        cluster.nodes[node].propose(9)
        cluster.run(milliseconds: 14_000)
        #expect(cluster.nodes[0].driver.load.writeLock?.waitingCommands == 1, "retransmissions take no capacity")
        cluster.run(milliseconds: 1100)
        #expect(cluster.nodes[node].proposals.errors.map(\.message) == [RaftError.heldTooLong.message])
        #expect(cluster.nodes[node].proposals.errors.map(\.outcome) == [.rejected])
        cluster.nodes[node].propose(8)
        lock.ticket.release()
        cluster.heal()
        #expect(cluster.applied == [8])
    }
}

/// Three drivers whose messages take no time. Node 1 leads at first.
private final class Cluster {
    let nodes: [DriverBench]
    var isLost: (Envelope) -> Bool = { _ in false }
    /// All messages with forwarded commands so far.
    private var forwarded: [Envelope] = []

    init(_ membership: Membership, _ options: RaftOptions) throws {
        nodes = try (1...3).map { try DriverBench(membership, options: options, id: $0) }
        for node in nodes {
            for peer in node.engine.others { node.driver.host.reached(peer, processRun: .unknown) }
        }
        for _ in 0..<20 where nodes[0].engine.role == .follower { nodes[0].ring() }
        run(milliseconds: 200)
        try #require(nodes[0].engine.role == .leader)
    }

    /// The commands that node 3 has applied.
    var applied: [UInt8] {
        nodes[2].read(.anyAge)
        deliver()
        #expect(nodes[2].reads.errors.isEmpty)
        return nodes[2].reads.values.last?.commands ?? []
    }

    /// Runs the nodes until they are idle, while no time passes.
    func deliver(_ envelopes: [Envelope] = []) {
        for envelope in envelopes where !isLost(envelope) {
            if case .forwardedCommands = envelope.message { forwarded.append(envelope) }
            nodes[Int(envelope.to.id.rawValue) - 1].driver.host.received([envelope])
        }
        for node in nodes { node.settle() }
        let sent = nodes.flatMap { $0.transport.drainEnvelopes() }
        if !sent.isEmpty { deliver(sent) }
    }

    func run(milliseconds: Int) {
        deliver()
        for _ in 0..<milliseconds / 25 {
            for node in nodes {
                node.environment.set(node.environment.now() + 25_000_000)
                if node.environment.driver.alarm ?? .distantFuture <= node.environment.now() { node.ring() }
            }
            deliver()
        }
    }

    func arrange(_ cause: AdmissionTests.Cause, for caller: DriverBench) {
        let leader = nodes[0]
        switch cause {
        case .notFormed, .needsWriteLock, .versionNotInUse, .exceedsSpace: break
        case .stopped: caller.driver.mailbox.post(.failure(.storage(ListMachine.Broken())))
        case .removed:
            leader.driver.submit(.change(ChangeRequest([.remove(caller.engine.member.id)])) { _ in })
            run(milliseconds: 500)
        case .noLeader:
            isLost = { _ in true }
            run(milliseconds: 3000)
        case .transferring, .termChanged:
            if cause == .transferring { isLost = { $0.to.id == 3 } }
            leader.driver.submit(.transfer(to: 3, givesUp: false) { _ in })
        case .leaderHalted, .callerHalted:
            preventTransfers()
            let halt = RaftStatus.Halt(index: 3, reason: "a test")
            (cause == .leaderHalted ? leader : caller).driver.mailbox.post(.input(.machineHalted(halt)))
        case .leaderFull, .announcedLeaderFull:
            preventTransfers()
            leader.storage.isFull = true
            leader.driver.mailbox.post(.input(.writesRejected([], "no space")))
            if cause == .announcedLeaderFull { run(milliseconds: 100) }
        case .quorumLowOnSpace:
            leader.driver.engine.snapshots.isStored = true
            for node in nodes.dropFirst() { node.driver.mailbox.post(.condition { $0.fitness.isLowOnSpace = true }) }
            run(milliseconds: 200)
        case .spaceReserved, .tooManyBytes, .tooManyCalls:
            isLost = { if case .appendEntries = $0.message { true } else { false } }
            (cause == .tooManyBytes ? leader : caller).propose(1)
        }
        deliver()
    }

    /// Keeps node 1 the leader although it cannot serve.
    private func preventTransfers() {
        for node in nodes.dropFirst() { node.driver.mailbox.post(.condition { $0.fitness.isStopping = true }) }
        run(milliseconds: 100)
    }

    /// Removes the obstacles, and then delivers a late duplicate of each forwarded command.
    func heal() {
        isLost = { _ in false }
        for node in nodes {
            node.storage.isFull = false
            // A leader whose disk has space again keeps its term, in which the duplicates are valid.
            let keepsLeader = nodes[0].engine.logSpace.isFull
            node.driver.mailbox.post(.condition { $0.fitness = Fitness(isStopping: keepsLeader) })
        }
        run(milliseconds: 2000)
        deliver(forwarded)
        run(milliseconds: 200)
    }
}
