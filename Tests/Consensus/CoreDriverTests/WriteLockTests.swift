@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule P11 on one leader, with queues and time moved by hand. `SwitchTests` runs the static functions, also with
/// their mutations.
@Suite("The write lock")
struct WriteLockTests {
    private typealias Request = LockRequest

    private static func leader(of voters: Int = 1, _ options: RaftOptions = RaftOptions()) throws -> DriverBench {
        let bench = try DriverBench(voters == 1 ? TestEngine.membership([1]) : TestEngine.three, options: options)
        bench.lead()
        if voters > 1 { bench.driver.host.reached(TestEngine.member(2), processRun: .unknown) }
        bench.settle()
        return bench
    }

    /// Lets time pass on a leader without peers.
    private static func pass(seconds: UInt64, at bench: DriverBench) {
        let end = bench.environment.now() + seconds * 1_000_000_000
        while bench.environment.now() < end { bench.ring() }
        bench.settle()
    }

    private static func applied(at bench: DriverBench) -> [UInt8]? {
        bench.read(.anyAge)
        bench.settle()
        return bench.reads.values.last?.commands
    }

    // MARK: Rules with mutations

    static func holdsCommands(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 1, options)
        let holder = Request(at: bench)
        bench.propose(1, 2)
        bench.settle()
        guard applied(at: bench) == [] else { return false }
        holder.propose(9, at: bench)
        return applied(at: bench) == [9, 1, 2] && bench.driver.load.writeLock == nil
    }

    static func holdsForwardedCommands(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 3, options)
        let holder = Request(at: bench)
        for _ in 0..<2 { bench.answerHeartbeat() }
        let last = bench.engine.log.last.index
        bench.receive(
            .forwardedCommands(ForwardedCommands([[5]], from: MemberRun(member: TestEngine.member(2), start: 1))))
        bench.settle()
        guard holder.isHolder, bench.engine.log.last.index == last else { return false }
        holder.ticket.release()
        bench.settle()
        return bench.engine.log.last.index == last.next
    }

    static func waitsForEarlierCommands(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 3, options)
        let committed = bench.engine.commitIndex
        bench.propose(1)
        bench.settle()
        let request = Request(at: bench)
        for _ in 0..<2 {
            let reply = HeartbeatReply(
                term: bench.engine.term, attempt: bench.engine.progress[1].attempt, round: bench.engine.reads.round,
                hasMatch: true, accepted: committed, matched: committed)
            bench.receive(.heartbeatReply(reply))
            bench.settle()
        }
        guard !request.isHolder else { return false }
        for _ in 0..<3 { bench.answerHeartbeat() }
        return request.isHolder && bench.proposals.values == [1]
    }

    static func confirmsLeadership(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 3, options)
        let request = Request(at: bench)
        guard !request.isHolder else { return false }
        for _ in 0..<2 { bench.answerHeartbeat() }
        return request.isHolder
    }

    /// The second request is confirmed while it waits. The third arrives after that round, and needs another one.
    static func confirmsEachArrival(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 3, options)
        let early = (0..<2).map { _ in Request(at: bench) }
        for _ in 0..<3 { bench.answerHeartbeat() }
        let late = Request(at: bench)
        for request in early {
            guard request.isHolder else { return false }
            request.ticket.release()
            bench.settle()
        }
        guard !late.isHolder else { return false }
        bench.answerHeartbeat()
        return late.isHolder
    }

    static func grantsInOrder(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 1, options)
        let requests = (0..<3).map { _ in Request(at: bench) }
        requests[0].ticket.release()
        bench.settle()
        return requests.map(\.isHolder) == [false, true, false]
    }

    static func admitsBetweenHolders(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 1, options)
        let requests = (0..<2).map { _ in Request(at: bench) }
        bench.propose(1, 2)
        bench.settle()
        requests[0].propose(9, at: bench)
        return requests[1].isHolder && applied(at: bench) == [9, 1, 2]
    }

    static func expiresIdleHolder(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 1, options)
        let holder = Request(at: bench)
        bench.propose(1)
        pass(seconds: 4, at: bench)
        guard holder.isHolder else { return false }
        pass(seconds: 2, at: bench)
        holder.propose(9, at: bench)
        return applied(at: bench) == [1] && bench.proposals.errors.map(\.code) == [.timedOut]
    }

    /// The holder is idle for longer than it may be while anything waits.
    static func admitsComparisons(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 1, options)
        let holder = Request(at: bench)
        for _ in 0..<11 { pass(seconds: 1, at: bench) }
        let compared = DriverBench.Outcomes<LogIndex>()
        for request in [SessionRequest.digest, .scrub, .retest] {
            bench.driver.submit(
                proposal: CallbackProposal<Void>(payload: [], session: request) { compared.append($0.map(\.index)) })
        }
        bench.settle()
        guard compared.values.count == 3, holder.isHolder else { return false }
        holder.propose(9, at: bench)
        return applied(at: bench) == [9]
    }

    /// The holder may keep the lock for long, as in a migration. First a command waits for it, and then a request.
    static func isOutageOnlyIfContended(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(of: 1, options)
        func isWritable(after seconds: Int) -> Bool {
            for _ in 0..<seconds { pass(seconds: 1, at: bench) }
            return bench.driver.health.assessment.isWritable
        }
        let holder = Request(at: bench)
        holder.ticket.options.holdTimeout = .seconds(100)
        holder.ticket.beginActivity()
        guard isWritable(after: 12) else { return false }
        bench.propose(1)
        // The command is rejected after 15 s.
        guard !isWritable(after: 1), isWritable(after: 16) else { return false }
        _ = Request(at: bench)
        return !isWritable(after: 1) && holder.isHolder
    }

    static func rejectsPrivilegedCommands(_ options: RaftOptions) throws -> Bool {
        let follower = try DriverBench(TestEngine.three, options: options)
        follower.hear()
        return [try leader(of: 1, options), follower].allSatisfy { bench in
            let proposal = CallbackProposal<Int>(payload: [1], traits: CommandTraits(needsWriteLock: true)) {
                [proposals = bench.proposals] in proposals.append($0.map(\.output))
            }
            bench.driver.submit(proposal: proposal)
            bench.settle()
            return bench.proposals.errors == [.needsWriteLock]
        }
    }

    @Test("A stopping leader grants no new lock, and waits until its holder has committed (P11)")
    func closing() throws {
        let bench = try Self.leader()
        let holder = Request(at: bench)
        let waiter = Request(at: bench)
        let closed = DriverBench.Outcomes<Bool>()
        bench.driver.mailbox.post(.writeLock(.close { closed.append(.success(true)) }))
        bench.settle()
        #expect(waiter.ticket.failure?.code == .stopped)
        #expect(closed.values.isEmpty)
        holder.propose(9, at: bench)
        #expect(closed.values == [true])
        #expect(Request(at: bench).ticket.failure?.code == .stopped)
        bench.propose(1)
        bench.settle()
        #expect(Self.applied(at: bench) == [9, 1])
    }

    @Test("Pulses bypass the lock, whose holder keeps it, and the leader keeps serving (H5, P11)")
    func pulses() throws {
        let bench = try Self.leader()
        let holder = Request(at: bench)
        let last = bench.engine.log.last.index
        for _ in 0..<22 {
            Self.pass(seconds: 1, at: bench)
            #expect(bench.driver.health.standing.serves)
        }
        #expect(bench.engine.appliedIndex == last + 4)
        holder.propose(9, at: bench)
        #expect(Self.applied(at: bench) == [9])
    }

    @Test("The record of an audit bypasses the lock, whose holder keeps it (H7, P11)")
    func audit() throws {
        let bench = try Self.leader()
        let holder = Request(at: bench)
        for _ in 0..<11 { Self.pass(seconds: 1, at: bench) }
        var audit = bench.engine.membership.audit
        audit.establishedRelease = 7
        bench.driver.mailbox.post(.input(.auditChanged(from: bench.engine.membership.audit, to: audit)))
        bench.settle()
        #expect(bench.engine.membership.audit == audit)
        holder.propose(9, at: bench)
        #expect(Self.applied(at: bench) == [9])
    }

    // MARK: Timeouts and limits

    @Test("An active holder loses the lock after the hold timeout, but only if another waits (P11)")
    func holdTimeout() throws {
        let bench = try Self.leader()
        let holder = Request(at: bench)
        holder.ticket.beginActivity()
        Self.pass(seconds: 70, at: bench)
        #expect(holder.isHolder)
        let next = Request(at: bench)
        #expect(holder.ticket.failure?.code == .timedOut && next.isHolder)
        Self.pass(seconds: 59, at: bench)
        #expect(next.isHolder)
        Self.pass(seconds: 2, at: bench)
        #expect(next.ticket.failure?.code == .timedOut)
    }

    @Test("Requests and commands wait for a limited time, and the status counts them (P11)")
    func waitTimeout() throws {
        let bench = try Self.leader()
        let holder = Request(at: bench)
        holder.ticket.options.holdTimeout = .seconds(100)
        holder.ticket.beginActivity()
        let waiter = Request(at: bench)
        bench.propose(1, 2)
        Self.pass(seconds: 14, at: bench)
        let status = try #require(bench.driver.status(at: bench.environment.now()).writeLock)
        #expect(status.waitingRequests == 1 && status.waitingCommands == 2 && status.heldFor >= .seconds(14))
        Self.pass(seconds: 2, at: bench)
        #expect(waiter.grants.errors.map(\.code) == [.timedOut] && holder.isHolder)
        #expect(bench.proposals.errors.map(\.code) == [.overloaded, .overloaded])
    }

    @Test("Held commands count towards the limit of uncommitted bytes, but the holder's own does not (P8, P11)")
    func limit() throws {
        var options = RaftOptions()
        options.maximumUncommittedBytes = 2
        let bench = try Self.leader(of: 1, options)
        let holder = Request(at: bench)
        bench.propose(1, 2, 3)
        bench.settle()
        #expect(bench.proposals.errors == [.tooManyCalls])
        holder.propose(9, at: bench)
        #expect(Self.applied(at: bench)?.first == 9)
    }

    @Test("The log's time stands still while the lock is held (K3, P11)")
    func time() throws {
        let bench = try Self.leader()
        let holder = Request(at: bench)
        let start = bench.driver.engine.logTime(at: bench.environment.now())
        Self.pass(seconds: 3, at: bench)
        #expect(bench.driver.engine.logTime(at: bench.environment.now()) == start)
        holder.ticket.release()
        Self.pass(seconds: 1, at: bench)
        #expect(bench.driver.engine.logTime(at: bench.environment.now()) > start)
    }

    @Test("A heartbeat reply carries the sender's disk space, rounded down (C21)")
    func spaceReport() throws {
        var reply = HeartbeatReply(term: 1, attempt: 1, round: 1, hasMatch: true, accepted: 9, matched: 9)
        reply.request = .snapshot(through: 3)
        reply.space = SpaceReport(bytes: 5000, index: 7)
        let envelope = Envelope(from: TestEngine.member(2), to: TestEngine.member(1), message: .heartbeatReply(reply))
        #expect(try MessageCodec.encode(envelope).head.withUnsafeBytes(MessageCodec.decode) == envelope)
        #expect(reply.space == SpaceReport(bytes: 4096, index: 7))
        reply.space = SpaceReport(bytes: 1 << 50, index: 7)
        #expect(reply.space.index == 7, "a huge disk must not look unmeasured")
    }

    @Test("No holder waits for the report of a voter whose state machine hangs (P11)", arguments: [false, true])
    func hungVoter(isHung: Bool) throws {
        var leader = try TestEngine.leader(with: [2, 3])
        var space = VoterSpace()
        let progress = leader.progress(of: 3)
        var reply = HeartbeatReply(
            term: leader.engine.term, attempt: progress.attempt, round: leader.engine.reads.round, hasMatch: true,
            accepted: progress.matchIndex, matched: progress.matchIndex)
        reply.space = SpaceReport(bytes: 1 << 30, index: .zero)
        reply.fitness.isHung = isHung
        leader.receive(.heartbeatReply(reply), from: 3)
        let own = SpaceReport(bytes: 1 << 30, index: leader.engine.log.last.index)
        #expect(space.tightest(own: own, leader.engine).isStale == !isHung)
    }

    @Test("The old report of a voter that returns allows no larger budget (C21)")
    func outdatedReport() throws {
        var leader = try TestEngine.leader(with: [2, 3])
        var space = VoterSpace()
        // The leader's share of each disk is 1 MiB.
        let available = 3 << 20
        func report(by id: UInt64, measuredAfter index: LogIndex) {
            let progress = leader.progress(of: id)
            var reply = HeartbeatReply(
                term: leader.engine.term, attempt: progress.attempt, round: leader.engine.reads.round, hasMatch: true,
                accepted: progress.matchIndex, matched: progress.matchIndex)
            reply.space = SpaceReport(bytes: available, index: index)
            leader.receive(.heartbeatReply(reply), from: id)
        }
        func allowsLargerBudget() -> Bool {
            space.hasShare(of: 1 << 20, own: SpaceReport(bytes: available, index: 3), leader.engine)
        }

        // The command at index 3 may take the whole share.
        leader.propose([[7]])
        leader.settle([2, 3])
        space.record(1 << 20, at: 3, now: leader.now)
        // Node 3 goes offline. The other voters measure the command, so the leader forgets it.
        for _ in 0..<100 where leader.engine.isResponsive(2) {
            leader.beat([2])
        }
        report(by: 2, measuredAfter: 3)
        #expect(allowsLargerBudget())

        report(by: 3, measuredAfter: 2)
        #expect(!allowsLargerBudget())
        report(by: 3, measuredAfter: 3)
        #expect(allowsLargerBudget())
    }

    // MARK: The end of the leadership

    @Test("The lock ends with the leadership, and held commands go to the next leader (P11, W6)")
    func deposed() throws {
        let bench = try Self.leader(of: 3)
        let holder = Request(at: bench)
        for _ in 0..<2 { bench.answerHeartbeat() }
        let waiter = Request(at: bench)
        bench.propose(1)
        bench.settle()
        #expect(bench.engine.obstacleToForwarding(by: 1) == .writeLocked)
        bench.hear(3, term: 9)
        #expect(holder.ticket.failure?.code == .notLeader && waiter.grants.errors.map(\.code) == [.notLeader])
        #expect(bench.transport.drainMessages().contains { if case .forwardedCommands = $0 { true } else { false } })
        holder.propose(9, at: bench)
        #expect(bench.proposals.errors.map(\.outcome) == [.rejected])
        #expect(Request(at: bench).grants.errors.map(\.leader?.id) == [3])
    }

    @Test("A shutdown rejects the holder, the requests and the held commands (P11, W1)")
    func shutdown() throws {
        let bench = try Self.leader()
        let requests = (0..<2).map { _ in Request(at: bench) }
        bench.propose(1)
        bench.settle()
        #expect(bench.stop())
        #expect((requests + [Request(at: bench)]).allSatisfy { $0.ticket.failure?.code == .stopped })
        #expect(bench.proposals.errors == [.shuttingDown])
    }
}

/// A request for the lock, and its outcome.
struct LockRequest {
    let ticket: WriteLockTicket
    let grants = DriverBench.Outcomes<WriteLockTicket.Grant>()

    init(at bench: DriverBench, _ options: WriteLockOptions = WriteLockOptions()) {
        let mailbox = bench.driver.mailbox
        ticket = WriteLockTicket(
            options, clock: bench.environment.readClock, wake: { mailbox.post(.writeLock(.changed)) },
            completion: { [grants] in grants.append($0) })
        mailbox.post(.writeLock(.requested(ticket)))
        bench.settle()
    }

    var isHolder: Bool { !grants.values.isEmpty && ticket.failure == nil }

    func propose(_ command: UInt8, at bench: DriverBench) {
        let proposal = CallbackProposal<Int>(payload: [command], requiredTerm: bench.engine.term) {
            [proposals = bench.proposals] in proposals.append($0.map(\.output))
        }
        let command = HolderCommand(
            payload: [command], traits: CommandTraits(needsWriteLock: true), writtenBytes: 0)
        bench.driver.mailbox.post(.writeLock(.proposed(ticket, command, proposal)))
        bench.settle()
    }
}
