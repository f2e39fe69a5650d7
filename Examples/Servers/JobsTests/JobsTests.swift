import Foundation
import RaftGRDB
import RaftService
import RaftTesting
import Testing

@testable import Jobs

@Suite("Jobs", .timeLimit(.minutes(1)))
final class JobsTests {
    private let folder = FileManager.default.temporaryDirectory.appending(path: "jobs-\(UUID())")
    private let cluster: TestCluster<GRDBMachine<JobQueue>>
    private var controller: JobsController { JobsController(queue: cluster) }

    init() throws {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        cluster = TestCluster(GRDBMachine(JobQueue(), at: folder.path + "/jobs.sqlite"))
    }

    deinit { try? FileManager.default.removeItem(at: folder) }

    private func enqueue(_ names: String...) async throws {
        for name in names { _ = try await cluster.propose(.enqueue(name: name, payload: "")) }
    }

    private func complete(_ name: String, _ attempt: Int) async -> JobError? {
        do {
            _ = try await cluster.propose(.complete(name: name, attempt: attempt))
            return nil
        } catch {
            return error.refusal(as: JobError.self)
        }
    }

    @Test("A claim ends after 30 seconds, and its worker cannot complete the job any more")
    func expiry() async throws {
        try await enqueue("mail")
        #expect(try await controller.claim(waiting: .zero)?.attempt == 1)
        cluster.advance(by: .seconds(30) - .milliseconds(1))
        #expect(try await controller.claim(waiting: .zero) == nil)
        cluster.advance(by: .milliseconds(1))
        #expect(await complete("mail", 1) == .claimEnded)
        #expect(try await controller.claim(waiting: .zero)?.attempt == 2)
        #expect(await complete("mail", 1) == .claimEnded)
        #expect(await complete("mail", 2) == nil)
    }

    @Test("A remote client enqueues a job, and finds it with a query")
    func remoteClient() async throws {
        let member = "unix:\(folder.path)/1.sock"
        let addresses = ["unix:\(folder.path)/admin.sock"]
        let raft = try await Raft.start(
            GRDBMachine(JobQueue(), at: folder.path + "/1.sqlite"), as: 1, storage: .lmdb(at: folder.path + "/1"),
            transport: .unix(listeningOn: member))
        async let _ = RaftService(raft, bootstrap: [1: member], admin: addresses[0]).run()
        try await raft.waitForLeader()

        let client = RaftClient(endpoints: try addresses.map { try RaftAddress($0) })
        let queue = client.machine(GRDBMachine<JobQueue>.self)
        _ = try await queue.propose(.enqueue(name: "mail", payload: "to Ada"))
        let waiting = try await queue.query(.waiting(limit: 10))
        await client.close()
        #expect(waiting == [Job(name: "mail", payload: "to Ada")])
    }

    @Test("A service follows the jobs that wait")
    func following() async throws {
        try await enqueue("mail", "post")
        let queue = cluster
        let (lines, screen) = AsyncStream.makeStream(of: String.self)
        let board = queue.following { db in
            try Job.waiting.order(sql: "id").fetchAll(db)
        } onState: { jobs in
            screen.yield("\(jobs.count) jobs wait")
        } onOutput: { output in
            if case .claimed(let job) = output { screen.yield("\(job.name) is claimed") }
        }
        async let _ = board.run()
        var shown = lines.makeAsyncIterator()
        let first = await shown.next()
        _ = try await cluster.propose(.claim(for: .seconds(30)))
        let second = await shown.next()
        #expect(first == "2 jobs wait" && second == "mail is claimed")
    }

    @Test("A repeated request changes nothing")
    func repeated() async throws {
        try await enqueue("mail", "mail")
        #expect(try await controller.claim(waiting: .zero)?.name == "mail")
        for _ in 1...2 { #expect(await complete("mail", 1) == nil) }
        try await enqueue("mail")
        cluster.advance(by: .seconds(60))
        #expect(try await controller.claim(waiting: .zero) == nil)
        #expect(await complete("post", 1) == .noSuchJob)
    }

    @Test("Jobs are claimed by priority, and then in their order")
    func order() async throws {
        try await enqueue("c", "b", "a")
        _ = try await cluster.propose(.setPriority(name: "a", priority: 1))
        for name in ["a", "c", "b"] { #expect(try await controller.claim(waiting: .zero)?.name == name) }
    }

    @Test("Workers that wait get a new job, and one whose claim has expired")
    func longPoll() async throws {
        try await withThrowingTaskGroup { group in
            for _ in 1...2 { group.addTask { [controller] in try await controller.claim(waiting: .seconds(60)) } }
            try await enqueue("mail")
            #expect(try await group.next()??.attempt == 1)
            cluster.advance(by: .seconds(30))
            #expect(try await group.next()??.attempt == 2)
        }
    }

    @Test("The queue passes the conformance suite")
    func conformance() async throws {
        let command: @Sendable (inout SeededRandom) -> JobQueue.Command = { random in
            let name = "job \(random.index(below: 4))"
            switch random.index(below: 4) {
            case 0: return .enqueue(name: name, payload: "")
            case 1: return .claim(for: .seconds(5))
            case 2: return .complete(name: name, attempt: 1)
            default: return .setPriority(name: name, priority: random.index(below: 3))
            }
        }
        let suite = StoredStateMachineConformance<GRDBMachine<JobQueue>>(
            make: { directory in GRDBMachine(JobQueue(), at: directory + "/jobs.sqlite") },
            command: command, queries: [.job(name: "job 0"), .waiting(limit: 3)],
            state: { db in try Job.order(sql: "id").fetchAll(db) })
        try await suite.check().requireConformance()
    }

    @Test("Jobs from before the migration keep their order, and the new release works at the old version")
    func migration() throws {
        try DatabaseQueue().write { db in
            func apply(_ command: JobQueue.Command, version: Int) throws -> JobQueue.Output {
                try JobQueue().apply(command, in: db, at: EntryPosition(index: 1, version: version))
            }
            func claims(_ name: String) -> JobQueue.Output {
                .claimed(Job(name: name, payload: "", attempt: 1, deadline: 1000))
            }
            try JobQueue.migrate(db, to: 1)
            for name in ["c", "b", "a"] { _ = try apply(.enqueue(name: name, payload: ""), version: 1) }
            let first = try apply(.claim(for: .seconds(1)), version: 1)
            try JobQueue.migrate(db, to: 2)
            let second = try apply(.claim(for: .seconds(1)), version: 2)
            #expect([first, second] == [claims("c"), claims("b")])
        }
    }
}
