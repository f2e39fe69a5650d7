import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftSimulation

@Suite("Lasting faults, and the claims about health")
struct PhaseTests {
    private let second: UInt64 = 1_000_000_000
    private let command = RegisterMachine.Command.write(key: 0, value: 1)

    /// Returns voters that have elected a leader.
    private func start(
        voters: Int = 3, seed: UInt64 = 1, features: Set<Feature> = [.claims]
    ) throws -> SimulatedCluster<RegisterMachine> {
        var options = ClusterOptions()
        options.nodes = voters
        options.features = features
        options.raft.healthLimit = .seconds(3)
        let cluster = try SimulatedCluster(options, seed: seed) { RegisterMachine() }
        try cluster.run(for: 2 * second)
        return cluster
    }

    private func assessments(of cluster: SimulatedCluster<RegisterMachine>) -> [Assessment] {
        cluster.core.nodes.compactMap { HealthClaim(of: $0, at: cluster.core.world.now)?.assessment }
    }

    @Test("Without faults all members always claim health, idle or under load (H3)", .slow, arguments: [false, true])
    func noFalseAlarm(isLoaded: Bool) throws {
        let cluster = try start()
        let process = try #require(cluster.leader?.process)
        for _ in 0..<300 {
            try #require(assessments(of: cluster).map(\.isHealthy) == [true, true, true])
            if isLoaded {
                cluster.write(command, at: process) { _ in }
            }
            try cluster.run(for: second / 50)
        }
    }

    @Test(
        "An idle cluster can lose no member if one follower could not continue with the other (H1, H2)", .slow,
        arguments: [.hangingDisk, .crash, .partialPartition, .cutOneWay, .slowLink] as [FaultKind])
    func sickFollower(fault: FaultKind) throws {
        let cluster = try start()
        let followers = cluster.core.nodes.filter { !$0.isLeader }
        cluster.core.hold(fault, at: followers[1], and: followers[0])
        try cluster.run(for: 3 * second)
        for assessment in assessments(of: cluster) {
            #expect(assessment.isWritable)
            #expect(assessment.canLose == 0)
        }
    }

    @Test("The operator upgrades a spare that an upgrade has missed, and the autopilot then adds it (C10, M13)", .slow)
    func outdatedSpare() throws {
        var options = ClusterOptions()
        options.spares = 1
        options.upgradeTime = second / 2
        options.raft.healthLimit = .seconds(3)
        options.enableAutopilot(voters: 3...3, deadAfter: .seconds(300))
        let cluster = try SimulatedCluster(options, seed: 1) { RegisterMachine() }
        let core = cluster.core
        var membership: Membership { core.properties.committedConfiguration.membership }
        let spare = core.nodes[3]
        for node in core.nodes[..<3] { core.cutBothWays(node.index, spare.index) }
        try cluster.run(for: second)
        for node in core.nodes[..<3] { core.crash(node, restartAfter: second / 10) }
        try cluster.run(for: 10 * second)
        try #require(membership.machineVersion == 2)
        try #require(spare.process?.knownVersion == 1)
        core.write = { [unowned cluster, command] in cluster.write(command, at: $0, completion: $1) }
        #expect(try Phases(of: cluster).runRecovery())
        #expect(membership.slot(of: spare.id) != nil)
    }

    @Test("A follower with a hung disk stops serving when commits resume, before the deadline (H1)")
    func hungFollower() throws {
        let cluster = try start()
        let core = cluster.core
        let followers = core.nodes.filter { !$0.isLeader }
        func serves() -> Bool? { HealthClaim(of: followers[0], at: core.world.now)?.standing.serves }
        core.hold(.hangingDisk, at: followers[0], and: followers[0])
        core.crash(followers[1])
        try cluster.run(for: 3 * second)
        try #require(serves() == true)
        let committed = core.properties.lastCommitted
        core.start(followers[1])
        try core.world.run(for: 3 * second) { core.properties.lastCommitted > committed }
        try cluster.run(for: second / 2)
        #expect(serves() == false)
    }

