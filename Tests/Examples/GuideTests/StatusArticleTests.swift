import RaftCore
import RaftMembership
import RaftMemory
import Synchronization
import TestHelpers
import Testing

/// The guide "Status and leadership".
@Suite("The article about status and leadership", .timeLimit(.minutes(2)))
struct StatusArticleTests {
    /// A scheduler as a user's program could have it.
    final class Scheduler: Sendable {
        let calls = Mutex<[String]>([])
        func resume() { calls.withLock { $0.append("resume") } }
        func pause() { calls.withLock { $0.append("pause") } }
    }

    final class Router: Sendable {
        let members = Mutex<[NodeID]>([])
        func use(_ membership: Membership) { members.withLock { $0 = membership.voters } }
    }

    struct Log: StateMachine {
        var count = 0
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            count += 1
            return count
        }
    }

    private func schedule(_ raft: Raft<Log>, _ scheduler: Scheduler) async {
        for await leadership in raft.leadership {
            if leadership.role == .leader { scheduler.resume() } else { scheduler.pause() }
        }
    }

    private func route(_ raft: Raft<Log>, _ router: Router) async {
        var known: LogID?
        for await status in raft.statusUpdates where status.isMembershipCommitted && status.membershipID != known {
            known = status.membershipID
            router.use(status.membership)
        }
    }

    @Test("Its examples run")
    func examples() async throws {
        let raft = try await Raft.start(
            Log(), as: 4, storage: StorageProvider { _ in MemoryStorage() },
            transport: .memory("4", on: MemoryNetwork()))
        let scheduler = Scheduler()
        let router = Router()
        let scheduling = Task { await schedule(raft, scheduler) }
        let routing = Task { await route(raft, router) }
        try await raft.bootstrap([4: "memory:4"])
        let index = await raft.status().commitIndex
        try await raft.wait(for: .leader, atMost: .seconds(5))
        try await raft.wait(for: .applied(index), atMost: .seconds(5))
        try await raft.wait(for: .membership("node 4 votes") { $0.voters.contains(4) }, atMost: .seconds(30))
        try await raft.wait(for: RaftCondition("nothing under way") { $0.pendingProposals == 0 })
        _ = try await raft.propose(1)
        // The task may start only after all of these events.
        while scheduler.calls.withLock({ $0.isEmpty }) || router.members.withLock({ $0.isEmpty }) { await Task.yield() }
        await raft.shutdown()
        // The streams end when the node stops.
        await scheduling.value
        await routing.value
        #expect(scheduler.calls.withLock { !$0.isEmpty })
        #expect(router.members.withLock { $0 == [4] })
    }
}
