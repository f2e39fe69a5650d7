import RaftCore
import RaftPlatform

extension StateMachineTrial {
    func equalViews() throws {
        let views = try (0..<3).map { _ in try view(of: machine(after: loggedSteps())) }
        let bytes = try views[0].bytes()
        guard try views[0].bytes() == bytes else {
            throw failure("writing the same snapshot twice gave different bytes")
        }
        for view in views.dropFirst() {
            let other = try view.bytes()
            guard other == bytes else {
                throw failure("the snapshots of two state machines differ \(place(other, bytes))")
            }
        }
    }

    /// `raftctl verify` compares members that have applied the log, and members that were restored.
    func equalDigests() throws {
        let steps = loggedSteps()
        let half = steps.count / 2
        func digest(_ machine: Machine) throws -> [UInt8] { try view(of: machine).bytesForDigest() }
        let expected = try digest(machine(after: steps))
        let again = try digest(machine(after: loggedSteps()))
        guard again == expected else {
            throw failure("`writeForDigest` of two state machines differs \(place(again, expected))")
        }
        for cut in [steps.count, half] {
            var restored = suite.makeFirst()
            try restored.restore(from: SnapshotSource(try view(of: machine(after: steps[..<cut])).bytes()))
            for step in steps[cut...] { _ = try apply(step, to: &restored) }
            let found = try digest(restored)
            guard found == expected else {
                throw failure("`writeForDigest` differs after a restore to command \(cut), \(place(found, expected))")
            }
        }
    }

    func viewsStay() throws {
        let steps = loggedSteps()
        let half = steps.count / 2
        var machine = try machine(after: steps[..<half])
        // One is written before the state machine continues, one meanwhile, one afterwards.
        let bytes = try view(of: machine).bytes()
        let beside = try view(of: machine)
        let later = try view(of: machine)
        let found = Shared<String?>(nil)
        let writer = WorkerThread {
            do {
                for _ in 0..<3 {
                    if try beside.bytes() != bytes { found.value = "its bytes differ" }
                }
            } catch {
                found.value = "\(error)"
            }
        }
        for step in steps[half...] { _ = try apply(step, to: &machine) }
        writer.stopAndJoin()
        if let problem = found.value {
            throw failure(
                "a snapshot that was taken after command \(half) was written while more commands were applied: "
                    + "\(problem)"
            )
        }
        let now = try later.bytes()
        guard now == bytes else {
            throw failure(
                "a snapshot that was taken after command \(half) changed with the state machine \(place(now, bytes))")
        }
    }

    func restoring() throws {
        let steps = loggedSteps()
        // The state before the first command has a snapshot too.
        for cut in Set([0, steps.count / 2]).sorted() {
            let original = try machine(after: steps[..<cut])
            let body = try view(of: original).bytes()
            guard try view(of: original).bytes(pieceSize: 1) == body else {
                throw failure("a snapshot has different bytes when it is written in small pieces")
            }
            // Restored are a new state machine and one that has applied other commands.
            for (name, others, pieceSize) in [
                ("a new state machine", [], Int.max), ("a used state machine", steps[cut...], 7),
            ] {
                let before = try machine(after: others)
                var restored = before
                let source = SnapshotSource(body, pieceSize: pieceSize)
                do {
                    try restored.restore(from: source)
                } catch {
                    throw failure("\(name) cannot be restored to the state after command \(cut): \(error)")
                }
                guard source.remaining == 0 else {
                    throw failure("\(name) left \(source.remaining) bytes of a snapshot unread")
                }
                try compare(restored, with: original, after: steps[cut...], "\(name), restored to command \(cut),")
                if let difference = suite.difference(before, try machine(after: others)) {
                    throw failure("a state machine changed when a copy of it was restored: \(difference)")
                }
            }
        }
    }

    /// Checks that a restored state machine equals the original at once, with every further command, and after them.
    private func compare(
        _ restored: Machine, with original: Machine, after steps: ArraySlice<Step>, _ name: String
    ) throws {
        var restored = restored
        var original = original
        func compareStates(_ when: String) throws {
            if let difference = suite.difference(original, restored) {
                throw failure("\(name) differs from the original \(when): \(difference)")
            }
            let one = try view(of: original).bytes()
            let other = try view(of: restored).bytes()
            guard one == other else {
                throw failure("\(name) has a different snapshot from the original \(when), \(place(other, one))")
            }
        }
        try compareStates("at once")
        for step in steps {
            let one = try apply(step, to: &original)
            let other = try apply(step, to: &restored)
            guard Machine.areEqual(one, other) else {
                throw failure("\(name) gave \(other) for \(step); the original gave \(one)")
            }
        }
        try compareStates("after the other commands")
    }

    mutating func corruptViews() throws {
        let body = try view(of: machine(after: loggedSteps())).bytes()
        for count in cuts(of: body) {
            guard case .failure = outcome(of: Array(body[..<count])) else {
                throw failure("a snapshot of \(body.count) bytes was accepted when it was cut to \(count)")
            }
            var machine = suite.make()
            guard (try? machine.restore(from: SnapshotSource(body, failingAfter: count))) == nil else {
                throw failure("a state machine was restored, though its snapshot cannot be read from byte \(count) on")
            }
        }
        guard case .failure = outcome(of: body + [0]) else {
            throw failure("a byte after the end of a snapshot was not noticed")
        }
        let trials = min(suite.options.decodings, max(64, (64 << 20) / max(1, body.count)))
        for _ in 0..<trials {
            let bytes = random.corrupt(oneOf: [body])
            let first = outcome(of: bytes)
            guard outcome(of: bytes, pieceSize: 1) == first else {
                throw failure("restoring from the same \(bytes.count) bytes gave a different result the second time")
            }
        }
    }

    /// Returns the lengths to which a body is cut: all, or many of a large one.
    private mutating func cuts(of body: [UInt8]) -> [Int] {
        guard body.count > 512 else { return Array(body.indices) }
        let inside = (0..<128).map { _ in random.index(below: body.count) }
        return Array(0..<256) + inside + Array((body.count - 128)..<body.count)
    }

    /// Returns the snapshot of a state machine that was restored from `body`, or the text of the error.
    private func outcome(of body: [UInt8], pieceSize: Int = .max) -> Result<[UInt8], ErrorText> {
        Result {
            var machine = suite.make()
            try machine.restore(from: SnapshotSource(body, pieceSize: pieceSize))
            return try view(of: machine).bytes()
        }.mapError { ErrorText("\($0)") }
    }

    /// - Throws: `CheckSkipped` if the state machine does not support snapshots.
    private func view(of machine: Machine) throws -> any SnapshotView {
        if let view = try machine.snapshot() { return view }
        if try suite.make().snapshot() == nil { throw CheckSkipped("the state machine does not support snapshots") }
        throw failure("the state machine takes a snapshot at first, but not after these commands")
    }

    /// Returns where two bodies differ, in words.
    private func place(_ one: [UInt8], _ other: [UInt8]) -> String {
        let same = zip(one, other).prefix { $0 == $1 }.count
        return "from byte \(same) of \(one.count) and \(other.count) on"
    }
}
