import RaftCore
import RaftKeyValue
import RaftSimulation

/// The commands of a run in the order of the log, with the results that the model gives them.
///
/// Property `model`: after each command, each node has the result and the keys of the model.
///
/// Property `linearizability`: the moment when the first node applies a command is taken as its linearization point.
/// So no search is needed. A client's command must have that moment between its call and its answer, and a query must
/// be answered from a state that the model had in that time.
final class KeyValueLog<Machine: KeyValueLike> {
    private typealias Answer = KeyValueWorkload<Machine>.Answer

    private struct Step {
        var command: KeyValueCommand?
        var result: Answer?
        var state = KeyValueModel.State()
        /// The true time at which the first node has applied the command.
        var time: UInt64 = 0
    }

    let world: SimulatedWorld<Machine>
    let leases: LeasePromises<Machine>
    private(set) var model = KeyValueModel()
    /// The revisions at which the history has begun at some time.
    private(set) var compactions: Set<Revision> = []
    private var steps = [Step()]
    /// Whether a client has set limits. A run is too short and too small to reach the default ones.
    private var hasLowLimits = false
    private var positions: [LogIndex: Int] = [:]

    init(in world: SimulatedWorld<Machine>) {
        self.world = world
        leases = LeasePromises(in: world)
    }

    /// Returns the revision of the store at a true time.
    func revision(at time: UInt64) -> Revision { steps[position(before: time)].state.revision }

    /// Returns the position of the last step before `time`.
    private func position(before time: UInt64) -> Int {
        var low = 0
        var high = steps.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if steps[middle].time < time { low = middle } else { high = middle }
        }
        return low
    }

    // MARK: The model

    func observe(_ applied: AppliedCommand<Machine>) {
        guard case .status(let status)? = try? applied.machine.answer(.status),
            case .range(let all)? = try? applied.machine.answer(.range(RangeRequest(.all)))
        else { return world.fail("model", "the store does not tell its status and its keys") }
        let index = applied.position.index
        if positions[index] == nil {
            leases.applied(applied)
            positions[index] = steps.count
            steps.append(step(applied, compacted: status.compactedRevision))
            compactions.insert(model.state.compacted)
        }
        let step = steps[positions[index, default: 0]]
        func expect<Value: Equatable>(_ name: String, _ found: Value, is wanted: Value) {
            guard found != wanted else { return }
            world.fail("model", "entry \(index), \(applied.command): \(name) is \(found), not \(wanted)")
        }
        switch applied.result {
        case .success(let output): expect("the result", .output(output), is: step.result)
        case .failure(let error): expect("the result", Answer(Refusal(error)), is: step.result)
        }
        expect("the revision", status.revision, is: step.state.revision)
        expect("the compacted revision", status.compactedRevision, is: step.state.compacted)
        expect("the number of leases", status.leases, is: step.state.leases.count)
        expect("the list of keys", all.items, is: model.items(at: step.state.revision))
    }

    /// Applies a command to the model.
    /// - Parameter compacted: The store's compacted revision afterwards. The model does not say how far the store
    ///   compacts by itself, only that it moves forwards and stays within the history.
    private func step(_ applied: AppliedCommand<Machine>, compacted: Revision) -> Step {
        let before = model.state
        if case .setLimits = applied.command { hasLowLimits = true }
        var result: Answer
        do throws(Refusal) {
            let output = try model.apply(applied.command, at: applied.position.time)
            if model.state.compacted > before.compacted { world.count(.compactedByCommand) }
            if compacted != model.state.compacted, hasLowLimits {
                try model.compact(to: compacted)
                world.count(.compactedByLimit)
            }
            result = .output(output)
            if case .transaction(let transaction) = output, !transaction.succeeded { world.count(.comparisonFailed) }
        } catch {
            result = Answer(error)
        }
        let changes = model.state.revision > before.revision ? model.events(of: model.state.revision).count : 0
        if case .transaction = applied.command, changes > 1 { world.count(.severalKeysChanged) }
        if applied.command == .tick, changes > 0 { world.count(.keysExpired) }
        return Step(command: applied.command, result: result, state: model.state, time: world.now)
    }

    // MARK: Linearizability

    func check(_ history: [WorkloadRecord<KeyValueWorkload<Machine>.Operation, KeyValueWorkload<Machine>.Answer>]) {
        // Equal commands need a step each. The one that returns first gets the earliest.
        var claimed: Set<Int> = []
        for record in history.sorted(by: { $0.returned ?? .max < $1.returned ?? .max }) {
            guard let answer = record.answer, let returned = record.returned else { continue }
            let window = position(before: record.invoked)...position(before: returned + 1)
            switch record.operation {
            case .command(let command, _):
                let own = window.dropFirst().first {
                    steps[$0].command == command && steps[$0].result == answer && !claimed.contains($0)
                }
                if let own, claimed.insert(own).inserted { continue }
            case .query(let query):
                count(query, answer)
                if window.contains(where: { self.answer(query, in: steps[$0].state) == answer }) { continue }
            }
            return world.fail(
                "linearizability",
                "client \(record.client) gets \(answer) for \(record.operation), between \(record.invoked / 1000) and "
                    + "\(returned / 1000) µs, when the store goes from revision \(revision(at: record.invoked)) to "
                    + "\(revision(at: returned + 1))")
        }
    }

    private func answer(_ query: KeyValueQuery, in state: KeyValueModel.State) -> Answer {
        do { return .answer(try model.answer(query, in: state)) } catch { return Answer(error) }
    }

    private func count(_ query: KeyValueQuery, _ answer: Answer) {
        if case .refused(.compacted, _) = answer { world.count(.readCompacted) }
        guard case .range(let request) = query, case .answer(.range(let result)) = answer else { return }
        if (1..<result.revision).contains(request.revision) { world.count(.readOfThePast) }
    }
}
