import RaftCore
import RaftMembership

// Checks of a state machine that uses the log's time (rules K3, K4).
extension StateMachineTrial {
    private func failure(_ message: String, after steps: some Sequence<Step>) -> ConformanceFailure {
        failure(message, history: steps.map { "at \($0.entry.time) \($0.isTimer ? "timer" : "apply") \($0.command)" })
    }

    /// Returns the commands with times, and between them those of timers, as a leader proposes them: often late.
    private mutating func timedHistory() throws -> [Step] {
        var machine = suite.make()
        var steps: [Step] = []
        var time = Duration.zero
        func append(_ command: Machine.Command, isTimer: Bool, _ trial: Self) throws {
            let entry = EntryPosition(index: LogIndex(UInt64(steps.count + 2)), time: time, version: Machine.version)
            steps.append(Step(entry: entry, command: command, isTimer: isTimer))
            try trial.apply(steps[steps.count - 1], to: &machine)
        }
        for command in loggedCommands() {
            // Either to the next deadline, or by up to a quarter of a minute.
            time =
                random.chance(100)
                ? max(time, machine.nextTimer?.deadline ?? time) : time + .milliseconds(1 << random.index(below: 15))
            var repeats = 0
            while let timer = machine.nextTimer, timer.deadline <= time, repeats > 0 || random.chance(700) {
                guard let logged = try? Machine.encoded(timer.command).withUnsafeBytes(Machine.decodeCommand) else {
                    throw failure("the timer's command \(timer.command) cannot be encoded and decoded", after: steps)
                }
                try append(logged, isTimer: true, self)
                repeats = machine.nextTimer?.deadline == timer.deadline ? repeats + 1 : 0
                guard repeats < 100 else {
                    throw failure("100 commands of the timer left its deadline at \(timer.deadline)", after: steps)
                }
            }
            try append(command, isTimer: false, self)
        }
        return steps
    }

    mutating func timersMoveOn() throws { _ = try timedHistory() }

    mutating func timersRepeated() throws {
        let steps = try timedHistory()
        var machine = suite.make()
        var earlier: [Machine.Command] = []
        for (position, step) in steps.enumerated() {
            // Also a command that was on its way while another one moved the deadline.
            if let timer = machine.nextTimer, timer.deadline <= step.entry.time { earlier.append(timer.command) }
            try apply(step, to: &machine)
            guard !earlier.isEmpty, machine.nextTimer.map({ $0.deadline > step.entry.time }) ?? true else { continue }
            let next = EntryPosition(index: step.entry.index.next, time: step.entry.time, version: Machine.version)
            let late = Step(entry: next, command: earlier[random.index(below: earlier.count)], isTimer: true)
            var with = machine
            var without = machine
            try apply(late, to: &with)
            without.advance(to: next)
            if let difference = suite.difference(without, with) {
                throw failure(
                    "a timer's command changed the state while nothing was due: \(difference)",
                    after: steps[...position] + [late])
            }
        }
    }

    mutating func equalTimers() throws {
        let steps = try timedHistory()
        var one = suite.make()
        var other = suite.make()
        for (position, step) in steps.enumerated() {
            let outcomes = (try apply(step, to: &one), try apply(step, to: &other))
            if position % 50 == 25, let view = try other.snapshot() {
                other = suite.makeFirst()
                try other.restore(from: SnapshotSource(try view.bytes()))
            }
            let deadlines = [one, other].map { $0.nextTimer.map { "\($0.deadline)" } ?? "none" }
            let difference =
                !Machine.areEqual(outcomes.0, outcomes.1)
                ? "the outputs \(outcomes.0) and \(outcomes.1)"
                : deadlines[0] != deadlines[1]
                    ? "the deadlines \(deadlines[0]) and \(deadlines[1])"
                    : position % 10 == 6 ? suite.difference(one, other) : nil
            if let difference { throw failure("two nodes differ: \(difference)", after: steps[...position]) }
        }
    }
}