    @Test("A follower with a full disk stops serving when it lacks a committed entry, before the deadline (H1)")
    func fullFollower() throws {
        let cluster = try start()
        let follower = try #require(cluster.core.nodes.first { !$0.isLeader })
        let leader = try #require(cluster.leader?.process)
        cluster.core.hold(.fullDisk, at: follower, and: follower)
        for _ in 0..<10 {
            cluster.write(command, at: leader) { _ in }
            try cluster.run(for: second / 20)
        }
        #expect(HealthClaim(of: follower, at: cluster.core.world.now)?.standing.serves == false)
    }

    @Test(
        "A leader gives way if its quorum cannot store, and a follower reaches one that can (T3, V9)",
        arguments: [.fullDisk, .hangingDisk] as [FaultKind])
    func quorumCannotStore(fault: FaultKind) throws {
        let cluster = try start(voters: 5)
        let core = cluster.core
        let leader = try #require(cluster.leader)
        let followers = core.nodes.filter { !$0.isLeader }
        core.hold(fault, at: followers[0], and: followers[0])
        for follower in followers[2...] { core.hold(.partialPartition, at: leader, and: follower) }
        try cluster.run(for: 15 * second)
        #expect(cluster.leader === followers[1])
        #expect(HealthClaim(of: followers[1], at: core.world.now)?.assessment.isWritable == true)
    }

