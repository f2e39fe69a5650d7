@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import TestHelpers
import Testing

/// A list in which a number from 100 on is heavy, and writes as many kibibytes.
final class HeavyList: HeavyCommandStateMachine, SpaceAwareStateMachine {
    struct Command: Codable, RetryComparable {
        var number: Int
        /// Whether the number fits on the disks; nil unless the leader has prepared the command.
        var fits: Bool?
        var isEnlarged = false

        var withoutVolatileParts: Command { Command(number: number) }
    }

    /// The numbers whose preparation fails, and states more bytes than are available.
    static let unreadable = 998
    static let oversized = 999
    /// The numbers that get a larger budget: of 1 MiB, which suffices; of 1 MiB in vain; and of 8 MiB.
    static let medium = 500
    static let large = 501
    static let greedy = 502

    let disk: ListDisk
    /// A hook that runs whenever a command is prepared.
    let whilePreparing = Mutex<@Sendable () -> Void>({})
    private let list: StoredList

    init(available: Int = 1 << 30) {
        disk = ListDisk()
        disk.change { $0.space = DiskSpace(total: 1 << 31, available: available) }
        list = StoredList(disk)
    }

    static func traits(of command: Command) -> CommandTraits {
        if command.isEnlarged {
            return CommandTraits(maximumGrowth: command.number == greedy ? 8 << 20 : 1 << 20, needsWriteLock: true)
        }
        return CommandTraits(
            freesSpace: command.number == 0, maximumGrowth: command.number == 0 ? 1 << 30 : 0,
            needsWriteLock: command.fits != nil)
    }

    static func enlargingBudget(of command: Command) -> Command? {
        (medium...greedy).contains(command.number) ? Command(number: command.number, isEnlarged: true) : nil
    }

    func apply(_ command: Command, at entry: EntryPosition) throws -> Int {
        if command.isEnlarged, command.number != Self.large { return try list.apply(command.number, at: entry) }
        if command.fits == nil, command.number >= 100 { throw CommandRefused.heavy }
        if command.fits == false { throw CommandRefused("the disk is full") }
        return try list.apply(command.number, at: entry)
    }

    func prepare(heavy command: Command, availableBytes: Int) throws -> (command: Command, writtenBytes: Int) {
        whilePreparing.withLock { $0 }()
        if command.number == Self.unreadable { throw CommandRefused("cannot read") }
        if command.number == Self.oversized { return (Command(number: command.number, fits: true), 1 << 40) }
        let fits = command.number << 10 <= availableBytes
        return (Command(number: command.number, fits: fits), fits ? command.number << 10 : 0)
    }

    func withReader<Value>(_ body: ([Int]) throws -> Value) throws -> Value { try list.withReader(body) }
    func open() -> [StateRecord] { list.open() }
    func commit(_ changes: [StateRecord]) throws { try list.commit(changes) }
    func rollback() { list.rollback() }
    func sync() throws -> @Sendable () throws -> Void { try list.sync() }
    func snapshot() -> (any SnapshotView)? { list.snapshot() }
    func install(_ source: SnapshotSource, records: [StateRecord]) throws { try list.install(source, records: records) }
    func measureDisk() -> DiskSpace? { list.measureDisk() }
    func makeTemporary() -> HeavyList { HeavyList() }
    func close() { list.close() }
}

@Suite("Heavy commands")
struct HeavyCommandTests {
    private typealias Command = HeavyList.Command
    private typealias Node = (raft: Raft<HeavyList>, list: HeavyList)

    /// Runs `body` with these nodes, the leader first. Node 3 has 100 MiB free, and never leads.
    private func withCluster(_ ids: [NodeID] = [1, 2, 3], _ body: ([Node]) async throws -> Void) async throws {
        let network = MemoryNetwork()
        var options = RaftOptions()
        options.diskReserve = 64 << 20
        // Long enough that a busy host causes no election.
        options.electionTimeout = .seconds(1) ... .seconds(2)
        options.bootstrapDelay = .zero
        var nodes: [Node] = []
        for id in ids {
            let list = HeavyList(available: id == 3 ? 100 << 20 : 1 << 30)
            options.electionPriority = id == 3 ? 0 : 10
            let raft = try await Raft.start(
                list, as: id, storage: StorageProvider { _ in MemoryStorage() },
                transport: .memory("\(id)", on: network), options: options, tracer: .silent)
            nodes.append((raft, list))
        }
        var failure: (any Error)?
        do {
            try await nodes[0].raft.bootstrap(MemoryCluster.addresses(of: ids))
            if try await nodes[0].raft.waitForLeader() == 2 { nodes.swapAt(0, 1) }
            try await body(nodes)
        } catch {
            failure = error
        }
        for node in nodes { await node.raft.shutdown() }
        if let failure { throw failure }
    }

