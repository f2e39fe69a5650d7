@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule C11, in the engine.
@Suite("Halted state machines")
struct HaltedMachineTests {
    private static let halt = RaftStatus.Halt(index: 3, reason: "a test")

    /// A leader of term 2 whose followers have everything. Command 3 is committed, and its state machine is at entry 2.
    private func leader() throws -> TestEngine {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        for peer: UInt64 in [2, 3] { leader.receive(leader.matched(2, by: peer), from: peer) }
        leader.propose([[1]])
        leader.persist()
        for peer: UInt64 in [2, 3] { leader.receive(leader.matched(3, by: peer), from: peer) }
        leader.step(.applied(through: 2))
        return leader
    }

    /// Peer `id` answers a heartbeat, and says whether its state machine has halted.
    @discardableResult
    private func beat(_ leader: inout TestEngine, _ id: UInt64, isHalted: Bool) -> Effects {
        let progress = leader.progress(of: id)
        return leader.receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: leader.engine.term, attempt: progress.attempt, round: leader.engine.reads.round,
                    hasMatch: true,
                    accepted: progress.matchIndex, matched: progress.matchIndex, faults: isHalted ? .halted : [])),
            from: id)
    }

    @Test("A follower with a halted state machine stores, acknowledges and votes, and tells its leader (C11)")
    func follower() throws {
        var follower = try TestEngine()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2, 2], commit: 3))
        follower.persist()
        #expect(follower.step(.machineHalted(Self.halt)).events == [.machineHalted(Self.halt)])
        follower.receive(follower.append(2, after: TestEngine.id(3, 2), [2], commit: 4, sequence: 2))
        #expect(follower.persist().matches == [4])
        #expect(follower.receive(follower.heartbeat(2)).heartbeatReplies.map(\.faults) == [.halted])
        follower.pass(milliseconds: 1000)
        follower.receive(follower.voteRequest(3), from: 3)
        #expect(follower.persist().voteReplies.map(\.isGranted) == [true])
    }

    @Test("Candidates with older logs do not keep a halted node from campaigning (C11, V16)")
    func deniedVotes() throws {
        var node = try TestEngine(log: [10])
        node.step(.machineHalted(RaftStatus.Halt(index: 1, reason: "a test")))
        let deadline = node.engine.times.election
        node.pass(milliseconds: 100)
        node.receive(node.voteRequest(11), from: 2)
        #expect(node.engine.term == 11)
        #expect(node.engine.times.election == deadline)
    }

    @Test("A node whose state machine has halted refuses leadership, and campaigns last (C11, V16)")
    func campaigns() throws {
        var follower = try TestEngine()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2, 2]))
        follower.persist()
        follower.step(.machineHalted(Self.halt))
        let request = TimeoutNow(term: 2, last: follower.engine.log.last)
        #expect(follower.receive(.timeoutNow(request)).writes.isEmpty && follower.engine.role == .follower)
        let range = follower.engine.options.electionTimeout
        follower.receive(follower.heartbeat(2))
        #expect(follower.engine.times.election - follower.now >= range.lowerBound + range.upperBound)
    }

    @Test("A leader whose state machine halts transfers leadership to a node that reports a working one (C11, T1)")
    func transfersLeadership() throws {
        var leader = try leader()
        beat(&leader, 2, isHalted: true)
        var uninformed = leader
        #expect(uninformed.step(.machineHalted(Self.halt)).successors.isEmpty)
        #expect(uninformed.deadline().successors.isEmpty && uninformed.engine.role == .leader)
        beat(&leader, 3, isHalted: false)
        #expect(leader.step(.machineHalted(Self.halt)).successors == [3])
    }

    @Test("A halted leader leads until the only working state machine has caught up (C11, S6)")
    func laggingSuccessor() throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(2, by: 2), from: 2)
        beat(&leader, 2, isHalted: true)
        leader.step(.machineHalted(RaftStatus.Halt(index: 2, reason: "a test")))
        for _ in 0..<60 where leader.engine.role == .leader {
            leader.deadline()
            guard leader.engine.role == .leader else { break }
            beat(&leader, 2, isHalted: true)
            beat(&leader, 3, isHalted: false)
        }
        #expect(leader.engine.role == .leader && leader.engine.leaderTransfer == nil)
        guard leader.engine.role == .leader else { return }
        leader.receive(leader.matched(2, by: 3), from: 3)
        var successors: [NodeID] = []
        for _ in 0..<20 where successors.isEmpty { successors = leader.deadline().successors }
        #expect(successors == [3])
    }

    @Test("If no other state machine works, a leader still changes the membership, but refuses proposals (C11)")
    func stays() throws {
        var leader = try leader()
        for peer: UInt64 in [2, 3] { beat(&leader, peer, isHalted: true) }
        #expect(leader.step(.machineHalted(Self.halt)).successors.isEmpty && leader.engine.leaderTransfer == nil)
        let (_, refusal, effects) = leader.propose([[2]])
        #expect(refusal == .halted && effects.writes.isEmpty)
        #expect(!leader.change(.add(4, addresses: ["memory:4"], as: .learner)).writes.isEmpty)
        // Node 2 runs a corrected program now. It gets leadership once it has the whole log.
        leader.persist()
        for peer: UInt64 in [2, 3] { leader.receive(leader.matched(4, by: peer), from: peer) }
        beat(&leader, 2, isHalted: false)
        var successors: [NodeID] = []
        for _ in 0..<20 where successors.isEmpty { successors = leader.deadline().successors }
        #expect(successors == [2])
    }

    @Test("A call cannot hand leadership over to a node whose state machine has halted (C11)")
    func transferRejected() throws {
        var leader = try leader()
        beat(&leader, 2, isHalted: true)
        let effects = leader.transfer(to: 2)
        #expect(effects.timeoutNows.isEmpty)
        #expect(effects.outcomes == [.failed("the state machine of node 2 has halted: it cannot apply commands")])
        #expect(leader.transfer(to: nil, call: 2).successors == [3])
    }

    @Test("A node with a halted state machine takes no snapshots, and calls for one fail (C11, W1)")
    func noSnapshots() throws {
        var leader = try leader()
        let call = Input.snapshotRequested(CallID(rawValue: 1), compacts: false)
        leader.step(call)
        for effects in [leader.step(.machineHalted(Self.halt)), leader.step(call)] {
            guard case .failed(let reason)? = effects.outcomes.first else {
                Issue.record("the call waits")
                continue
            }
            #expect(reason.contains("has halted before entry 3"))
        }
        #expect(leader.engine.halt == Self.halt)
    }

    @Test("If the state machine does not restore a new snapshot, the node still gets the entries after it (C11)")
    func unrestoredSnapshot() throws {
        var follower = try TestEngine()
        let snapshot = Snapshot(
            last: TestEngine.id(9, 2), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three), size: 4)
        follower.receive(
            .installSnapshot(InstallSnapshot(term: 2, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])))
        follower.persist()
        follower.step(.snapshotReceived(snapshot.id, written: 4, isWhole: true))
        follower.persist()
        #expect(follower.engine.snapshots.installing != nil)
        let effects = follower.step(.machineHalted(RaftStatus.Halt(index: 9, reason: "a test")))
        let outcomes = effects.contents.compactMap { message -> InstallSnapshotReply.Outcome? in
            guard case .installSnapshotReply(let reply) = message else { return nil }
            return reply.outcome
        }
        #expect(outcomes == [.installed(9)] && follower.engine.snapshots.installing == nil)
    }

    @Test("A copy for a state machine with another library keeps the acknowledged entries after it (C17)")
    func snapshotWithinLog() throws {
        var follower = try TestEngine()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2, 2, 2, 2, 2], commit: 5))
        follower.persist()
        follower.step(.machineHalted(RaftStatus.Halt(index: 2, reason: "a test", cause: .library)))
        #expect(follower.engine.requestToLeader == nil)
        follower.step(.snapshotNeeded(through: 4))
        #expect(follower.engine.requestToLeader == .snapshot(through: 4))
        for last: LogIndex in [3, 4] {
            let snapshot = Snapshot(
                last: TestEngine.id(last, 2), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three), size: 4)
            follower.receive(
                .installSnapshot(InstallSnapshot(term: 2, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])))
            follower.step(.snapshotReceived(snapshot.id, written: 4, isWhole: true))
            follower.persist()
            #expect((follower.engine.snapshots.installing != nil) == (last == 4))
        }
        #expect(follower.engine.requestToLeader == nil)
        follower.step(.applied(through: 4))
        #expect(follower.engine.halt == nil && follower.engine.commitIndex == 5)
        #expect(follower.engine.log.last.index == 6 && follower.stored(from: 5, through: 6).count == 2)
    }

    @Test("A state machine with another library asks for no snapshot before one that its node has lost (C17, S8)")
    func snapshotAfterLostOne() throws {
        var follower = try TestEngine(log: [1, 1, 1, 1, 1], commit: 6)
        follower.engine.snapshots.lost = 5
        follower.step(.machineHalted(RaftStatus.Halt(index: 2, reason: "a test", cause: .library)))
        follower.step(.snapshotNeeded(through: 4))
        #expect(follower.engine.requestToLeader == .snapshot(through: 5))
    }

    @Test("A leader completes a switch of the library once, and only while a voter with the next one responds (C17)")
    func completesSwitch() throws {
        var leader = try TestEngine.leader(with: [2, 3])
        var policy = LibraryPolicy(own: "Old", use: LibraryUse(used: "Old", next: "New", since: 2))
        leader.engine.peers[2].request = .endSwitch(1)
        #expect(policy.switchToComplete(&leader.engine) == nil, "that was another switch")
        leader.engine.peers[2].request = .endSwitch(2)
        #expect(policy.switchToComplete(&leader.engine) == 2)
        var withSilentVoter = leader
        withSilentVoter.beat([2], times: 10)
        #expect(policy.switchToComplete(&withSilentVoter.engine) == nil)
        policy.recordCompletion(of: 2, in: leader.engine.term)
        #expect(policy.switchToComplete(&leader.engine) == nil)
    }

    @Test("A leader records its fingerprint once, from feature level 2 on, and again after a switch (C17, L13)")
    func recordsFingerprint() throws {
        var policy = LibraryPolicy(own: "New", fingerprint: 7, use: LibraryUse(used: "Old", next: "New", since: 2))
        var early = try TestEngine.leader(with: [2, 3])
        #expect(policy.fingerprintChange(&early.engine) == nil)
        var membership = TestEngine.three
        membership.versions.features = 2
        var leader = try TestEngine.leader(1, membership, with: [2, 3], versions: membership.versions)
        #expect(policy.fingerprintChange(&leader.engine) == .fingerprint(7, of: "New"))
        policy.recordFingerprint(in: leader.engine.term)
        #expect(policy.fingerprintChange(&leader.engine) == nil)
        policy.recordCompletion(of: 2, in: leader.engine.term)
        #expect(policy.fingerprintChange(&leader.engine) == .fingerprint(7, of: "New"))
        policy.use = LibraryUse(used: "New", since: 3, fingerprint: 8)
        #expect(policy.fingerprintChange(&leader.engine) == nil)
    }

    @Test("Only the first fingerprint of the library in use counts, and it lasts until a switch is complete (C17)")
    func fingerprintOfUse() throws {
        let steps: [(change: LibraryChange, fingerprint: UInt64?)] = [
            (.first("L 1"), nil), (.fingerprint(6, of: "L 2"), nil), (.fingerprint(7, of: "L 1"), 7),
            (.fingerprint(8, of: "L 1"), 7), (.begin("L 2"), 7), (.cancel, 7), (.begin("L 2"), 7), (.end(7), nil),
        ]
        var table = SessionTable()
        for (index, step) in zip(UInt64(1)..., steps) {
            let command = ControlCommand.library(step.change)
            #expect(try command.encode().withUnsafeBytes { try ControlCommand($0) } == command)
            table.library = try step.change.applied(to: table.library, at: LogIndex(index))
            #expect(table.library?.fingerprint == step.fingerprint, "entry \(index)")
            #expect(try SessionTable(record: table.encode()).library == table.library)
        }
    }

    @Test(
        "A leader with a library raises the version only if it knows that the cluster uses that library (C10, C17)",
        arguments: [
            (LibraryUse(used: "New", since: 2), true), (LibraryUse(used: "Old", next: "New", since: 2), false),
            (nil, false),
        ])
    func raisesVersion(use: LibraryUse?, mayRaise: Bool) {
        var condition = NodeCondition()
        LibraryPolicy(own: "New", use: use).report(in: &condition)
        #expect((condition.versionObstacle == nil) == mayRaise)
    }

    @Test("A reply to a heartbeat keeps its request on the wire (C17)", arguments: [true, false])
    func requestOnWire(isCopy: Bool) throws {
        var reply = HeartbeatReply(term: 2, attempt: 1, round: 1, hasMatch: true, accepted: 5, matched: 5)
        reply.request = isCopy ? .snapshot(through: 4) : .endSwitch(3)
        let envelope = Envelope(from: TestEngine.member(1), to: TestEngine.member(2), message: .heartbeatReply(reply))
        #expect(try MessageCodec.encode(envelope).head.withUnsafeBytes { try MessageCodec.decode($0) } == envelope)
    }

    @Test("The halt ends when the state machine has a state that contains the entry (C11)")
    func ends() throws {
        var follower = try TestEngine()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2, 2], commit: 3))
        follower.persist()
        follower.step(.machineHalted(Self.halt))
        #expect(follower.step(.applied(through: 2)).events.isEmpty && follower.engine.halt != nil)
        #expect(follower.step(.applied(through: 3)).events == [.machineResumed(3)])
        #expect(follower.engine.halt == nil && follower.engine.appliedIndex == 3)
    }
}