    /// Halts a follower, and then the leader, which `isolate` has separated from the third voter.
    /// - Returns: The third voter, and the term that the halted node still leads.
    private func haltTwo(
        in cluster: SimulatedCluster<RegisterMachine>,
        isolate: (_ third: SimulatedNode, _ leader: SimulatedNode) -> Void
    ) throws -> (third: SimulatedNode, term: Term) {
        let leader = try #require(cluster.leader)
        let followers = cluster.core.nodes.filter { !$0.isLeader }
        isolate(followers[1], leader)
        for node in [followers[0], leader] {
            cluster.core.hold(.machineFailure, at: node, and: node)
            cluster.write(command, at: try #require(leader.process)) { _ in }
            try cluster.run(for: second)
            try #require(node.process?.driver?.engine.halt != nil)
        }
        try #require(cluster.leader === leader)
        return (followers[1], try #require(leader.process?.driver?.engine.term))
    }

    @Test(
        "A halted leader gives way if only a halted follower reaches the working voter (T3, C11)", .slow,
        arguments: 1...4 as ClosedRange<UInt64>)
    func haltedLeaderCutOff(seed: UInt64) throws {
        let cluster = try start(seed: seed)
        let (third, term) = try haltTwo(in: cluster) { cluster.core.hold(.partialPartition, at: $0, and: $1) }
        try cluster.run(for: 15 * second)
        #expect(cluster.leader === third)
        #expect(third.process?.driver?.engine.term == term.next.next, "the former leader is not elected again")
    }

    @Test(
        "A leader that cannot serve gives way to a voter whose quorum it does not reach (T3)", .slow,
        arguments: [.hungMachine, .machineFailure] as [FaultKind], 1...2 as ClosedRange<UInt64>)
    func successorNeedsOtherVoters(fault: FaultKind, seed: UInt64) throws {
        let cluster = try start(voters: 5, seed: seed)
        let leader = try #require(cluster.leader)
        let followers = cluster.core.nodes.filter { !$0.isLeader }
        let (bridge, leaf, remote) = (followers[0], followers[1], followers[2...])
        for node in remote {
            cluster.core.hold(.partialPartition, at: node, and: leader)
        }
        for node in remote + [bridge] {
            cluster.core.hold(.partialPartition, at: node, and: leaf)
        }
        try cluster.run(for: 3 * second)
        try #require(cluster.leader === leader)
        cluster.core.hold(fault, at: leader, and: leader)
        cluster.write(command, at: try #require(leader.process)) { _ in }
        try cluster.run(for: 15 * second)
        #expect(cluster.leader === bridge)
        #expect(HealthClaim(of: bridge, at: cluster.core.world.now)?.assessment.isWritable == true)
    }

    @Test("A halted leader stays if no peer reaches the remaining voter (T3, C11)", .slow)
    func haltedLeaderStays() throws {
        let cluster = try start()
        let (_, term) = try haltTwo(in: cluster) { third, _ in cluster.core.crash(third) }
        try cluster.run(for: 15 * second)
        #expect(cluster.leader?.process?.driver?.engine.term == term)
    }

    @Test("A cluster that cannot work fails phase 2, and one that cannot recover fails phase 3", .slow)
    func missedDeadlines() throws {
        for phase in [Phase.liveness, .recovery] {
            // The test of the claims would fail before the deadline.
            let cluster = try start(features: [])
            let phases = Phases(of: cluster)
            cluster.core.write = { [unowned cluster] process, completion in
                guard process.cluster.phase != phase else { return }
                cluster.write(command, at: process, completion: completion)
            }
            let violation = #expect(throws: Violation.self) {
                try phases.runLiveness()
                try phases.runRecovery()
            }
            #expect(violation?.property == "liveness")
            #expect(cluster.core.phase == phase)
        }
    }

    @Test(
        "The loss of a promoted learner is excused only if its defect was hidden at the promotion (H8)", .slow,
        arguments: [false, true])
    func hiddenDefect(hasDefect: Bool) throws {
        var options = ClusterOptions()
        options.nodes = 2
        options.learners = 1
        options.lastingFaults = [.machineFailure]
        options.raft.healthLimit = .seconds(3)
        let cluster = try SimulatedCluster(options, seed: 1) { RegisterMachine() }
        try cluster.run(for: 2 * second)
        let core = cluster.core
        let learner = core.nodes[1]
        let leader = try #require(cluster.leader?.process)
        let driver = try #require(leader.driver)
        if hasDefect {
            learner.defect = MachineDefect(isFatal: true)
        }
        core.world.after(4 * second) { [unowned core] in
            core.change(ChangeRequest([.promote(learner.id)], expected: nil), on: leader, driver: driver)
        }
        core.world.after(8 * second) { [unowned cluster, command] in
            if hasDefect {
                cluster.write(command, at: leader) { _ in }
            } else {
                cluster.core.crash(learner)
            }
        }
        // The phase's own writes would reveal the defect before the promotion.
        core.write = { [unowned cluster, command] process, completion in
            guard !learner.isUp else { return }
            cluster.write(command, at: process, completion: completion)
        }
        let phases = Phases(of: cluster)
        if hasDefect {
            try phases.runLiveness()
        } else {
            let violation = #expect(throws: Violation.self) { try phases.runLiveness() }
            #expect(violation?.property == "liveness")
        }
        #expect(core.counts[PhaseException.lateChange.rawValue] == (hasDefect ? 1 : nil))
    }

    @Test("Each voter leads in phase 3, and one member that cannot write fails the run", .slow)
    func everyMember() throws {
        let working = try start(features: [])
        try Phases.run(on: working, writing: command)
        #expect(working.core.nodes.allSatisfy { $0.leadingSince > .origin })

        let cluster = try start(features: [])
        let phases = Phases(of: cluster)
        cluster.core.write = { [unowned cluster] process, completion in
            guard process.node.index > 0 else { return }
            cluster.write(command, at: process, completion: completion)
        }
        try phases.runLiveness()
        let violation = #expect(throws: Violation.self) { try phases.runRecovery() }
        #expect(violation?.property == "liveness")
    }

    @Test("Claims under lasting faults survive reads, writes and crashes (H1, H2, H3)")
    func claims() throws {
        var coverage = Coverage()
        for seed: UInt64 in 1...20 where coverage[.lossSurvived] == 0 {
            let cluster = try start(seed: seed)
            try Phases.run(on: cluster, writing: command)
            coverage.merge(cluster.core.world.coverage)
        }
        #expect(coverage[.lossSurvived] > 0)
    }
}
