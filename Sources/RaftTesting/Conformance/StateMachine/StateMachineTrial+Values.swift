import RaftCore
import RaftPlatform

extension StateMachineTrial {
    func refusals() throws { _ = try machine(after: steps()) }

    func equalOutputs() throws {
        // One state machine after the other, so that the time and what happened before differ.
        var first = suite.make()
        let original = steps()
        let outcomes = try original.map { try apply($0, to: &first) }
        for _ in 0..<2 {
            var other = suite.make()
            for (position, step) in steps().enumerated() {
                let outcome = try apply(step, to: &other)
                guard Machine.areEqual(outcome, outcomes[position]) else {
                    throw failure(
                        "\(original[position]) gave \(outcomes[position]) on one state machine and \(outcome) on "
                            + "another"
                            + usualCauses)
                }
            }
        }
    }

    func equalStates() throws {
        let one = try machine(after: steps())
        for _ in 0..<2 {
            if let difference = suite.difference(one, try machine(after: steps())) {
                throw failure("two state machines that applied the same commands differ: \(difference)\(usualCauses)")
            }
        }
    }

    func equalAnswers() throws {
        let queries = try queries()
        var one = suite.make()
        var other = suite.make()
        let all = steps()
        for (position, step) in steps().enumerated() {
            _ = try apply(all[position], to: &one)
            _ = try apply(step, to: &other)
            guard position % 10 == 9 || position == all.count - 1 else { continue }
            for query in queries {
                let first = answer(to: query, from: one)
                let second = answer(to: query, from: other)
                guard first != second else { continue }
                throw failure(
                    "\(text(of: query)) gave \(text(of: first)) on one state machine and \(text(of: second)) on another"
                        + usualCauses)
            }
        }
    }

    /// The usual reasons for a difference between state machines, as the end of a message.
    private var usualCauses: String {
        "; usual causes are the order of a dictionary or a set, the time, and random numbers"
    }

    private func text(of query: [UInt8]) -> String {
        (try? query.withUnsafeBytes { try Machine.decodeQuery($0) }).map { "query \($0)" } ?? "a query"
    }

    private func text(of answer: Result<[UInt8], ErrorText>) -> String {
        switch answer {
        case .success(let bytes):
            (try? bytes.withUnsafeBytes { try Machine.decodeAnswer($0) }).map { "\($0)" } ?? "\(bytes)"
        case .failure(let error): "the error “\(error.text)”"
        }
    }

    func throughTheLog() throws {
        var direct = suite.make()
        var logged = suite.make()
        for step in loggedSteps() {
            var decoded = step
            decoded.command = try Machine.encoded(step.command).withUnsafeBytes { try Machine.decodeCommand($0) }
            let one = try apply(step, to: &direct)
            let other = try apply(decoded, to: &logged)
            guard Machine.areEqual(one, other) else {
                throw failure("\(step) gave \(one), and \(other) after it was encoded and decoded")
            }
        }
        if let difference = suite.difference(direct, logged) {
            throw failure("the state differs when the commands were encoded and decoded: \(difference)")
        }
    }

    func refusedChangesNothing() throws {
        var machine = suite.make()
        // Gets an entry without a command in place of each refused one.
        var other = suite.make()
        for step in steps() {
            guard case .failure = try apply(step, to: &machine) else {
                _ = try apply(step, to: &other)
                continue
            }
            other.advance(to: step.entry)
            if let difference = suite.difference(machine, other) {
                throw failure("\(step) was refused and changed the state: \(difference)")
            }
        }
    }

    func copiesStay() throws {
        let steps = steps()
        let half = steps.count / 2
        var machine = try machine(after: steps[..<half])
        let copy = machine
        for step in steps[half...] { _ = try apply(step, to: &machine) }
        if let difference = suite.difference(copy, try self.machine(after: steps[..<half])) {
            throw failure("a copy that was made after command \(half) changed with the state machine: \(difference)")
        }
    }

    func originalsStay() throws {
        let steps = steps()
        let half = steps.count / 2
        let machine = try machine(after: steps[..<half])
        var copy = machine
        for step in steps[half...] { _ = try apply(step, to: &copy) }
        if let difference = suite.difference(machine, try self.machine(after: steps[..<half])) {
            throw failure("the state machine changed with a copy that was made after command \(half): \(difference)")
        }
    }

    func skipping() throws {
        var plain = suite.make()
        var skipping = suite.make()
        for (position, step) in steps().enumerated() {
            if position.isMultiple(of: 2) {
                skipping.advance(to: EntryPosition.beforeCommand(positions[position], version: Machine.version))
            }
            let one = try apply(step, to: &plain)
            let other = try apply(step, to: &skipping)
            guard Machine.areEqual(one, other) else {
                throw failure("\(step) gave \(one), and \(other) with an entry without a command before it")
            }
        }
        if let difference = suite.difference(plain, skipping) {
            throw failure("entries without a command changed the state: \(difference)")
        }
    }

    func answers() throws {
        let queries = try queries()
        var asked = suite.make()
        var silent = suite.make()
        for (position, step) in steps().enumerated() {
            if position.isMultiple(of: 10) {
                for query in queries where answer(to: query, from: asked) != answer(to: query, from: asked) {
                    throw failure(
                        "the same query got a different answer the second time, before command \(position + 1)")
                }
            }
            let one = try apply(step, to: &asked)
            let other = try apply(step, to: &silent)
            guard Machine.areEqual(one, other) else {
                throw failure("\(step) gave \(one), and \(other) on a state machine that was not queried before")
            }
        }
        if let difference = suite.difference(asked, silent) {
            throw failure("queries changed the state: \(difference)")
        }
    }

    /// A data race may show here as a difference. The thread sanitizer finds it for certain.
    func readersBeside() throws {
        let steps = steps()
        let half = steps.count / 2
        var machine = try machine(after: steps[..<half])
        let copy = machine
        let expected = try self.machine(after: steps[..<half])
        let difference = suite.difference
        let found = Shared<String?>(nil)
        let isApplying = Shared(true)
        // Reads for as long as commands are applied, and once afterwards, however the threads are scheduled.
        let reader = WorkerThread {
            var isLast = false
            while !isLast, found.value == nil {
                isLast = !isApplying.value
                found.value = difference(copy, expected)
            }
        }
        let applying = Result { for step in steps[half...] { _ = try apply(step, to: &machine) } }
        isApplying.value = false
        reader.stopAndJoin()
        try applying.get()
        if let difference = found.value {
            throw failure("a copy that another thread read changed with the state machine: \(difference)")
        }
    }
}
