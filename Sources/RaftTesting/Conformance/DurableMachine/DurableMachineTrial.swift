import Glibc
import RaftCore
import RaftMembership

/// One check of a durable state machine in a directory of its own.
final class DurableMachineTrial<Machine: DurableStateMachine> {
    /// The content of a transaction.
    struct Transaction {
        var state: DurableState
        /// Compares a state machine with the one that was made durable.
        var difference: (Machine) -> String?
    }

    private let suite: DurableMachineConformance<Machine>
    private let property: ConformanceProperty
    private let scratch: ScratchDirectory
    private let commands: [Machine.Command]
    private var random: SeededRandom
    private var machine: Machine
    private var index: LogIndex = 0
    /// The last transaction.
    private var saved: Transaction
    /// The commands since then.
    private var unsaved: [(command: Machine.Command, outcome: Machine.Outcome)] = []
    private var history: [String] = []

    private var directory: String { scratch.path + "/data" }

    init(_ suite: DurableMachineConformance<Machine>, _ property: ConformanceProperty) throws {
        self.suite = suite
        self.property = property
        var random = SeededRandom(seed: suite.options.seed)
        commands = (0..<suite.options.commands).map { _ in suite.command(&random) }
        self.random = random
        scratch = try ScratchDirectory("machine")
        mkdir(scratch.path + "/data", 0o700)
        do {
            machine = try suite.open(scratch.path + "/data")
        } catch {
            throw ConformanceFailure(property, "a new state machine cannot be opened: \(error)")
        }
        saved = Transaction(state: .initial, difference: suite.remember(machine))
    }

    private func failure(_ message: String) -> ConformanceFailure {
        ConformanceFailure(property, message, history: history)
    }

    // MARK: Properties

    func newMachine() throws {
        if let difference = try difference(of: machine, from: saved) { throw failure(difference) }
    }

    func savedState(_ steps: [DurableMachineStep]) throws {
        for step in steps {
            try run(step)
            if case .save = step { try checkFiles("after makeDurable") }
        }
    }

    func unsavedCommands(_ steps: [DurableMachineStep]) throws {
        for step in steps {
            try run(step)
            if case .apply = step { try checkFiles("before makeDurable") }
        }
    }

    func repeatedCommands(_ steps: [DurableMachineStep]) throws {
        for step in steps {
            try run(step)
            try withMachine(on: currentFiles(), "after a restart") { restarted in
                var index = saved.state.applied
                for (command, outcome) in unsaved {
                    index = index.next
                    let again = try apply(command, to: &restarted, at: index)
                    guard Machine.areEqual(again, outcome) else {
                        throw failure(
                            "\(command) gave \(outcome), and \(again) when it was applied again after a restart")
                    }
                }
                if let difference = suite.remember(machine)(restarted) {
                    throw failure("after a restart and the same commands again, \(difference)")
                }
            }
        }
    }

    func restoredCopy(_ steps: [DurableMachineStep]) throws {
        let half = steps.count / 2
        for step in steps[..<half] { try run(step) }
        guard let view = try machine.snapshot() else {
            throw CheckSkipped("the state machine does not support snapshots")
        }
        let body = try view.bytes()
        let expected = suite.remember(machine)
        history.append("take a snapshot")
        for step in steps[half...] { try run(step) }

        history.append("restore a copy from the snapshot")
        var copy = machine
        try copy.restore(from: SnapshotSource(body))
        try checkFiles("before makeDurable")
        machine = copy
        try run(.save)
        if let difference = expected(machine) { throw failure("after makeDurable, \(difference)") }
        try checkFiles("after makeDurable")
    }

    /// Crashes the first opening and each transaction at every system call.
    func crashes(_ steps: [DurableMachineStep], isPowerLost: Bool) throws {
        // The first opening is crashed together with a transaction: a name that the opening did not sync must not
        // disappear and take the transaction with it.
        let new = scratch.path + "/new"
        mkdir(new, 0o700)
        history = ["open a new state machine, apply \(commands[0]) and make it durable"]
        try crash(in: new, isPowerLost) {
            var machine = try suite.open(new)
            _ = try apply(commands[0], to: &machine, at: 1)
            let transaction = Transaction(
                state: DurableState(applied: 1, record: [1, 2, 3]), difference: suite.remember(machine))
            try machine.makeDurable(transaction.state)
            return transaction
        }
        history = []
        for step in steps {
            guard case .save = step else {
                try run(step)
                continue
            }
            saved = try crash(in: directory, isPowerLost) {
                let transaction = nextTransaction()
                try machine.makeDurable(transaction.state)
                return transaction
            }
            unsaved = []
        }
    }

    /// Lets each system call of each transaction fail, one at a time.
    func failedSave(_ steps: [DurableMachineStep]) throws {
        for step in steps {
            if case .save = step {
                let files = try currentFiles()
                let next = nextTransaction()
                var place = 0
                while try saveWithFault(after: place, next, on: files) { place += 1 }
            }
            try run(step)
        }
    }

    // MARK: Operations

    private func run(_ step: DurableMachineStep) throws {
        switch step {
        case .apply(let number):
            let command = commands[number]
            history.append("apply \(command)")
            index = index.next
            unsaved.append((command, try apply(command, to: &machine, at: index)))
        case .save:
            let transaction = nextTransaction()
            do {
                try machine.makeDurable(transaction.state)
            } catch {
                throw failure("makeDurable threw: \(error)")
            }
            (saved, unsaved) = (transaction, [])
        }
    }

