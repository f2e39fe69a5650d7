import RaftCore
import RaftMembership

/// A former release of the state machine under test.
struct FormerRelease: Sendable {
    let make: @Sendable () -> any StateMachine
    let version: Int
    /// Decodes a command, and returns it as the former release encodes it.
    let encodeAgain: @Sendable ([UInt8]) throws -> [UInt8]

    init<Former: StateMachine>(_ make: @escaping @Sendable () -> Former) {
        self.make = { make() }
        version = Former.version
        encodeAgain = { command in
            try Former.encoded(try command.withUnsafeBytes { try Former.decodeCommand($0) })
        }
    }
}

// Two releases side by side, as in a rolling upgrade (rule C10).
extension StateMachineTrial {
    private struct SharedCommand {
        var text: String
        var bytes: [UInt8]
        /// The command as the former release encodes it.
        var formerBytes: [UInt8]
    }

    func formerOutputs() throws {
        let former = try former()
        var old = former.make()
        var new = suite.makeFirst()
        for command in try commands(knownTo: former) {
            // Each release decodes what the other has encoded.
            let one = try old.outcome(of: command.bytes, in: former.version)
            let other = try new.outcome(of: command.formerBytes, in: former.version)
            guard one == other else {
                throw failure("\(command.text) gave \(one) in the former release, and \(other) in this one")
            }
        }
    }

    func formerSnapshots() throws {
        let former = try former()
        let version = former.version
        let commands = try commands(knownTo: former)
        let half = commands.count / 2
        var old = former.make()
        var new = suite.makeFirst()
        for command in commands[..<half] {
            _ = try old.outcome(of: command.bytes, in: version)
            _ = try new.outcome(of: command.bytes, in: version)
        }
        // Each release is restored from the other's snapshot.
        let oldBody = try body(of: old, in: version)
        let newBody = try body(of: new, in: version)
        var oldCopy = former.make()
        var newCopy = suite.makeFirst()
        do {
            try oldCopy.restore(from: SnapshotSource(newBody, version: version))
        } catch {
            throw failure("the former release cannot read a snapshot of this one for version \(version): \(error)")
        }
        do {
            try newCopy.restore(from: SnapshotSource(oldBody, version: version))
        } catch {
            throw failure("a snapshot of the former release cannot be read: \(error)")
        }
        for command in commands[half...] {
            let expected = try old.outcome(of: command.bytes, in: version)
            let outcomes = [
                try oldCopy.outcome(of: command.bytes, in: version), try new.outcome(of: command.bytes, in: version),
                try newCopy.outcome(of: command.bytes, in: version),
            ]
            guard outcomes.allSatisfy({ $0 == expected }) else {
                throw failure(
                    "\(command.text) gave \(expected), and \(outcomes) after each release has read the other's snapshot"
                )
            }
        }
        // Now the new version is in use.
        for command in loggedCommands() {
            let bytes = try Machine.encoded(command)
            let one = try new.outcome(of: bytes, in: Machine.version)
            let other = try newCopy.outcome(of: bytes, in: Machine.version)
            guard one == other else {
                throw failure("\(command) gave \(one), and \(other) on a state machine that has read a former snapshot")
            }
        }
        if let difference = suite.difference(new, newCopy) {
            throw failure("a state machine that has read a former snapshot differs: \(difference)")
        }
    }

    private func former() throws -> FormerRelease {
        guard let former = suite.former else { throw CheckSkipped("the suite was given no former release") }
        return former
    }

    /// Returns the commands that need no later version than the former release has.
    private func commands(knownTo former: FormerRelease) throws -> [SharedCommand] {
        var found: [SharedCommand] = []
        for command in loggedCommands() where Machine.traits(of: command).version <= former.version {
            let bytes = try Machine.encoded(command)
            do {
                found.append(
                    SharedCommand(text: "\(command)", bytes: bytes, formerBytes: try former.encodeAgain(bytes)))
            } catch {
                throw failure("\(command) needs a new version: the former release cannot decode it: \(error)")
            }
        }
        return found
    }

    private func body(of machine: some StateMachine, in version: Int) throws -> [UInt8] {
        guard let view = try machine.snapshot() else {
            throw CheckSkipped("the state machine does not support snapshots")
        }
        return try view.bytes(version: version)
    }
}

extension StateMachine {
    /// Applies an encoded command while `version` is in use.
    /// - Returns: The encoded output, or the refusal.
    fileprivate mutating func outcome(of command: [UInt8], in version: Int) throws -> Result<[UInt8], CommandRefused> {
        advance(to: EntryPosition(index: 1, version: version))
        return try outcome(ofEncoded: command)
    }

    /// Applies an encoded command, and returns the encoded output or the refusal.
    mutating func outcome(ofEncoded command: [UInt8]) throws -> Result<[UInt8], CommandRefused> {
        var bytes: [UInt8] = []
        do {
            try command.withUnsafeBytes { command in
                try _apply(encoded: command) { output in bytes = (try? Self.encoded(output: output)) ?? [] }
            }
            return .success(bytes)
        } catch let refusal as CommandRefused {
            return .failure(refusal)
        }
    }
}