    private func propose(_ number: Int, as call: SessionCall, at node: Node) async throws -> Int {
        let payload = try HeavyList.encoded(Command(number: number))
        return try await withCheckedContinuation { continuation in
            node.raft.propose(encoded: payload, as: .call(call)) { continuation.resume(returning: $0) }
        }.get().output
    }

    /// Takes the lock once the leader knows its disk space.
    private func measuredLock(of leader: Raft<HeavyList>) async throws -> WriteLock<HeavyList> {
        try await poll("a measurement of the disk") {
            leader.host.mailbox.post(.measureDisk)
            let lock = try await leader.acquireWriteLock()
            if lock.availableBytes != .max { return lock }
            lock.release()
            return nil
        }
    }

    private func openSession(at node: Node) async throws -> SessionCall {
        let session = try await withCheckedContinuation { continuation in
            node.raft.openSession { continuation.resume(returning: $0) }
        }.get()
        return SessionCall(session: session.id, serial: 1, lowestUnanswered: 1)
    }

    @Test(
        "A heavy command is applied once and in order, through any member, in a session and with a key (C21, W4, W12)",
        .slow)
    func anyCaller() async throws {
        try await withCluster { nodes in
            #expect(try await nodes[0].raft.propose(Command(number: 100)) == 1)
            #expect(try await nodes[1].raft.propose(Command(number: 101)) == 2)
            for node in nodes.reversed() {
                #expect(try await node.raft.propose(Command(number: 102), idempotencyKey: "key") == 3)
            }
            let call = try await openSession(at: nodes[0])
            async let retry = propose(103, as: call, at: nodes[0])
            #expect(try await [propose(103, as: call, at: nodes[0]), retry] == [4, 4])
            let batch = try await nodes[1].raft.propose(batch: [Command(number: 104), Command(number: 1)])
            #expect(batch == [.success(5), .success(6)])
            #expect(try await nodes[2].raft.read { $0 } == [100, 101, 102, 103, 104, 1])
        }
    }