    private func apply(
        _ command: Machine.Command, to machine: inout Machine, at index: LogIndex
    ) throws -> Machine.Outcome {
        machine.advance(to: EntryPosition(index: index, version: Machine.version))
        do {
            return try machine.outcome(of: command)
        } catch {
            throw failure("\(command) threw an error other than CommandRefused: \(error)")
        }
    }

    /// Returns the transaction for the present state, with a random record.
    private func nextTransaction() -> Transaction {
        history.append("make durable up to index \(index)")
        let record = (0..<random.index(below: 200)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        return Transaction(
            state: DurableState(applied: index, record: record), difference: suite.remember(machine))
    }

    // MARK: Files

    /// Returns the files as a process leaves them that is killed now.
    private func currentFiles() throws -> DirectoryImage {
        try DirectoryImage(of: directory, skipping: suite.options.scratchFiles)
    }

    /// Calls `body` with a state machine that is opened on a copy of `files`.
    private func withMachine<Value>(
        on files: DirectoryImage, _ when: String, _ body: (inout Machine) throws -> Value
    ) throws -> Value {
        let copy = scratch.path + "/copy"
        try files.without(suite.options.scratchFiles).write(to: copy)
        defer { ScratchDirectory.remove(copy) }
        var machine: Machine
        do {
            machine = try suite.open(copy)
        } catch {
            throw failure("\(when), the state machine cannot be opened: \(error)")
        }
        return try body(&machine)
    }

    /// Checks that the files hold the last transaction and nothing else.
    private func checkFiles(_ when: String) throws {
        try withMachine(on: currentFiles(), when) { restarted in
            if let difference = try difference(of: restarted, from: saved) {
                throw failure("killed \(when) and opened again, \(difference)")
            }
        }
    }

    /// Returns the difference between a state machine that was just opened and a transaction in words; nil if there is
    /// none.
    private func difference(of machine: Machine, from transaction: Transaction) throws -> String? {
        let (found, expected) = (try machine.recoverDurableState(), transaction.state)
        guard found != expected else { return transaction.difference(machine) }
        guard let found else { return "recoverDurableState returned nil" }
        guard found.applied == expected.applied else {
            return "the applied index is \(found.applied) instead of \(expected.applied)"
        }
        return
            "the record (\(found.record.count) bytes) differs from the one that was saved (\(expected.record.count) "
            + "bytes)"
    }

    // MARK: Crashes

    /// Does `work`, which writes a transaction, and then checks what every crash during this work leaves.
    @discardableResult
    private func crash(
        in directory: String, _ isPowerLost: Bool, _ work: () throws -> Transaction
    ) throws -> Transaction {
        let options = suite.options
        let (next, states) = try CrashStates.record(
            in: directory, with: options.recorder, ignoring: options.scratchFiles, work)
        var seen: Set<DirectoryImage> = []
        func visit(_ state: CrashStates.State) throws {
            guard state.isAfterReturn || seen.insert(state.image).inserted else { return }
            try check(state.image, state.crash, expecting: state.isAfterReturn ? [next] : [next, saved])
        }
        if isPowerLost {
            var random = self.random.fork()
            try states.powerLost(most: 6, using: &random, visit)
        } else {
            try states.killed(visit)
        }
        return next
    }

    /// Checks that `files` hold one of some transactions.
    private func check(_ files: DirectoryImage, _ crash: String, expecting transactions: [Transaction]) throws {
        try withMachine(on: files, crash) { machine in
            var differences: [String] = []
            for transaction in transactions {
                guard let difference = try difference(of: machine, from: transaction) else { return }
                differences.append(difference)
            }
            throw failure("\(crash): \(differences.joined(separator: "; and for the state before, "))")
        }
    }

    /// Writes a transaction on a copy of `files`, with a system call that fails, and then cuts the power.
    /// - Returns: false if the transaction has ended before the call.
    private func saveWithFault(after place: Int, _ next: Transaction, on files: DirectoryImage) throws -> Bool {
        let options = suite.options
        let directory = scratch.path + "/failing"
        try files.write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        var machine = try suite.open(directory)
        var index = saved.state.applied
        for (command, _) in unsaved {
            index = index.next
            _ = try apply(command, to: &machine, at: index)
        }
        let before = try DirectoryImage(of: directory, skipping: options.scratchFiles)
        let inodes = before.inodes(in: directory)
        let recording = try options.recorder.startRecording(in: directory)
        defer { recording.stop() }
        recording.fail(.once(after: place))
        var hasThrown = false
        do { try machine.makeDurable(next.state) } catch { hasThrown = true }
        recording.fail(nil)
        let calls = recording.calls()
        guard let failed = calls.firstIndex(where: \.hasFailed) else { return false }
        let states = CrashStates(before: before, inodes: inodes, calls: calls)
        let what = "makeDurable \(hasThrown ? "threw" : "returned") after \(calls[failed]); then power was lost"
        var random = self.random.fork()
        try states.powerLost(from: calls.count, most: 6, using: &random) { state in
            try check(state.image, what, expecting: hasThrown ? [next, saved] : [next])
        }
        return true
    }
}
