@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Tests a whole driver with simulated time, disk and peers.
@Suite("Driver")
struct DriverTests {
    @Test("All writes that arrive during a commit are in the next one (D1)")
    func groupCommit() throws {
        let bench = try DriverBench()
        bench.lead()
        let before = bench.storage.commits.count
        for command in 1...5 as ClosedRange<UInt8> {
            bench.propose(command)
            bench.environment.driver.run()
        }
        #expect(bench.storage.commits.count == before && bench.proposals.results.isEmpty)
        bench.settle()
        #expect(bench.storage.commits.dropFirst(before) == [5])
        #expect(bench.proposals.values == [1, 2, 3, 4, 5])
    }

    @Test("All proposals of a turn become one write (D1)")
    func oneDrainOneWrite() throws {
        let bench = try DriverBench()
        bench.lead()
        let before = bench.storage.commits.count
        bench.propose(1, 2, 3)
        bench.settle()
        #expect(bench.storage.commits.dropFirst(before) == [1] && bench.proposals.values == [1, 2, 3])
    }

    @Test(
        "A proposal returns the state machine's output after its write is durable (W1, D1)", arguments: [true, false])
    func committed(_ isInline: Bool) throws {
        let bench = try DriverBench(isInline: isInline)
        bench.lead()
        bench.propose(9)
        bench.environment.driver.run()
        #expect(bench.proposals.results.isEmpty)
        bench.settle()
        #expect(bench.proposals.values == [1])
    }

    @Test("With storage in memory, a single voter becomes leader and commits its no-op in one turn (V8, C8)")
    func oneIteration() throws {
        let bench = try DriverBench(commitsInstantly: true)
        bench.ring()
        #expect(bench.engine.role == .leader && bench.engine.log.flushed == bench.engine.log.last.index)
        #expect(bench.engine.commitIndex == bench.engine.log.last.index && bench.engine.log.last.index > 1)
    }

