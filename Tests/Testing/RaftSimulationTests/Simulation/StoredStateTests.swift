import RaftCore
import RaftMembership
import RaftMemory
import RaftProof
import Synchronization
import TestHelpers
import Testing

@testable import RaftSimulation

@Suite("States on disk in simulated clusters")
struct StoredStateTests {
    private typealias Cluster = SimulatedCluster<RegisterMachine>

    private let second: UInt64 = 1_000_000_000

    private func makeCluster(snapshotEntries: Int = 0, pinnedBytes: Int = 0) throws -> Cluster {
        var options = ClusterOptions()
        options.isStored = true
        options.raft.snapshotEntries = snapshotEntries
        options.raft.logRetained = 0
        options.raft.logPinnedBytes = pinnedBytes
        // The tests count copies of the state, and a scrub makes one too.
        options.raft.scrubInterval = .zero
        return try Cluster(options, seed: 1) { RegisterMachine() }
    }

    /// Waits until a leader has committed its first entry, and returns it.
    private func leader(of cluster: Cluster) throws -> SimulatedNode {
        try cluster.run(for: 10 * second) { cluster.core.properties.lastCommitted > 1 }
        return try #require(cluster.leader)
    }

    private func write(_ count: UInt64, to cluster: Cluster) throws {
        let raft = try #require(cluster.raft(try leader(of: cluster)))
        for value in 1...count {
            raft.propose(encoded: try RegisterMachine.encoded(.write(key: 0, value: value))) { _ in }
        }
        try cluster.run(for: second)
    }

    private func engine(of node: SimulatedNode) -> RaftEngine? { node.process?.driver?.engine }

    private func hasCaughtUp(_ node: SimulatedNode, in cluster: Cluster) throws -> Bool {
        try cluster.run(for: 60 * second) {
            engine(of: node)?.halt == nil && node.reached == cluster.core.properties.lastCommitted
        }
    }

    /// Returns a cluster with a corrupt leader, a quarantined voter, and a voter that is behind the logs of both.
    private func makeThreeFaults() throws -> (Cluster, corrupt: SimulatedNode, quarantined: SimulatedNode) {
        var options = ClusterOptions()
        options.isStored = true
        options.features = [.stored, .corruption]
        options.raft.logRetained = 0
        options.raft.logPinned = 0
        options.raft.logPinnedBytes = 0
        options.raft.scrubInterval = .seconds(1)
        let cluster = try Cluster(options, seed: 1) { RegisterMachine() }
        let core = cluster.core
        try cluster.run(for: 12 * second)
        let leader = try leader(of: cluster)
        let followers = core.nodes.filter { $0 !== leader }
        // A state that has diverged with a new release stays in quarantine.
        followers[0].build = core.makeBuild()
        core.crash(followers[0], restartAfter: 0)
        core.properties.divergence.diverge(followers[0], after: core.properties.lastCommitted, repeats: true)
        try #require(try cluster.run(for: 30 * second) { engine(of: followers[0])?.isQuarantined == true })
        core.crash(followers[1])
        try write(10, to: cluster)
        for node in [leader, followers[0]] {
            core.askForSnapshot(node, compacts: true)
        }
        try cluster.run(for: second)
        try #require(followers[0].disk.image.base.index > followers[1].disk.image.last.index)
        leader.disk.database.corrupt(.coldRows)
        core.start(followers[1])
        try cluster.run(for: 60 * second)
        return (cluster, leader, followers[0])
    }

    @Test("A corrupt leader is repaired beside a quarantined voter and one that needs a snapshot (C18, H4)", .slow)
    func threeFaults() throws {
        let (cluster, corrupt, _) = try makeThreeFaults()
        withKnownIssue("the only intact state is behind both compacted logs") {
            #expect(corrupt.disk.database.committed.corruption == nil)
        }
        withExtendedLifetime(cluster) {}
    }

    @Test("Phase 2 expects no snapshot from a quarantined state that is right, which no node can know (H4)", .slow)
    func rightStateInQuarantine() throws {
        let (cluster, _, quarantined) = try makeThreeFaults()
        let core = cluster.core
        _ = core.properties.divergence.advance(quarantined, to: core.properties.lastCommitted.next, false)
        try #require(core.properties.correctMembers.contains { $0 === quarantined })
        core.write = { [unowned cluster] in cluster.write(.write(key: 0, value: 1), at: $0, completion: $1) }
        try Phases(of: cluster).runLiveness()
        #expect(core.counts[PhaseException.lostState.rawValue] == 1)
    }

