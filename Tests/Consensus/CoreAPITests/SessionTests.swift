import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Client sessions within one process (W4)", .timeLimit(.minutes(1)))
struct SessionTests {
    private func code(_ body: () async throws -> some Any) async -> RaftError.Code? {
        do {
            _ = try await body()
            return nil
        } catch {
            return (error as? RaftError)?.code
        }
    }

    @Test("An attempt that is repeated at another leader gets the first output (W4)")
    func otherLeader() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        let session = try await leader.openSession()
        let call = SessionCall(session: session.id, serial: 1, lowestUnanswered: 1)
        #expect(try await leader.propose(7, as: call) == 1)
        #expect(try await leader.propose(8) == 2)
        let old = await leader.status().node
        await cluster.stop(old)
        let next = try await cluster.leader()
        #expect(try await next.propose(7, as: call) == 1)
        #expect(try await next.read { $0.values } == [7, 8])
        // A node that reads its log again knows the session too.
        try await cluster.start(old)
        let applied = await next.status().appliedIndex
        let again = try #require(cluster.nodes[old])
        try await again.wait(for: .applied(applied), atMost: .seconds(20))
        #expect(await again.status().openSessions == 1)
        await cluster.stopAll()
    }

    @Test("Only the leader opens a session, and a closed one takes no commands")
    func openAndClose() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form()
        let other = try #require(cluster.nodes[await leader.status().node == 1 ? 2 : 1])
        // A node that has no membership yet answers `notFormed`.
        try await other.wait(for: .applied(await leader.status().lastIndex), atMost: .seconds(20))
        #expect(await code { try await other.openSession() } == .notLeader)
        let session = try await leader.openSession()
        #expect(await leader.status().openSessions == 1)
        try await withCheckedThrowingContinuation { ended in leader.closeSession(session.id) { ended.resume(with: $0) }
        }
        let call = SessionCall(session: session.id, serial: 1, lowestUnanswered: 1)
        #expect(await code { try await leader.propose(1, as: call) } == .sessionExpired)
        #expect(await leader.status().openSessions == 0)
        await cluster.stopAll()
    }

    @Test("Every attempt at a refused command is refused (C7, W4)")
    func refused() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form([1])
        let session = try await leader.openSession()
        let call = SessionCall(session: session.id, serial: 1, lowestUnanswered: 1)
        #expect(await code { try await leader.propose(-1, as: call) } == .refused)
        // The serial number was used already. The next command removes its result.
        #expect(await code { try await leader.propose(9, as: call) } == .refused)
        #expect(try await leader.propose(4, as: SessionCall(session: session.id, serial: 2, lowestUnanswered: 2)) == 1)
        #expect(await code { try await leader.propose(9, as: call) } == .sessionExpired)
        await cluster.stopAll()
    }

    @Test("Impossible serials are refused, and nothing is appended (V15)")
    func impossible() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form([1])
        let last = await leader.status().lastIndex
        for (serial, lowest) in [(0, 0), (1, 2), (1 << 63, 1), (1, 0)] as [(UInt64, UInt64)] {
            let call = SessionCall(
                session: SessionID(index: 1, nonce: 0), serial: serial, lowestUnanswered: lowest)
            #expect(await code { try await leader.propose(9, as: call) } == .sessionExpired)
        }
        #expect(await leader.status().lastIndex == last)
        await cluster.stopAll()
    }
}

// The calls that a daemon makes for its clients, for tasks.
extension Raft {
    fileprivate func openSession() async throws -> OpenedSession {
        try await withCheckedThrowingContinuation { ended in openSession { ended.resume(with: $0) } }
    }

    fileprivate func propose(_ command: Machine.Command, as call: SessionCall) async throws -> Machine.Output {
        let payload = try Machine.payload(of: command)
        return try await withCheckedThrowingContinuation { ended in
            propose(encoded: payload, as: .call(call)) { ended.resume(with: $0.map(\.output)) }
        }
    }
}
