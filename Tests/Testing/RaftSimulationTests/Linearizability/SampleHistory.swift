import RaftSimulation
import RaftTesting

/// Generates a history that is linearizable by construction, to test and measure a checker. Each operation takes
/// effect at one instant between its call and its return.
struct SampleHistory {
    /// The number of operations.
    var operations = 1_000
    /// The number of clients, each with one operation in progress.
    var clients = 10
    /// The number of keys.
    var keys = 1
    /// The number of different values; `nil` for a new value with every write.
    var values: Int?
    /// The operations without an answer, in thousandths. Half of them take effect, the others never do.
    var lost: UInt64 = 10
    /// The share of compare-and-set operations, in thousandths.
    var swaps: UInt64 = 150
    /// The random seed.
    var seed: UInt64 = 1

    private struct Call {
        var operation: HistoryOperation
        var effect: UInt64?
    }

    /// Returns the operations in the order in which they took effect.
    func make() -> [HistoryOperation] {
        var random = SeededRandom(seed: seed)
        var calls: [Call] = []
        var free = [UInt64](repeating: 0, count: max(1, clients))
        var nextProcess = free.count
        var process = Array(free.indices)
        while calls.count < operations {
            guard let client = free.indices.min(by: { free[$0] < free[$1] }) else { break }
            let invoked = free[client] + random.next(in: 1...20)
            let effect = invoked + random.next(in: 1...(random.chance(50) ? 400 : 60))
            let returned = effect + random.next(in: 1...60)
            var call = Call(
                operation: HistoryOperation(
                    process: process[client], key: "key\(random.index(below: max(1, keys)))",
                    action: action(&random, number: calls.count), invoked: invoked, returned: returned),
                effect: effect)
            free[client] = returned
            if random.chance(lost) {
                call.operation.returned = nil
                call.effect = random.chance(500) ? invoked + random.next(in: 1...20_000) : nil
                process[client] = nextProcess
                nextProcess += 1
            }
            calls.append(call)
        }
        return perform(calls, &random)
    }

    private func action(_ random: inout SeededRandom, number: Int) -> HistoryOperation.Action {
        let value = values.map { "\(random.index(below: max(1, $0)))" } ?? "v\(number)"
        if random.chance(swaps) { return .compareAndSet(expected: nil, new: value, succeeded: false) }
        if random.chance(600) { return .read(nil) }
        return .write(random.chance(20) ? nil : value)
    }

    /// Lets every call take effect in turn and records its result. A comparison expects the current value or an
    /// earlier one.
    private func perform(_ calls: [Call], _ random: inout SeededRandom) -> [HistoryOperation] {
        let order = calls.indices.sorted { (calls[$0].effect ?? .max, $0) < (calls[$1].effect ?? .max, $1) }
        var store: [String: [String?]] = [:]
        return order.map { index in
            var operation = calls[index].operation
            let past = store[operation.key] ?? [nil]
            let value = past.last ?? nil
            switch operation.action {
            case .read:
                operation.action = .read(value)
            case .write(let new):
                if calls[index].effect != nil { store[operation.key] = past.suffix(3) + [new] }
            case .compareAndSet(_, let new, _):
                let expected = random.chance(600) ? value : random.pick(past)
                operation.action = .compareAndSet(expected: expected, new: new, succeeded: expected == value)
                if expected == value, calls[index].effect != nil { store[operation.key] = past.suffix(3) + [new] }
            }
            return operation
        }
    }

    /// Changes one read so that it returns a value that had certainly been replaced before the read began. Returns
    /// its index, or `nil` if there is no suitable read. Every write of the history must have a new value.
    ///
    /// - Parameter fraction: the position in the history where the search starts, from 0 to 1.
    static func plantStaleRead(in operations: inout [HistoryOperation], at fraction: Double = 0.8) -> Int? {
        let start = min(operations.count, max(0, Int(Double(operations.count) * fraction)))
        for index in operations.indices[start...] {
            let read = operations[index]
            guard case .read = read.action, read.returned != nil else { continue }
            let writes = operations.filter { write in
                guard write.key == read.key, case .write(.some) = write.action else { return false }
                return write.returned.map { $0 < read.invoked } ?? false
            }
            guard let newer = writes.max(by: { $0.invoked < $1.invoked }),
                let older = writes.filter({ ($0.returned ?? .max) < newer.invoked }).max(by: { $0.invoked < $1.invoked }
                ),
                case .write(let stale) = older.action
            else { continue }
            operations[index].action = .read(stale)
            return index
        }
        return nil
    }
}