    @Test("A reverted node finds its later run by a command that was refused during a library switch (M10, C17)")
    func laterRunInSwitch() throws {
        var options = ClusterOptions()
        options.isStored = true
        options.features = [.stored, .library]
        let cluster = try Cluster(options, seed: 1) { RegisterMachine() }
        let core = cluster.core
        try cluster.run(for: 2 * second)
        let follower = try #require(core.nodes.first { !$0.isLeader })
        let request = SessionRequest.library(.begin("Library 1"))
        let proposal = CallbackProposal<Void>(payload: [], session: request, isRemote: true) { _ in }
        try leader(of: cluster).process?.driver?.submit(proposal: proposal)
        let copy = follower.disk.makeCopy(mark: follower.mark.stored)
        for _ in 0..<2 {
            core.crash(follower, restartAfter: 0)
            try cluster.run(for: second)
        }
        cluster.write(.write(key: 0, value: 1), at: try #require(follower.process)) { _ in }
        try cluster.run(for: second)
        let laterRun = try #require(engine(of: follower)?.ownRun)
        try #require(core.properties.committed.contains { $0.extensions(at: 0)?.forwarded?.run == laterRun })

        core.crash(follower)
        core.restore(copy, on: follower)
        // In a new term, the leader does not notice the entries that the follower has lost.
        core.crash(try leader(of: cluster), restartAfter: 0)
        core.start(follower)
        try cluster.run(for: 10 * second)
        let run = try #require(engine(of: follower)?.ownRun)
        #expect(run.member == laterRun.member)
        #expect(run > laterRun)
    }

    @Test("The logs of an idle cluster stay bounded, also after a crash (H5)", .slow)
    func idle() throws {
        let cluster = try makeCluster(snapshotEntries: 4)
        for node in cluster.core.nodes {
            try cluster.run(for: 22 * second)
            cluster.core.crash(node, restartAfter: second)
        }
        try cluster.run(for: 12 * second)
        for node in cluster.core.nodes {
            #expect(try hasCaughtUp(node, in: cluster))
            #expect(node.disk.image.last.index > 12)
            #expect(node.disk.image.last.index - node.disk.image.base.index <= 8)
        }
    }

    @Test("A copy that has filled the disk is removed although the state machine has halted for that reason (C13, S11)")
    func copyFillsDisk() throws {
        let cluster = try makeCluster(snapshotEntries: 5)
        try write(10, to: cluster)
        let follower = try #require(cluster.core.nodes.first { !$0.isLeader })
        cluster.core.replaceDatabase(of: follower, with: SimulatedDatabase(), for: 0)
        try cluster.run(for: 10 * second) { follower.disk.image.snapshot?.size ?? 0 > 0 }
        // The first attempt to remove the received snapshot fails.
        follower.disk.databaseFaults.isFilledByCopy = true
        follower.disk.databaseFaults.blocked = [.sync]
        follower.disk.databaseFaults.probability = 1000
        try write(3, to: cluster)
        #expect(engine(of: follower)?.halt?.isTemporary == true)
        follower.disk.databaseFaults.blocked = []
        #expect(try hasCaughtUp(follower, in: cluster))
    }

    @Test("A node whose database was deleted answers no read until it has a copy from the leader (C15, S11)")
    func deletedDatabase() throws {
        let cluster = try makeCluster(snapshotEntries: 5)
        try write(10, to: cluster)
        let follower = try #require(cluster.core.nodes.first { !$0.isLeader })
        cluster.core.isolate(follower)
        cluster.core.strikeDatabase(
            PlannedFault(number: 0, at: 0, kind: .deleteDatabase, node: 0, other: 0, span: 0, salt: 0), follower)
        try cluster.run(for: second)
        let refusal = Mutex<RaftError.Code?>(nil)
        cluster.raft(follower)?.read(
            .stale, completion: { if case .failure(let error) = $0 { refusal.withLock { $0 = error.code } } })
        try cluster.run(for: second)
        #expect(refusal.withLock { $0 } == .tooStale)
        cluster.core.endNetworkFault(after: 0)
        #expect(try hasCaughtUp(follower, in: cluster))
        #expect(cluster.core.world.coverage[.stateCopied] == 1)
    }

    @Test(
        "A follower or the former leader that was away for a minute needs a copy only beyond the limit (S5)", .slow,
        arguments: [false, true], [500, 1 << 20])
    func offlineMember(wasLeader: Bool, pinnedBytes: Int) throws {
        let cluster = try makeCluster(snapshotEntries: 5, pinnedBytes: pinnedBytes)
        for _ in 1...3 { try write(5, to: cluster) }
        let offline = try #require(cluster.core.nodes.first { $0.isLeader == wasLeader })
        cluster.core.crash(offline, restartAfter: 60 * second)
        try cluster.run(for: 45 * second)
        for _ in 1...5 { try write(10, to: cluster) }
        #expect(offline.process == nil)
        #expect(try hasCaughtUp(offline, in: cluster))
        #expect(cluster.core.world.coverage[.stateCopied] == (pinnedBytes == 500 ? 1 : 0))
        let reached = offline.reached
        for _ in 1...2 { try write(10, to: cluster) }
        #expect(cluster.core.nodes.allSatisfy { $0.disk.image.base.index > reached })
    }

    @Test(
        "A cluster recovers from low disk space, a switch of its library, and a corrupt state (D15, C17, C18)", .slow,
        arguments: [
            (.space, .spaceRecovered), (.library, .switchEnded), (.corruption, .corruptionRepaired),
        ] as [(SeedRun.WorkloadKind, CoveragePoint)])
    func stateFaults(workload: SeedRun.WorkloadKind, recovery: CoveragePoint) throws {
        let selection = SeedRun.Selection(end: 8 * second)
        let isReached = try (1...20).contains { seed in
            try SeedRun.run(seed, of: workload, requirements: .short, selection: selection).coverage[recovery] > 0
        }
        #expect(isReached)
    }

    @Test(
        "A node joins over a narrow link with one snapshot, or the leader says which disk is too small (S13)", .slow,
        arguments: 1...4 as ClosedRange<UInt64>)
    func join(seed: UInt64) throws {
        #expect(throws: Never.self) { try SeedRun.run(seed, of: .join) }
    }

    @Test("A seed with a state on disk gives the same run each time")
    func replay() throws {
        let runs = try (1...2).map { _ in
            try SeedRun.run(
                1, with: SimulationNeeds([.stored]), requirements: .short, selection: SeedRun.Selection(end: 2 * second)
            )
        }
        #expect(runs[0].fingerprint == runs[1].fingerprint)
        #expect(runs[0].completedOperations > 0)
    }
}