    @Test("A follower refuses a proposal that it must not forward, and names the leader (W1)")
    func rejected() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.propose(1, mayForward: false)
        bench.settle()
        bench.receive(.heartbeat(Heartbeat(term: 2, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)), from: 3)
        bench.settle()
        bench.propose(1, mayForward: false)
        bench.settle()
        #expect(bench.proposals.errors.map(\.code) == [.notLeader, .notLeader])
        #expect(bench.proposals.errors.map(\.outcome) == [.rejected, .rejected])
        #expect(bench.proposals.errors.map(\.leader?.id) == [nil, 3])
    }

    @Test("Without a quorum, the error names the silent voters and how many are needed (W1)")
    func missingQuorum() throws {
        let bench = try DriverBench(TestEngine.five)
        func propose(after seconds: UInt64, hearing peers: [UInt64] = []) -> String {
            bench.environment.set(bench.environment.now() + seconds * 1_000_000_000)
            for peer in peers {
                bench.receive(
                    .voteReply(VoteReply(term: 1, askedTerm: 1, round: 0, isPreVote: true, isGranted: false)),
                    from: peer)
            }
            bench.settle()
            bench.propose(1, mayForward: false)
            bench.settle()
            return bench.proposals.errors.last?.message ?? ""
        }
        #expect(propose(after: 0).contains("retry"))
        #expect(propose(after: 7, hearing: [2, 3]).contains("retry"))
        let silent = propose(after: 5)
        #expect(silent.contains("3 of 5 voters are needed; nodes 2, 3, 4 and 5 have not been heard from for 5 s"))
        #expect(silent.contains("“Quorum loss”"))
        #expect(propose(after: 1, hearing: [2]).contains("nodes 3, 4 and 5 have not been heard from for 6 s"))
    }

    @Test("Proposals over the limit are refused as overloaded (W1, P8)")
    func overloaded() throws {
        var options = RaftOptions()
        options.maximumUncommittedBytes = 70 + EntryExtensions.timeBytes
        let bench = try DriverBench(options: options)
        bench.lead()
        bench.propose(1, 2, 3)
        bench.environment.driver.run()
        #expect(bench.proposals.errors.map(\.code) == [.overloaded])
        bench.settle()
        #expect(bench.proposals.values == [1, 2])
    }

    @Test("Large proposals are appended over several turns, in order, with pauses for the sockets (P6)")
    func largeProposals() throws {
        var options = RaftOptions()
        options.timeSlice = .zero
        let bench = try DriverBench(isInline: false, options: options)
        bench.lead()
        let before = bench.engine.log.last.index
        let order = DriverBench.Outcomes<UInt8>()
        for number in 1...5 as ClosedRange<UInt8> {
            let payload = [UInt8](repeating: number, count: options.proposalBytesPerIteration / 2)
            bench.driver.mailbox.post(
                proposal: CallbackProposal<Int>(payload: payload) { order.append($0.map { _ in number }) })
        }
        bench.environment.driver.run()
        for count in [2, 2, 4, 4] {
            #expect(bench.engine.log.last.index - before == count)
            bench.ring()
        }
        bench.settle()
        #expect(order.values == [1, 2, 3, 4, 5])
    }

    @Test("A batch is not divided between turns, however large it is (P6)")
    func largeBatch() {
        let mailbox = Mailbox(EngineOptions(), in: ManualEnvironment())
        let payload = [UInt8](repeating: 1, count: RaftOptions().proposalBytesPerIteration)
        let output = UnsafeMutablePointer<Int>.allocate(capacity: 1)
        defer { output.deallocate() }
        for count in [3, 2] {
            let group = ProposalGroup(count: count) {}
            mailbox.post(
                proposals: (0..<count).map { _ in
                    GroupedProposal(
                        payload: payload, traits: CommandTraits(), requiredTerm: nil, trace: nil, group: group,
                        output: output)
                })
        }
        for (result, count) in [(Mailbox.DrainResult.partial, 3), (.complete, 2), (.empty, 0)] {
            var contents = Mailbox.Contents()
            let found = mailbox.drain(into: &contents)
            #expect(found == result && contents.proposals.count == count)
        }
    }

    @Test("Calls over the limit of the inbox are refused (W1)")
    func fullInbox() throws {
        var options = RaftOptions()
        options.inboxCalls = 2
        let bench = try DriverBench(options: options)
        bench.lead()
        bench.propose(1, 2)
        bench.propose(3)
        #expect(bench.proposals.errors.map(\.code) == [.overloaded])
        bench.settle()
        #expect(bench.proposals.values == [1, 2])
    }

    @Test("The applier reports no success if the entry has another term than the proposal (W3)")
    func applierChecksTheTerm() throws {
        let serialQueue = ManualQueue()
        let outcomes = DriverBench.Outcomes<Int>()
        let applier = Applier(
            ListMachine(isInline: true),
            in: ApplierContext(queue: serialQueue, isInline: true, storage: CountingStorage(), report: { _ in }))
        let entries = Samples.batch([2, 2])
        let waiters = [1, 2].map { index in
            Waiter(
                id: LogID(term: Term(index), index: LogIndex(index)),
                proposal: CallbackProposal<Int>(payload: [1]) { outcomes.append($0.map(\.output)) })
        }
        applier.submit(.apply(through: 2, entries: [entries], waiters: WaiterQueue(waiters)))
        applier.run()
        #expect(outcomes.errors.map(\.code) == [.unknown] && outcomes.values == [2])
    }

    @Test("A proposal that the next leader commits succeeds (W2, W3)")
    func committedByOthers() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        bench.propose(1)
        bench.settle()
        let last = bench.engine.log.last
        bench.receive(
            .heartbeat(Heartbeat(term: 9, attempt: 1, previous: last, leaderCommit: last.index, round: 1)), from: 3)
        bench.settle()
        #expect(bench.proposals.values == [1])
    }

    @Test(
        "After a failed write there is no retry, every call ends, and the node is fenced (D2, L8)",
        arguments: [true, false])
    func storageFailure(_ commitsInstantly: Bool) throws {
        let bench = try DriverBench(commitsInstantly: commitsInstantly)
        bench.lead()
        bench.storage.fail(StorageError(.io, "the disk is gone"))
        bench.propose(1, 2)
        bench.read()
        bench.settle()
        let commits = bench.storage.commits.count
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown, .unknown])
        #expect(bench.reads.results.count == 1)
        #expect(bench.failures.errors.count == 1 && bench.engine.hasFailed)
        bench.storage.fail(nil)
        bench.propose(3)
        bench.read()
        bench.settle()
        bench.ring()
        bench.settle()
        #expect(bench.storage.commits.count == commits)
        #expect(bench.proposals.errors.last?.code == .stopped && bench.proposals.results.count == 3)
        #expect(bench.reads.errors.last?.code == .stopped && bench.reads.results.count == 2)
        #expect(bench.transport.drainMessages().isEmpty)
    }

    @Test("A shutdown ends every call, and closes the storage after the last write (W2, R3)")
    func shutdown() throws {
        let bench = try DriverBench(TestEngine.three, isInline: false)
        bench.lead()
        bench.propose(1)
        bench.read()
        bench.settle()
        bench.propose(2)
        bench.read()
        #expect(bench.stop())
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown, .rejected])
        #expect(bench.reads.results.count == 2)
        #expect(bench.storage.isClosed)
        #expect(!bench.driver.mailbox.post(.alarm))
        bench.ring()
        bench.settle()
    }

    @Test("A command of a later version is refused, and the error names the members that do not know it (C9)")
    func laterVersion() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        let last = bench.engine.log.last
        let proposal = CallbackProposal<Int>(payload: [1], traits: CommandTraits(version: 2)) {
            [proposals = bench.proposals] in
            proposals.append($0.map(\.output))
        }
        bench.driver.mailbox.post(proposal: proposal)
        bench.settle()
        let error = try #require(bench.proposals.errors.first)
        #expect(error.code == .notSupported && error.outcome == .rejected && bench.engine.log.last == last)
        #expect(
            error.message
                == "the command needs version 2 of the state machine, and the cluster uses 1: nodes 1, 2 and 3 "
                + "have an older release, or no connection to this node")
    }

    @Test("A refused command is committed, and the state machine continues (C7)")
    func refusedCommands() throws {
        let bench = try DriverBench()
        bench.lead()
        bench.propose(1, 255, 2)
        bench.settle()
        #expect(bench.proposals.values == [1, 2])
        #expect(bench.proposals.errors.map(\.outcome) == [.committed])
        #expect(bench.engine.halt == nil)
    }

    @Test("A state machine halts before a committed command that it cannot decode (C7)")
    func undecodable() throws {
        let bench = try DriverBench()
        bench.lead()
        bench.propose(1)
        let empty = CallbackProposal<Int>(payload: []) { [proposals = bench.proposals] in
            proposals.append($0.map(\.output))
        }
        bench.driver.mailbox.post(proposal: empty)
        bench.propose(2)
        bench.settle()
        #expect(bench.proposals.values == [1])
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown, .unknown])
        #expect(bench.engine.halt?.index == 4 && bench.engine.halt?.reason.contains("cannot be decoded") == true)
    }

    @Test(
        "A state machine that fails halts, its node keeps running, and every call ends (C7, C11)",
        arguments: [true, false])
    func brokenMachine(_ isInline: Bool) throws {
        let bench = try DriverBench(isInline: isInline)
        bench.lead()
        bench.propose(1, 254, 2)
        bench.settle()
        #expect(bench.proposals.values == [1])
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown, .unknown])
        let status = bench.driver.status(at: bench.environment.now())
        #expect(status.halt?.index == 4 && status.halt?.reason.contains("Broken") == true)
        #expect(status.appliedIndex == 3 && status.commitIndex == 5)
        #expect(bench.failures.results.isEmpty && bench.engine.role == .leader)

        bench.propose(3)
        bench.read()
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.proposals.errors.last?.code == .halted && bench.proposals.errors.last?.outcome == .rejected)
        #expect(bench.reads.errors.map(\.code) == [.halted, .halted])
        #expect(bench.engine.log.last.index == 5)
    }

    @Test("A follower whose state machine has halted names the leader to its callers (C11)", arguments: [true, false])
    func haltedFollower(_ isInline: Bool) throws {
        let bench = try DriverBench(TestEngine.three, isInline: isInline)
        var builder = EntryBatchBuilder(firstIndex: 2)
        for command: UInt8 in [1, 254, 2] { builder.append(.command, term: 2, payload: [command]) }
        bench.receive(
            .appendEntries(
                AppendEntries(
                    term: 2, attempt: 1, sequence: 1, previous: TestEngine.id(1, 1), leaderCommit: 4,
                    entries: builder.finish())), from: 3)
        bench.environment.driver.run()
        bench.environment.storage.run()
        bench.environment.driver.run()
        // A state machine with a queue of its own gets this read before the driver knows that it has halted.
        bench.read(.anyAge)
        bench.settle()
        bench.propose(5)
        bench.read(.follower)
        bench.settle()
        #expect(bench.engine.halt?.index == 3 && bench.engine.log.flushed == 4)
        #expect(bench.proposals.errors.map(\.leader?.id) == [3] && bench.proposals.errors.map(\.outcome) == [.rejected])
        #expect(bench.reads.errors.map(\.code) == [.halted, .halted])
        #expect(bench.reads.errors.map(\.leader?.id) == [3, 3])
    }

    @Test("A state machine that is behind keeps no more entries in memory than the cache, however few they are")
    func heldEntries() throws {
        var options = RaftOptions()
        options.cacheBytes = 1 << 16
        let bench = try DriverBench(isInline: false, options: options)
        bench.lead()
        for _ in 0..<20 {
            let payload = [UInt8](repeating: 1, count: 30_000)
            bench.driver.mailbox.post(
                proposal: CallbackProposal<Int>(payload: payload) { [all = bench.proposals] in
                    all.append($0.map(\.output))
                })
            for queue in [bench.environment.driver, bench.environment.storage, bench.environment.driver] { queue.run() }
        }
        // Only the entries in memory can be applied now.
        bench.storage.fail(StorageError(.corrupt, "test"))
        bench.settle()
        #expect(bench.proposals.values == [1, 2])
    }

    @Test("The state machine gets every index once and in order (C4)")
    func everyIndex() throws {
        let bench = try DriverBench()
        bench.lead()
        bench.propose(5, 255, 6)
        bench.settle()
        bench.read()
        bench.settle()
        #expect(bench.reads.values.first?.commands == [5, 6])
        #expect(bench.reads.values.first?.entries == [1, 2, 3, 4, 5])
        #expect(bench.engine.appliedIndex == 5)
    }

    @Test("A read contains all writes that were acknowledged before it, even if the state machine is slow (R1)")
    func readAfterWrite() throws {
        let bench = try DriverBench(isInline: false)
        bench.lead()
        bench.propose(5)
        bench.environment.driver.run()
        bench.environment.storage.run()
        bench.environment.driver.run()
        bench.read()
        bench.environment.driver.run()
        #expect(bench.reads.results.isEmpty)
        bench.settle()
        #expect(bench.reads.values.map(\.commands) == [[5]])
    }

    @Test("Reads are refused on a follower, and when the leader steps down (R3)")
    func readsEnd() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.read()
        bench.settle()
        #expect(bench.reads.errors.map(\.code) == [.notLeader])
        bench.lead()
        bench.read()
        bench.settle()
        #expect(bench.reads.results.count == 1)
        bench.receive(.heartbeat(Heartbeat(term: 9, attempt: 1, previous: .zero, leaderCommit: 0, round: 1)), from: 3)
        bench.settle()
        #expect(bench.reads.errors.map(\.code) == [.notLeader, .notLeader])
    }

    @Test("The status is published after the changes that it contains (W5)")
    func metricsComeAfter() async throws {
        let bench = try DriverBench()
        bench.lead()
        let (stream, continuation) = AsyncStream.makeStream(of: RaftStatus.self)
        bench.driver.mailbox.post(.subscribe(.status(continuation), id: 1))
        bench.settle()
        let seen = DriverBench.Outcomes<Bool>()
        let proposal = CallbackProposal<Int>(payload: [1]) { _ in seen.append(.success(true)) }
        bench.driver.mailbox.post(proposal: proposal)
        bench.settle()
        #expect(seen.values.count == 1)
        bench.driver.mailbox.post(.unsubscribe(id: 1))
        bench.settle()
        continuation.finish()
        var all: [RaftStatus] = []
        for await metrics in stream { all.append(metrics) }
        #expect(all.last?.commitIndex == 3 && all.last?.appliedIndex == 3 && all.last?.pendingProposals == 0)
        #expect(zip(all, all.dropFirst()).allSatisfy { $0.commitIndex <= $1.commitIndex })
        #expect(all.allSatisfy { $0.appliedIndex <= $0.commitIndex && $0.commitIndex <= $0.lastIndex })
    }
}
