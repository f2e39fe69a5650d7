import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftProof

/// A client for scenarios that uses the client library with real nodes.
struct ScenarioClient: Sendable {
    let process: Int
    /// The only node that the client uses; nil to follow the leader.
    let node: NodeID?
    let client: RaftClient
    let history: ScenarioHistory
    let time: RealTime
    /// The consistency of reads. Every value except linearizable is an intended fault.
    let consistency: ReadGuarantee

    /// Performs and records one operation.
    func perform(_ operation: ScenarioOperation) async -> ScenarioOutcome {
        await history.record(operation, by: process, time: time) { await attempt(operation) }
    }

    private func attempt(_ operation: ScenarioOperation) async -> ScenarioOutcome {
        do {
            switch operation {
            case .get(let key): return .value(try await client.get(key, consistency: consistency))
            case .put(let key, let value):
                return try await propose(.put(key: Array(key.utf8), value: Array(value.utf8)))
            case .delete(let key): return try await propose(.delete(key: Array(key.utf8)))
            case .compareAndSet(let key, let expected, let new):
                return try await propose(
                    .compareAndSet(
                        key: Array(key.utf8), expected: expected.map { Array($0.utf8) }, new: Array(new.utf8)))
            }
        } catch let error as RaftError where error.outcome == .rejected {
            return .rejected("\(error)")
        } catch {
            return .unknown("\(error)")
        }
    }

    private func propose(_ command: KeyValueCommand) async throws -> ScenarioOutcome {
        let output = try await client.propose(try command.encoded())
        switch try output.withUnsafeBytes({ try KeyValueOutput(decoding: $0) }) {
        // Deleting a missing key counts as success.
        case .put, .delete: return .done
        case .transaction(let result): return result.succeeded ? .done : .refused
        default: return .refused
        }
    }
}
