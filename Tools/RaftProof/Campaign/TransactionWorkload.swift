package import RaftCore
package import RaftSimulation
package import RaftTesting

/// Transactions that read, compute and write, beside the ordinary clients and timers of the registers (rule P11).
///
/// As in the SQL state machine, the state counts its commands, and a transaction is applied only if the count is still
/// its `base`. Most transactions hold the write lock. The others are optimistic, so that only `base` protects them.
/// A whole transaction is first an ordinary command, which computes in `apply`, and takes the lock only if that fails.
///
/// The history is strictly serializable if each transaction reads a state that is at least as new as its start, and
/// takes effect on exactly the values that it has read.
package final class TransactionWorkload: Workload {
    /// The situations that a campaign must reach.
    package enum Situation: String, CaseIterable {
        case committedWithLock, committedWithoutLock, conflict, lockExpired, leadershipLostWithLock
        case committedWhole, committedAfterFallback
    }

    private enum Kind { case optimistic, locking, whole }

    /// The values that a transaction reads.
    struct Values: Hashable {
        var register: UInt64?
        /// A hash of all transactions so far, and of the registers that they have read.
        var ledger: UInt64 = 0
    }

    struct Transaction {
        var base: UInt64
        /// The values from which `ledger` was computed. Only the oracle looks at them.
        var read: Values
        var ledger: UInt64
        var hasLock: Bool
    }

    package struct Machine: StateMachine {
        package struct Command: Sendable {
            var ordinary: TimedRegisterWorkload.Machine.Command?
            var transaction: Transaction?
            /// The number of a whole transaction, also if it has fallen back to the lock; zero for other commands.
            var whole: UInt64 = 0
        }

        let checksBase: Bool
        private(set) var timed = TimedRegisterWorkload.Machine()
        /// The number of commands that have succeeded.
        private(set) var count: UInt64 = 0
        private var ledger: UInt64 = 0

        init(checksBase: Bool) { self.checksBase = checksBase }

        var values: Values { Values(register: timed.registers.registers[0], ledger: ledger) }

        package var nextTimer: CommandTimer<Command>? {
            timed.nextTimer.map { CommandTimer(at: $0.deadline, Command(ordinary: $0.command)) }
        }

        /// Returns the output of an ordinary command, or whether a transaction was applied.
        package mutating func apply(_ command: Command, at entry: EntryPosition) -> Bool {
            if let transaction = command.transaction {
                guard transaction.base == count || !checksBase else { return false }
                ledger = transaction.ledger
            } else if command.whole != 0 {
                // This stands for a result that is too large for a command.
                guard !count.isMultiple(of: 3) else { return false }
                ledger = (ledger &* 31 &+ (values.register ?? 0)) ^ command.whole
            }
            count += 1
            return command.ordinary.map { timed.apply($0, at: entry) } ?? true
        }

        package func answer(_ query: Bool) -> [UInt64?] { [count, values.register, ledger] }

        package static func traits(of command: Command) -> CommandTraits {
            CommandTraits(needsWriteLock: command.transaction?.hasLock == true)
        }

        package func snapshot() -> (any SnapshotView)? { View(machine: self) }

        private struct View: SnapshotView {
            let machine: Machine
            var hasReproducibleDigest: Bool { true }

            func write(to sink: SnapshotSink) throws {
                try sink.write(machine.count)
                try sink.write(machine.ledger)
                try machine.timed.snapshot()?.write(to: sink)
            }
        }

        package mutating func restore(from source: SnapshotSource) throws {
            count = try source.read()
            ledger = try source.read()
            try timed.restore(from: source)
        }

        /// Encodes a command. An ordinary one has no prefix, so that the simulator can propose its own.
        package static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) {
            if let ordinary = command.ordinary {
                return TimedRegisterWorkload.Machine.encodeCommand(ordinary, into: &bytes)
            }
            var words = [command.whole, 0]
            if let transaction = command.transaction {
                let read = transaction.read
                words[1] = transaction.hasLock ? 1 : 0
                words += [transaction.base, read.register ?? .max, read.ledger, transaction.ledger]
            }
            words.withUnsafeBytes { bytes += $0 }
        }

        package static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Command {
            func word(_ position: Int) -> UInt64 { bytes.loadUnaligned(fromByteOffset: 8 * position, as: UInt64.self) }
            if bytes.count == 16 { return Command(whole: word(0)) }
            guard bytes.count == 48 else {
                return Command(ordinary: try TimedRegisterWorkload.Machine.decodeCommand(bytes))
            }
            let read = Values(register: word(3) == .max ? nil : word(3), ledger: word(4))
            return Command(
                transaction: Transaction(base: word(2), read: read, ledger: word(5), hasLock: word(1) == 1),
                whole: word(0))
        }
    }

    package typealias Operation = RegisterWorkload.Operation
    package typealias Answer = (register: RegisterWorkload.Answer, rangEarly: Bool)

    private var ordinary = TimedRegisterWorkload(registers: RegisterWorkload(keys: 2))
    private let checksBase: Bool
    private let fallsBackAfterUnknown: Bool
    private var lastWhole: UInt64 = 0
    private var committedWholes: Set<UInt64> = []
    /// The state after the last command that any node has applied.
    private var latest = (index: LogIndex.zero, count: UInt64(0), values: Values())

    /// - Parameters:
    ///   - checksBase: False to break the state machine on purpose.
    ///   - fallsBackAfterUnknown: True to break the clients of whole transactions on purpose.
    package init(checksBase: Bool = true, fallsBackAfterUnknown: Bool = false) {
        self.checksBase = checksBase
        self.fallsBackAfterUnknown = fallsBackAfterUnknown
    }

    package func makeMachine() -> Machine { Machine(checksBase: checksBase) }

    // MARK: Transactions

    package func start(in world: SimulatedWorld<Machine>) {
        world.observeCommands { [unowned self, unowned world] in check($0, in: world) }
        for kind in [Kind.optimistic, .locking, .locking, .locking, .whole, .whole] {
            scheduleTransaction(kind, of: world.makeActor(), in: world)
        }
    }

    private func check(_ applied: AppliedCommand<Machine>, in world: SimulatedWorld<Machine>) {
        let index = applied.position.index
        guard index > latest.index else { return }
        defer { latest = (index, applied.machine.count, applied.machine.values) }
        if applied.command.whole != 0, applied.result == .success(true) {
            let situation: Situation = applied.command.transaction == nil ? .committedWhole : .committedAfterFallback
            world.count(situation.rawValue)
            if !committedWholes.insert(applied.command.whole).inserted {
                world.fail("serializability", "entry \(index) commits transaction \(applied.command.whole) again")
            }
        }
        guard let transaction = applied.command.transaction else { return }
        if transaction.hasLock, transaction.base != latest.count {
            world.fail("P11", "the holder of entry \(index) saw \(transaction.base) of \(latest.count) commands")
        }
        guard applied.result == .success(true) else { return world.count(Situation.conflict.rawValue) }
        world.count((transaction.hasLock ? Situation.committedWithLock : .committedWithoutLock).rawValue)
        if transaction.read != latest.values {
            world.fail("serializability", "entry \(index) has read \(transaction.read), but finds \(latest.values)")
        }
    }

    private func scheduleTransaction(
        _ kind: Kind, of actor: SimulatedActor<Machine>, in world: SimulatedWorld<Machine>
    ) {
        let pause = actor.random.next(in: actor.random.chance(500) ? 0...5 : 0...1500)
        actor.after(.milliseconds(pause)) { [unowned self] in
            guard !world.isEnding else { return }
            let next = { [unowned self] in scheduleTransaction(kind, of: actor, in: world) }
            switch kind {
            case .optimistic: runWithoutLock(actor, then: next)
            case .locking: runWithLock(actor, in: world, then: next)
            case .whole: runWhole(actor, in: world, then: next)
            }
        }
    }

    private func runWhole(
        _ actor: SimulatedActor<Machine>, in world: SimulatedWorld<Machine>, then next: @escaping () -> Void
    ) {
        lastWhole += 1
        actor.propose(Machine.Command(whole: lastWhole)) { [unowned self, whole = lastWhole] result in
            switch result {
            case .success(true): next()
            case .failure(let error) where error.outcome != .rejected && !fallsBackAfterUnknown: next()
            default: runWithLock(actor, whole: whole, in: world, then: next)
            }
        }
    }

    private func runWithoutLock(_ actor: SimulatedActor<Machine>, then next: @escaping () -> Void) {
        actor.query(true) { result in
            guard case .success(let state) = result, let count = state[0], let ledger = state[2] else { return next() }
            let values = Values(register: state[1], ledger: ledger)
            actor.propose(Self.command(base: count, read: values, hasLock: false, &actor.random)) { _ in next() }
        }
    }

    private func runWithLock(
        _ actor: SimulatedActor<Machine>, whole: UInt64 = 0, in world: SimulatedWorld<Machine>,
        then next: @escaping () -> Void
    ) {
        var options = WriteLockOptions()
        options.waitTimeout = .seconds(3)
        options.idleTimeout = .milliseconds(300)
        options.holdTimeout = .milliseconds(600)
        options.uncontendedIdleTimeout = .seconds(1)
        let mustSee = latest.count
        actor.acquireWriteLock(options) { result in
            guard case .success(let lock) = result else { return next() }
            lock.read { result in
                if case .success(let state) = result, state.count < mustSee {
                    world.fail("P11", "a holder reads \(state.count) commands, but \(mustSee) preceded its request")
                }
                guard case .success(let state) = result, !actor.random.chance(100) else {
                    lock.release()
                    return next()
                }
                var command = Self.command(base: state.count, read: state.values, hasLock: true, &actor.random)
                command.whole = whole
                actor.after(.milliseconds(actor.random.next(in: actor.random.chance(100) ? 0...1200 : 0...30))) {
                    lock.propose(command) { result in
                        if case .failure(let error) = result, error.outcome == .rejected {
                            if error.code == .timedOut { world.count(Situation.lockExpired.rawValue) }
                            if error.code == .notLeader { world.count(Situation.leadershipLostWithLock.rawValue) }
                        }
                        next()
                    }
                }
            }
        }
    }

    private static func command(base: UInt64, read: Values, hasLock: Bool, _ random: inout SeededRandom)
        -> Machine.Command
    {
        let ledger = (read.ledger &* 31 &+ (read.register ?? 0)) ^ random.next()
        return Machine.Command(transaction: Transaction(base: base, read: read, ledger: ledger, hasLock: hasLock))
    }

    // MARK: Ordinary clients

    package func nextOperation(of client: Int, using random: inout SeededRandom) -> Operation {
        ordinary.nextOperation(of: client, using: &random)
    }

    package func command(for operation: Operation) -> Machine.Command? {
        ordinary.command(for: operation).map { Machine.Command(ordinary: $0) }
    }

    package func answer(to operation: Operation, output: Bool) -> Answer {
        ordinary.answer(to: operation, output: output)
    }

    package func answer(to operation: Operation, reading machine: Machine) -> Answer {
        ordinary.answer(to: operation, reading: machine.timed)
    }

    package func check(_ history: [WorkloadRecord<Operation, Answer>]) throws { try ordinary.check(history) }
}
