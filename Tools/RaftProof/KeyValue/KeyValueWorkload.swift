package import RaftCore
package import RaftKeyValue
package import RaftSimulation
package import RaftTesting

/// The key-value store with clients, watchers and holders of locks.
///
/// It has five properties: `model` and `linearizability` (``KeyValueLog``), `leases` (``LeasePromises``), `watches`
/// (``Watcher``) and `locks` (``LockUser``). `Machine` is `KeyValueMachine`, or in tests a broken copy of it.
package final class KeyValueWorkload<Machine: KeyValueLike>: Workload {
    /// A request of a client, with the time of its first attempt by the fastest clock.
    package enum Operation: Sendable {
        case command(KeyValueCommand, sentAt: Duration)
        case query(KeyValueQuery)
    }

    package enum Answer: Hashable, Sendable {
        case output(KeyValueOutput)
        case answer(KeyValueAnswer)
        case refused(KeyValueError.Code, Revision?)
    }

    private let machine: Machine
    private let countsFromReplies: Bool
    private var log: KeyValueLog<Machine>?
    private var watchers: [Watcher<Machine>] = []
    private var serial: Int64 = 0

    /// - Parameter countsFromReplies: Whether to break the holders of locks on purpose: see ``LockUser``.
    package init(_ machine: Machine, countsFromReplies: Bool = false) {
        self.machine = machine
        self.countsFromReplies = countsFromReplies
    }

    package func makeMachine() -> Machine { machine }

    package func start(in world: SimulatedWorld<Machine>) {
        let log = KeyValueLog(in: world)
        self.log = log
        world.observeCommands(log.observe)
        watchers = (0..<3).map { _ in Watcher(of: log) }
        for watcher in watchers { watcher.begin() }
        let lock = LockUser<Machine>.Lock()
        for _ in 0..<3 { LockUser(of: lock, in: log, countsFromReplies: countsFromReplies).begin() }
    }

    package func nextOperation(of client: Int, using random: inout SeededRandom) -> Operation {
        guard let log else { preconditionFailure("a workload is started before its first operation") }
        serial += 1
        var requests = RandomRequests(seed: random.next(), model: log.model, serial: serial)
        return random.chance(400)
            ? .query(requests.query()) : .command(requests.command(), sentAt: log.world.fastestClock)
    }

    package func command(for operation: Operation) -> KeyValueCommand? {
        if case .command(let command, _) = operation { command } else { nil }
    }

    package func answer(to operation: Operation, output: KeyValueOutput) -> Answer {
        if case .command(let command, let time) = operation { log?.leases.acknowledged(command, output, sentAt: time) }
        return .output(output)
    }

    package func answer(to operation: Operation, refusal: RaftError) -> Answer? { Answer(Refusal(refusal)) }

    package func answer(to operation: Operation, reading machine: Machine) -> Answer {
        guard case .query(let query) = operation else { preconditionFailure("only a query reads") }
        do { return .answer(try machine.answer(query)) } catch { return Answer(Refusal(RaftError(refusal: error))) }
    }

    package func check(_ history: [WorkloadRecord<Operation, Answer>]) {
        log?.check(history)
        for watcher in watchers { watcher.checkAtEnd() }
    }
}

extension KeyValueWorkload.Answer {
    init(_ refusal: Refusal) { self = .refused(refusal.code, refusal.revision) }
}

/// A state machine with the interface of the key-value store.
package protocol KeyValueLike: StateMachine
where Command == KeyValueCommand, Output == KeyValueOutput, Query == KeyValueQuery, Answer == KeyValueAnswer {}

extension KeyValueMachine: KeyValueLike {}

/// The situations that must occur in a few seeds of the key-value workload, or it proves less than it seems to.
package enum KeyValueSituation: String, CaseIterable {
    case severalKeysChanged = "transactions that change several keys"
    case comparisonFailed = "transactions whose comparisons fail"
    case readOfThePast = "reads of the past"
    case readCompacted = "reads refused as compacted"
    case compactedByCommand = "compactions by command"
    case compactedByLimit = "compactions by age or size"
    case leaseRenewed = "leases renewed"
    case leaseExpired = "leases expired"
    case keysExpired = "leases expired with keys"
    case watchEvents = "updates with events"
    case watchProgress = "updates with progress"
    case watchCompacted = "watches ended by compaction"
    case watchResumed = "streams resumed"
    case watchAcrossSnapshot = "streams across snapshots"
    case lockChangedHands = "locks that changed hands"
    case lockTakenOver = "locks taken from a holder that still works"
    case lockLost = "locks lost"
}

extension SimulatedWorld {
    func count(_ situation: KeyValueSituation) { count(situation.rawValue) }
}
