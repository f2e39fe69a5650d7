package import RaftMembership
import RaftTesting

/// One client of a load: a value that decides the next operation. The cluster performs them one at a time.
package struct LoadClient: Sendable {
    package let process: Int
    /// The only node that the client asks; nil to follow the leader.
    package let node: NodeID?
    private let sharedKeys: Int
    private var random: SeededRandom
    private var writes = 0
    /// The last value seen of each shared key, as a guess for comparisons.
    private var seen: [Int: String] = [:]

    init(process: Int, node: NodeID?, load: ScenarioLoad) {
        self.process = process
        self.node = node
        sharedKeys = max(1, load.sharedKeys)
        random = SeededRandom(seed: load.seed ^ (UInt64(process) &+ 1) &* 0x9E37_79B9_7F4A_7C15)
    }

    /// Returns the next operation. Every value is written only once in a history, so a read shows which write it saw.
    package mutating func next() -> ScenarioOperation {
        let shared = Int(random.next() % UInt64(sharedKeys))
        let key = "shared/\(shared)"
        guard node == nil else { return .get(key) }
        switch random.next() % 100 {
        case ..<35:
            return .get(key)
        case ..<65:
            writes += 1
            return .put("\(ScenarioLoad.ledgerPrefix)\(process)/\(writes)", "\(process)-\(writes)")
        case ..<80:
            writes += 1
            return .put(key, "\(process)-\(writes)")
        case ..<92:
            writes += 1
            return .compareAndSet(key, expected: seen[shared], new: "\(process)-\(writes)")
        default:
            return .delete(key)
        }
    }

    /// Records the outcome of an operation.
    package mutating func ended(_ operation: ScenarioOperation, _ outcome: ScenarioOutcome) {
        guard let shared = (0..<sharedKeys).first(where: { operation.key == "shared/\($0)" }) else { return }
        switch (operation, outcome) {
        case (.get, .value(let value)): seen[shared] = value
        case (.put(_, let value), .done), (.compareAndSet(_, _, let value), .done): seen[shared] = value
        case (.delete, .done): seen[shared] = nil
        default: break
        }
    }
}
