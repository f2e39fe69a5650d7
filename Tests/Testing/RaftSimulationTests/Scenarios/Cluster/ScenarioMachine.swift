import RaftCore
import RaftProof

/// The key-value state machine of scenarios. It is cheap enough to run inline, and its `Codable` conformance provides
/// its snapshots.
struct ScenarioMachine: StateMachine, Codable {
    private(set) var values: [String: String] = [:]

    init() {}

    var isInline: Bool { true }

    mutating func apply(_ command: ScenarioOperation, at entry: EntryPosition) -> ScenarioOutcome {
        switch command {
        case .get(let key): return .value(values[key])
        case .put(let key, let value): values[key] = value
        case .delete(let key): values[key] = nil
        case .compareAndSet(let key, let expected, let new):
            guard values[key] == expected else { return .refused }
            values[key] = new
        }
        return .done
    }
}
