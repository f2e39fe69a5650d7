import RaftTesting
import TestHelpers
import Testing

@testable import RaftSimulation

@Suite("The linearizability checker")
struct LinearizabilityCheckerTests {
    private static func write(
        _ value: String?, by process: Int, from invoked: UInt64, to returned: UInt64?, key: String = "x"
    ) -> HistoryOperation {
        HistoryOperation(process: process, key: key, action: .write(value), invoked: invoked, returned: returned)
    }

    private static func read(
        _ value: String?, by process: Int, from invoked: UInt64, to returned: UInt64?, key: String = "x"
    ) -> HistoryOperation {
        HistoryOperation(process: process, key: key, action: .read(value), invoked: invoked, returned: returned)
    }

    private func check(_ operations: [HistoryOperation], initial: [String: String] = [:]) -> Verdict {
        LinearizabilityChecker().check(operations, initial: initial)
    }

    @Test(
        "It agrees with a search of every order, on thousands of small histories",
        arguments: 0..<(isProving ? 20 : 2) as Range<UInt64>)
    func agreesWithExhaustiveSearch(block: UInt64) {
        var verdicts = [0, 0]
        for offset in 0..<500 {
            let seed = block * 500 + UInt64(offset)
            var random = SeededRandom(seed: seed)
            let operations = RandomHistory.operations(random.index(below: 6) + 1, &random)
            let initial: String? = random.chance(500) ? "1" : nil
            let expected = ExhaustiveChecker(operations: operations).isLinearizable(initial: initial)
            let verdict = check(operations, initial: initial.map { ["x": $0] } ?? [:])
            #expect(verdict.isLinearizable == expected, "seed \(seed): \(operations)")
            verdicts[expected ? 1 : 0] += 1
            var search = RegisterSearch(RegisterHistory(operations, initial: initial))
            let found = search.run(stepBudget: 100_000)
            #expect(found == (expected ? .linearizable : .notLinearizable), "seed \(seed): \(operations)")

            let plain = RegisterModel.search(operations, initial: initial)
            #expect(plain == (expected ? .linearizable : .notLinearizable), "seed \(seed): \(operations)")
            guard case .violation(let violation) = verdict else { continue }
            let reason = ExhaustiveChecker(operations: violation.operations)
            #expect(!reason.isLinearizable(initial: initial), "seed \(seed): \(violation)")
        }
        #expect(verdicts.allSatisfy { $0 > 50 }, "one verdict hardly occurs: \(verdicts)")
    }

    @Test(
        "It agrees with the plain search on larger histories, unchanged and with one changed answer",
        arguments: 0..<(isProving ? 20 : 2) as Range<UInt64>)
    func agreesWithPlainSearch(block: UInt64) {
        var violations = 0
        for offset in 0..<20 {
            var sample = SampleHistory()
            sample.seed = block * 20 + UInt64(offset)
            sample.operations = 40
            sample.clients = 5
            sample.lost = 60
            sample.values = offset % 2 == 0 ? 3 : nil
            sample.swaps = offset % 4 < 2 ? 0 : 250
            var operations = sample.make()
            #expect(check(operations) == .linearizable, "seed \(sample.seed)")
            var random = SeededRandom(seed: sample.seed)
            let index = random.index(below: operations.count)
            if case .read = operations[index].action { operations[index].action = .read("1") }
            if case .compareAndSet(let expected, let new, let did) = operations[index].action {
                operations[index].action = .compareAndSet(expected: expected, new: new, succeeded: !did)
            }
            let plain = RegisterModel.search(operations)
            guard case .undecided = plain else {
                #expect(check(operations).isLinearizable == (plain == .linearizable), "seed \(sample.seed)")
                if plain == .notLinearizable { violations += 1 }
                continue
            }
        }
        #expect(violations > 0)
    }