    @Test(
        "A heavy command needs no trial if it fits a larger budget for which every voter has space (C21, W4, W6, W12)",
        .slow,
        arguments: [(HeavyList.medium, 0), (HeavyList.large, 3), (HeavyList.greedy, 3)])
    func largerBudget(number: Int, expectedTrials: Int) async throws {
        try await withCluster { nodes in
            let trials = DriverBench.Outcomes<Bool>()
            nodes[0].list.whilePreparing.withLock { $0 = { trials.append(.success(true)) } }
            let before = try await poll("the reports of all voters") {
                for node in nodes { node.raft.host.mailbox.post(.measureDisk) }
                let earlier = trials.values.count
                let count = try await nodes[0].raft.propose(Command(number: HeavyList.medium))
                return trials.values.count == earlier ? (count: count, trials: earlier) : nil
            }
            #expect(try await nodes[1].raft.propose(Command(number: number)) == before.count + 1)
            for node in nodes.reversed() {
                #expect(try await node.raft.propose(Command(number: number), idempotencyKey: "key") == before.count + 2)
            }
            let call = try await openSession(at: nodes[0])
            for _ in 0..<2 {
                #expect(try await propose(number, as: call, at: nodes[0]) == before.count + 3)
            }
            #expect(trials.values.count - before.trials == expectedTrials)
            await #expect(throws: RaftError.needsWriteLock) {
                try await nodes[1].raft.propose(Command(number: number, isEnlarged: true))
            }
        }
    }

    @Test(
        "A holder's command must fit on the smallest disk, and a deletion reserves its worst case (C21, D15, P11)",
        .slow)
    func diskSpace() async throws {
        try await withCluster { nodes in
            let leader = nodes[0].raft
            let lock = try await poll("the report of node 3") {
                // A log in memory has no job that measures the disk.
                for node in nodes { node.raft.host.mailbox.post(.measureDisk) }
                let lock = try await leader.acquireWriteLock()
                if lock.availableBytes == 36 << 20 { return lock }
                lock.release()
                return nil
            }
            let full = await #expect(throws: RaftError.self) {
                try await lock.propose(Command(number: 1, fits: true), writtenBytes: 37 << 20)
            }
            #expect(full?.code == .diskFull && full?.message.contains("node 3") == true && lock.failure != nil)
            let refusal = await #expect(throws: RaftError.self) { try await leader.propose(Command(number: 37 << 10)) }
            #expect(refusal?.message == "the disk is full")
            #expect(try await leader.propose(Command(number: 35 << 10)) == 1)
            // The answer can arrive before the lock is released. Held commands would wait for space, and not fail.
            _ = try await poll("the lock is free") { await leader.status().writeLock == nil ? true : nil }

            let outcomes = await withCheckedContinuation { continuation in
                let outcomes = DriverBench.Outcomes<Int>()
                let group = ProposalGroup(count: 2) { continuation.resume(returning: outcomes) }
                let command = Command(number: 0)
                let deletions = (0..<2).map { _ in
                    CallbackProposal<Int>(
                        payload: (try? HeavyList.encoded(command)) ?? [], traits: HeavyList.traits(of: command)
                    ) {
                        outcomes.append($0.map(\.output))
                        group.endOne()
                    }
                }
                leader.host.mailbox.post(proposals: deletions)
            }
            #expect(outcomes.values == [2] && outcomes.errors == [.spaceReserved])
        }
    }

    @Test("A follower's caller learns why the leader has not appended its heavy command (C21, W8)", .slow)
    func forwardedRejection() async throws {
        try await withCluster { nodes in
            try await measuredLock(of: nodes[0].raft).release()
            let follower = nodes[2].raft
            for (number, code) in [(HeavyList.unreadable, RaftError.Code.refused), (HeavyList.oversized, .diskFull)] {
                let error = await #expect(throws: RaftError.self) {
                    try await follower.propose(Command(number: number), idempotencyKey: "key")
                }
                #expect(error?.code == code && error?.outcome == .rejected)
            }
            #expect(try await follower.propose(Command(number: 100), idempotencyKey: "key") == 1)
        }
    }

    @Test("Held commands wait for their reservations of disk space, in order (P11, D15)")
    func heldReservations() async throws {
        try await withCluster([1]) { nodes in
            let leader = nodes[0].raft
            let lock = try await measuredLock(of: leader)
            let outcomes = DriverBench.Outcomes<Int>()
            // Each reserves more than the whole share.
            let command = Command(number: 0)
            let payload = try HeavyList.encoded(command)
            let deletions = (0..<3).map { _ in
                CallbackProposal<Int>(payload: payload, traits: HeavyList.traits(of: command)) {
                    outcomes.append($0.map(\.output))
                }
            }
            leader.host.mailbox.post(proposals: deletions)
            _ = try await poll("the commands") { await leader.status().writeLock?.waitingCommands == 3 ? true : nil }
            lock.release()
            _ = try await poll("the outcomes") { outcomes.values.count + outcomes.errors.count == 3 ? true : nil }
            #expect(outcomes.values == [1, 2, 3])
        }
    }

    @Test("A failover cancels the preparation, and the next leader applies the command once (C21, P11, W6)", .slow)
    func failover() async throws {
        try await withCluster { nodes in
            let (began, continuation) = AsyncStream.makeStream(of: Void.self)
            nodes[0].list.whilePreparing.withLock { hook in
                hook = {
                    continuation.finish()
                    while QueryCancellation.current?.isCancelled == false {}
                }
            }
            async let own = nodes[0].raft.propose(Command(number: 100))
            for await _ in began {}
            async let forwarded = nodes[2].raft.propose(Command(number: 101))
            try await nodes[0].raft.transferLeadership(to: nodes[1].raft.host.node)
            #expect(try await Set([own, forwarded]) == [1, 2])
            #expect(try await nodes[1].raft.read { $0.sorted() } == [100, 101])
        }
    }

    @Test("After a leader is lost in a trial, the next one applies that command once (C21, W6)", .slow)
    func lostLeader() async throws {
        try await withCluster { (nodes) async throws in
            #expect(try await nodes[0].raft.propose(Command(number: 100)) == 1)
            let (began, continuation) = AsyncStream.makeStream(of: Void.self)
            nodes[0].list.whilePreparing.withLock { hook in
                hook = {
                    continuation.finish()
                    while QueryCancellation.current?.isCancelled == false {}
                }
            }
            let forwarded = Task { try await nodes[2].raft.propose(Command(number: 101)) }
            for await _ in began {}
            nodes[0].raft.host.mailbox.post(.failure(NodeFailure("a crash", as: .nodeFenced)))
            #expect(try await forwarded.value == 2)
            #expect(try await nodes[1].raft.read { $0 } == [100, 101])
        }
    }

    @Test("A cancelled request leaves the queue, and a dropped lock is released (P11)")
    func cancellation() async throws {
        try await withCluster([1]) { nodes in
            let leader = nodes[0].raft
            var holder: WriteLock? = try await leader.acquireWriteLock()
            let waiter = Task { try await leader.acquireWriteLock() }
            _ = try await poll("the waiter") { await leader.status().writeLock?.waitingRequests == 1 ? true : nil }
            waiter.cancel()
            let error = await #expect(throws: RaftError.self) { try await waiter.value }
            #expect(error?.code == .cancelled && holder?.failure == nil)
            holder = nil
            let lock = try await leader.acquireWriteLock()
            let count = try await lock.perform { try await leader.read { $0.count } }
            #expect(try await lock.propose(Command(number: count + 1, fits: true), writtenBytes: 0) == 1)
            #expect(await lock.waitUntilReleased().code == .cancelled)
        }
    }
}
