import RaftCore

/// A former release of the state machine under test.
struct FormerRelease: Sendable {
    let codec: FormerCodec
    let make: @Sendable () -> any StateMachine
}

// Two releases side by side, as in a rolling upgrade (rule C10).
extension StateMachineTrial {
    private typealias Commands = ArraySlice<FormerCodec.Command>

    func formerOutputs(of former: FormerRelease) throws {
        var old = former.make()
        var new = suite.makeFirst()
        let first = EntryPosition.beforeCommand(0, version: former.codec.version)
        old.advance(to: first)
        new.advance(to: first)
        try apply(commands(sharedWith: former), to: &old, and: &new, former, after: [])
    }

    func formerSnapshots(of former: FormerRelease) throws {
        let version = former.codec.version
        let commands = try commands(sharedWith: former)
        var old = former.make()
        var new = suite.makeFirst()
        var restored = new
        var applied = 0
        let first = EntryPosition.beforeCommand(0, version: version)
        old.advance(to: first)
        new.advance(to: first)
        // Later commands may overwrite what a restore has lost, so states are compared at once, at several places.
        for cut in (1...4).map({ commands.count * $0 / 4 }) {
            for number in applied..<cut {
                let entry = EntryPosition.ofCommand(number, version: version)
                _ = try old.outcome(ofEncoded: commands[number].bytes, at: entry)
                _ = try new.outcome(ofEncoded: commands[number].bytes, at: entry)
            }
            applied = cut
            let history = commands[..<cut]
            let entryAtCut = EntryPosition.beforeCommand(cut, version: version)
            func restore(_ target: inout some StateMachine, from source: some StateMachine, _ problem: String) throws {
                let body = try body(of: source, in: version)
                do {
                    try target.restore(from: SnapshotSource(body, version: version))
                } catch {
                    throw failure("\(problem): \(error)", after: history)
                }
                target.advance(to: entryAtCut)
            }
            func compare(_ copy: some StateMachine, _ name: String) throws {
                let difference =
                    (copy as? Machine).flatMap { suite.difference($0, new) }.map { "the states diverge: \($0)" }
                    ?? difference(ofAnswers: copy, from: old, former)
                if let difference { throw failure("\(name), \(difference)", after: history) }
            }
            new.advance(to: entryAtCut)
            old.advance(to: entryAtCut)

            restored = suite.makeFirst()
            try restore(&restored, from: old, "a snapshot of the former release cannot be read")
            try compare(restored, "after this release has restored a snapshot of the former one")

            var oldRestored = former.make()
            try restore(
                &oldRestored, from: new, "the former release cannot read a snapshot of this one for version \(version)")
            try compare(oldRestored, "after the former release has restored a snapshot of this one")

            // The suite can see the state of the former release only through this one.
            var returned = suite.makeFirst()
            try restore(&returned, from: oldRestored, "a snapshot of the former release cannot be read")
            try compare(returned, "after a snapshot has passed through the former release and back")

            // Outputs also show a state that `state` and the queries leave out.
            var next = restored
            try apply(commands[cut...].prefix(commands.count / 4), to: &oldRestored, and: &next, former, after: history)
        }
        // Now the new version is in use.
        let upgrade = commands.count + 1
        new.advance(to: EntryPosition.beforeCommand(upgrade, version: Machine.version))
        restored.advance(to: EntryPosition.beforeCommand(upgrade, version: Machine.version))
        for (number, command) in loggedCommands().enumerated() {
            let bytes = try Machine.encoded(command)
            let entry = EntryPosition.ofCommand(upgrade + number, version: Machine.version)
            let one = try new.outcome(ofEncoded: bytes, at: entry)
            let other = try restored.outcome(ofEncoded: bytes, at: entry)
            guard one == other else {
                throw failure("\(command) gave \(one), and \(other) on a state machine that has read a former snapshot")
            }
        }
        if let difference = suite.difference(new, restored) {
            throw failure("a state machine that has read a former snapshot differs: \(difference)")
        }
    }

    /// Applies commands in both releases, and compares outputs and answers after each.
    private func apply(
        _ commands: Commands, to old: inout any StateMachine, and new: inout Machine, _ former: FormerRelease,
        after history: Commands
    ) throws {
        for (position, command) in zip(commands.indices, commands) {
            let entry = EntryPosition.ofCommand(position, version: former.codec.version)
            let one = try old.outcome(ofEncoded: command.bytes, at: entry)
            let other = try new.outcome(ofEncoded: command.bytes, at: entry)
            let difference =
                one != other
                ? "\(command.text) gave \(one) in the former release, and \(other) in this one"
                : difference(ofAnswers: new, from: old, former).map { "in this release, \($0)" }
            if let difference { throw failure(difference, after: history + commands[...position]) }
        }
    }

    private func difference(
        ofAnswers machine: some StateMachine, from old: some StateMachine, _ former: FormerRelease
    ) -> String? {
        FormerCodec.difference(
            former.codec.answers(of: machine, to: suite.queries), from: former.codec.answers(of: old, to: suite.queries)
        )
    }

    private func failure(_ message: String, after commands: Commands) -> ConformanceFailure {
        failure(message, history: commands.map { "apply \($0.text)" })
    }

    /// Returns the commands of both releases that can be in the log while the former version is in use.
    private func commands(sharedWith former: FormerRelease) throws -> Commands {
        var commands: Commands = []
        for (position, command) in zip(positions, self.commands()) where (try? Machine.encoded(command)) != nil {
            // A seed for each position, so that a shorter history keeps the remaining commands.
            var random = random
            random = SeededRandom(seed: random.next() &+ UInt64(position))
            commands += try former.codec.sharedCommands(for: command, in: self, using: &random)
        }
        return commands
    }

    private func body(of machine: some StateMachine, in version: Int) throws -> [UInt8] {
        guard let view = try machine.snapshot() else {
            throw CheckSkipped("the state machine does not support snapshots")
        }
        return try view.bytes(version: version)
    }
}

extension StateMachine {
    /// Applies an encoded command, and returns the encoded output or the refusal.
    mutating func outcome(
        ofEncoded command: [UInt8], at entry: EntryPosition
    ) throws -> Result<[UInt8], PortableRefusal> {
        var bytes: [UInt8] = []
        do {
            try command.withUnsafeBytes { command in
                try _apply(encoded: command, at: entry) { output in bytes = (try? Self.encoded(output: output)) ?? [] }
            }
            return .success(bytes)
        } catch {
            return .failure(PortableRefusal(try refusal(for: error)))
        }
    }
}