    @Test("A stale read is found and explained by three operations")
    func staleRead() throws {
        let operations = [
            Self.write("1", by: 1, from: 0, to: 2), Self.read("1", by: 2, from: 1, to: 4),
            Self.write("4", by: 1, from: 5, to: 7), Self.write("5", by: 2, from: 9, to: 12),
            Self.read("5", by: 4, from: 14, to: 15), Self.read("4", by: 3, from: 17, to: 21),
            Self.write("6", by: 2, from: 18, to: nil),
            Self.write("7", by: 1, from: 30, to: 31),
        ]
        guard case .violation(let violation) = check(operations) else {
            Issue.record("not found")
            return
        }
        #expect(violation.operations == [operations[2], operations[3], operations[5]])
        #expect(
            violation.summary == """
                key "x": read by process 3 returned "4" at 17…21, but "4", written by process 1 at 5…7, had been \
                replaced: the write of "5" by process 2 at 9…12 began after that, and ended before the read began
                """)
        #expect(violation.description.hasSuffix("\n  process 3 read x = \"4\" at 17…21"))
    }

    @Test("A value that a compare-and-set replaced cannot be read again")
    func swappedValue() {
        let swap = HistoryOperation(
            process: 2, key: "x", action: .compareAndSet(expected: "1", new: "2", succeeded: true), invoked: 1,
            returned: 4)
        guard
            case .violation(let violation) = check([
                Self.write("1", by: 1, from: 0, to: 5), swap, Self.read("1", by: 3, from: 6, to: 7),
            ])
        else {
            Issue.record("not found")
            return
        }
        #expect(violation.operations.count == 3)
        #expect(violation.reason.contains("had been replaced: the compare-and-set by process 2 at 1…4 found it"))
    }

    @Test("Reads that disagree about the order of two writes are found, and the explanation is short")
    func disagreeingReads() {
        let operations = [
            Self.write("1", by: 1, from: 0, to: 30), Self.write("2", by: 2, from: 0, to: 30),
            Self.read("1", by: 3, from: 1, to: 2), Self.read("2", by: 3, from: 3, to: 4),
            Self.read("1", by: 4, from: 5, to: 40), Self.read("2", by: 5, from: 31, to: 32),
            Self.read("1", by: 5, from: 33, to: 34), Self.read("2", by: 6, from: 35, to: 36),
        ]
        guard case .violation(let violation) = check(operations) else {
            Issue.record("not found")
            return
        }
        #expect(violation.operations.count < operations.count)
        #expect(!ExhaustiveChecker(operations: violation.operations).isLinearizable())
    }

    @Test("A failed comparison may be explained by a deletion that no read saw")
    func hiddenWrite() {
        let mismatch = HistoryOperation(
            process: 2, key: "x", action: .compareAndSet(expected: "2", new: "1", succeeded: false), invoked: 8,
            returned: 10)
        let operations = [
            Self.write("2", by: 0, from: 3, to: 7), Self.read("1", by: 1, from: 3, to: 4), mismatch,
            Self.write(nil, by: 3, from: 0, to: 4),
            Self.write("1", by: 4, from: 0, to: 1),
        ]
        #expect(check(operations) == .linearizable)
        #expect(check(operations, initial: ["x": "1"]) == .linearizable)
    }

    @Test("The explanation says that a value was never written")
    func inventedValue() {
        guard
            case .violation(let violation) = check([
                Self.write("1", by: 1, from: 0, to: 2), Self.read("2", by: 2, from: 3, to: 4),
            ])
        else {
            Issue.record("not found")
            return
        }
        #expect(violation.operations.count == 1)
        #expect(violation.reason.hasSuffix("but no process had written \"2\" by then"))
    }

    @Test("Operations that touch at one instant are concurrent")
    func tiesAreConcurrent() {
        #expect(
            check([Self.write("1", by: 1, from: 0, to: 5), Self.read(nil, by: 2, from: 5, to: 6)]) == .linearizable)
        #expect(
            check([Self.write("1", by: 1, from: 0, to: 5), Self.read(nil, by: 2, from: 6, to: 7)]) != .linearizable)
    }

    @Test("A write with an unknown outcome may take effect late or never, but not before its call")
    func openWrites() {
        #expect(
            check([Self.write("1", by: 1, from: 0, to: nil), Self.read(nil, by: 2, from: 50, to: 60)]) == .linearizable)
        #expect(
            check([
                Self.write("1", by: 1, from: 0, to: nil), Self.read(nil, by: 2, from: 5, to: 6),
                Self.read("1", by: 2, from: 7, to: 8),
            ]) == .linearizable)
        #expect(
            check([Self.write("1", by: 1, from: 7, to: nil), Self.read("1", by: 2, from: 5, to: 6)]) != .linearizable)
        #expect(
            check([
                Self.write("1", by: 1, from: 0, to: nil), Self.read("1", by: 2, from: 5, to: 6),
                Self.read(nil, by: 2, from: 7, to: 8),
            ]) != .linearizable)
    }

    @Test("Each key is checked separately, with its own initial value")
    func keys() {
        let operations = [
            Self.read("a", by: 1, from: 0, to: 1, key: "x"), Self.read(nil, by: 1, from: 2, to: 3, key: "y"),
        ]
        #expect(check(operations, initial: ["x": "a"]) == .linearizable)
        #expect(check(operations) != .linearizable)
        guard case .violation(let violation) = check(operations, initial: ["x": "a", "y": "b"]) else {
            Issue.record("not found")
            return
        }
        #expect(violation.key == "y")
    }

    @Test("Values that Unicode calls equivalent are different bytes")
    func bytes() {
        #expect(
            check([Self.write("\u{E9}", by: 1, from: 0, to: 1), Self.read("e\u{301}", by: 2, from: 2, to: 3)])
                != .linearizable)
        #expect(
            check([Self.write("\u{E9}", by: 1, from: 0, to: 1), Self.read("\u{E9}", by: 2, from: 2, to: 3)])
                == .linearizable)
    }

    @Test("If the budget is exhausted, the verdict is undecided and names the key")
    func budget() {
        var sample = SampleHistory()
        sample.operations = 200
        let verdict = LinearizabilityChecker(stepBudget: 3).check(sample.make())
        guard case .undecided(let undecided) = verdict else {
            Issue.record("\(verdict)")
            return
        }
        #expect(undecided.key == "key0")
        #expect(undecided.steps == 3)
    }

    @Test("An empty history and the largest possible times are accepted")
    func extremes() {
        #expect(check([]) == .linearizable)
        #expect(
            check([Self.write("1", by: 1, from: .max, to: .max), Self.read("1", by: 2, from: .max, to: 0)])
                == .linearizable)
        #expect(
            check([Self.write("1", by: .max, from: 0, to: 0), Self.read("1", by: .min, from: 1, to: .max)])
                == .linearizable)
    }
}
