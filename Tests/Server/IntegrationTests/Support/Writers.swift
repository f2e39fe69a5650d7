import RaftClient
import RaftCore
import RaftMembership
import Synchronization

/// Clients that write until they are stopped. Writer 3 puts 1 at `w3/1`, then 2 at `w3/2`, and so on.
///
/// The writes do not belong to a client session, so one with an unknown outcome is not repeated.
final class Writers: Sendable {
    struct Outcomes {
        var acknowledged: [String: LogIndex] = [:]
        var failed: [String: RaftError] = [:]
    }

    private let state = Mutex((outcomes: Outcomes(), isStopped: false))

    var outcomes: Outcomes { state.withLock { $0.outcomes } }

    /// Runs `body` while the clients write, and returns the outcomes of all writes.
    @discardableResult
    static func run(_ clients: [RaftClient], during body: (Writers) async throws -> Void) async throws -> Outcomes {
        let writers = Writers()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (writer, client) in clients.enumerated() {
                group.addTask { try await writers.write(as: writer, with: client) }
            }
            do {
                defer { writers.state.withLock { $0.isStopped = true } }
                try await body(writers)
            }
            try await group.waitForAll()
        }
        return writers.outcomes
    }

    /// Waits until 50 further writes are acknowledged.
    func goOn() async throws {
        let mark = outcomes.acknowledged.count
        try await waitUntil("writes go on") { outcomes.acknowledged.count > mark + 50 }
    }

    private func write(as writer: Int, with client: RaftClient) async throws {
        for number in 1... {
            if state.withLock({ $0.isStopped }) { return }
            let key = "w\(writer)/\(number)"
            do {
                let index = try await client.put(key, "\(number)")
                state.withLock { $0.outcomes.acknowledged[key] = index }
            } catch let error as RaftError {
                state.withLock { $0.outcomes.failed[key] = error }
            }
        }
    }
}
