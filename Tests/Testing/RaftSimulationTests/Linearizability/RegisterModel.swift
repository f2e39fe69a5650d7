@testable import RaftSimulation

/// A register with a plain search for a linearization, to verify the faster search of `LinearizabilityChecker`.
///
/// This is Wing and Gong's search with Lowe's improvements: calls and returns in a linked list, operations lifted out
/// of it as they are placed, and a cache of the configurations (set of placed operations, state) that lead nowhere.
enum RegisterModel {
    private static let stepBudget = 10_000_000

    private struct Configuration: Hashable {
        var placed: [UInt64]
        var state: [UInt8]?
    }

    private struct Frame {
        var state: [UInt8]?
        var trailCount: Int
        var candidates: [Int]
    }

    /// Searches the operations on one key. Each that returned must be placed between its call and its return. An open
    /// one may be placed anywhere after its call, or nowhere.
    static func search(_ operations: [HistoryOperation], initial: String? = nil) -> SearchOutcome {
        var list = CallReturnList(invoked: operations.map(\.invoked), returned: operations.map(\.returned))
        let open = operations.indices.filter {
            operations[$0].returned == nil && !isReadOnly(operations[$0])
        }
        var placed = [UInt64](repeating: 0, count: (operations.count + 63) / 64)
        var seen: Set<Configuration> = []
        var trail: [Int] = []
        var frames: [Frame] = []
        var state = bytes(initial)
        var steps = 0

        func place(_ operation: Int) {
            placed[operation >> 6] |= 1 << UInt64(operation & 63)
            if operations[operation].returned != nil { list.lift(operation) }
            trail.append(operation)
        }

        func undo(to count: Int) {
            while trail.count > count {
                let operation = trail.removeLast()
                placed[operation >> 6] &= ~(1 << UInt64(operation & 63))
                if operations[operation].returned != nil { list.unlift(operation) }
            }
        }

        /// Places what only reads and fits, then lists what may come next, the first choice last.
        func candidates() -> [Int] {
            var found: [Int] = []
            var position = list.first
            while position != list.end, let operation = list.called(at: position) {
                position = list.position(after: position)
                if !isReadOnly(operations[operation]) {
                    found.append(operation)
                } else if apply(operations[operation], to: state) != nil {
                    place(operation)
                    // Its return may have been what ended the list of calls: go on from the next position left.
                    if position != list.end, position == list.return[operation] {
                        position = list.position(after: position)
                    }
                }
            }
            let optional = open.filter { list.call[$0] < position && placed[$0 >> 6] & (1 << UInt64($0 & 63)) == 0 }
            return (found + optional).reversed()
        }

        frames.append(Frame(state: state, trailCount: 0, candidates: candidates()))
        frames[0].trailCount = trail.count
        seen.insert(Configuration(placed: placed, state: state))
        if list.first == list.end { return .linearizable }
        while let frame = frames.last {
            undo(to: frame.trailCount)
            guard let operation = frames[frames.count - 1].candidates.popLast() else {
                frames.removeLast()
                continue
            }
            steps += 1
            if steps > stepBudget { return .undecided(steps: steps - 1) }
            guard let after = apply(operations[operation], to: frame.state) else { continue }
            state = after
            place(operation)
            let next = candidates()
            if list.first == list.end { return .linearizable }
            if seen.insert(Configuration(placed: placed, state: state)).inserted {
                frames.append(Frame(state: state, trailCount: trail.count, candidates: next))
            }
        }
        return .notLinearizable
    }

    /// Returns the value after an operation, or `.none` if the operation would have had another result.
    private static func apply(_ operation: HistoryOperation, to state: [UInt8]?) -> [UInt8]?? {
        switch operation.action {
        case .read(let value):
            return operation.returned == nil || bytes(value) == state ? .some(state) : .none
        case .write(let value):
            return .some(bytes(value))
        case .compareAndSet(let expected, let new, let succeeded):
            let matches = bytes(expected) == state
            guard operation.returned == nil || matches == succeeded else { return .none }
            return .some(matches ? bytes(new) : state)
        }
    }

    private static func isReadOnly(_ operation: HistoryOperation) -> Bool {
        switch operation.action {
        case .read: true
        case .write: false
        case .compareAndSet(_, _, let succeeded): !succeeded && operation.returned != nil
        }
    }

    private static func bytes(_ value: String?) -> [UInt8]? { value.map { Array($0.utf8) } }
}
