import RaftCore
import RaftKeyValue
import RaftProof
import RaftSimulation
import TestHelpers
import Testing

/// A few short runs. `make prove` runs many more with `raft-check simulate --workload keyvalue`.
@Suite("The key-value store in the simulator")
struct KeyValueSimulationTests {
    /// Returns a plan that costs little, in which a node that falls behind soon needs a snapshot.
    private func plan(seed: UInt64, seconds: UInt64) -> SimulationPlan {
        var options = ClusterOptions()
        options.raft.snapshotEntries = 20
        options.raft.logRetained = 0
        options.raft.logPinned = 0
        var plan = SimulationPlan(seed: seed, options: options)
        plan.clients = 2
        plan.leaseReaders = 0
        plan.thinkTime = 0...150_000_000
        plan.end = seconds * 1_000_000_000
        return plan
    }

    @Test("Transactions, leases, watches and locks are right under faults, and their situations occur (K3, K4)", .slow)
    func faults() throws {
        let usual: [KeyValueSituation] = [.severalKeysChanged, .keysExpired, .watchResumed, .lockChangedHands]
        var missing = Set((isProving ? KeyValueSituation.allCases : usual).map(\.rawValue))
        for seed: UInt64 in 1...20 where seed <= 2 || !missing.isEmpty {
            let simulation = try Simulation(
                plan(seed: seed, seconds: isProving ? 15 : 10),
                workload: KeyValueWorkload(KeyValueMachine(segmentBytes: 600)))
            missing.subtract(try simulation.run().counts.keys)
        }
        #expect(missing.isEmpty)
    }

    @Test("Each run of a seed is the same, bit for bit")
    func replay() throws {
        let runs = try (0..<2).map { _ in
            try SeedRun.run(1, of: .keyvalue, requirements: .short, selection: SeedRun.Selection(end: 2_000_000_000))
        }
        #expect(runs[0].fingerprint == runs[1].fingerprint && runs[0].counts == runs[1].counts)
    }

    @Test(
        "Each property fails if the store or a holder is broken on purpose",
        arguments: isProving ? Flaw.allCases : [.ignoredComparison, .earlyExpiry, .skippedEvent])
    func detects(_ flaw: Flaw) throws {
        // The model sees some flaws too, and may be the first in a seed.
        for seed: UInt64 in 1...20 {
            var plan = plan(seed: seed, seconds: flaw == .oldRead ? 5 : 30)
            plan.faults = []
            if flaw == .countsFromReplies { plan.thinkTime = 0...1_000_000_000 }
            let workload = KeyValueWorkload(BrokenStore(flaw: flaw), countsFromReplies: flaw == .countsFromReplies)
            let simulation = try Simulation(plan, workload: workload)
            do { _ = try simulation.run() } catch { if error.property == flaw.property { return } }
        }
        Issue.record("the property \(flaw.property) fails in no seed")
    }

    enum Flaw: CaseIterable {
        case ignoredComparison, oldRead, earlyExpiry, skippedEvent, missedWakeUp, countsFromReplies

        var property: String {
            switch self {
            case .ignoredComparison: "model"
            case .oldRead: "linearizability"
            case .earlyExpiry: "leases"
            case .skippedEvent, .missedWakeUp: "watches"
            case .countsFromReplies: "locks"
            }
        }
    }

    /// The store with one flaw. It takes no snapshots.
    struct BrokenStore: KeyValueLike, StreamingStateMachine {
        let flaw: Flaw
        private var store = KeyValueMachine()
        private var previous = KeyValueMachine()

        init(flaw: Flaw) { self.flaw = flaw }

        private var haste: Duration { flaw == .earlyExpiry ? .milliseconds(300) : .zero }

        var nextTimer: CommandTimer<KeyValueCommand>? {
            store.nextTimer.map { CommandTimer(at: $0.deadline - haste, $0.command) }
        }

        mutating func apply(_ command: KeyValueCommand, at entry: EntryPosition) throws -> KeyValueOutput {
            previous = store
            let shifted = EntryPosition(index: entry.index, time: entry.time + (command == .tick ? haste : .zero))
            guard flaw == .ignoredComparison, case .transaction(var transaction) = command else {
                return try store.apply(command, at: shifted)
            }
            transaction.comparisons = transaction.comparisons.dropLast()
            return try store.apply(.transaction(transaction), at: shifted)
        }

        func answer(_ query: KeyValueQuery) throws -> KeyValueAnswer {
            if flaw == .oldRead, case .transaction = query { return try previous.answer(query) }
            return try store.answer(query)
        }

        func makeStreamSet() -> any StreamSet<Self> { Streams(inner: store.makeStreamSet()) }

        private struct Streams: StreamSet {
            var inner: any StreamSet<KeyValueMachine>

            mutating func nextPart(
                of id: StreamID, at cursor: KeyValueQuery, in broken: BrokenStore, isIdle: Bool
            ) throws -> StreamPart<KeyValueQuery, KeyValueAnswer> {
                var part = try inner.nextPart(of: id, at: cursor, in: broken.store, isIdle: isIdle)
                if broken.flaw == .skippedEvent, case .watch(.events(_, let last)) = part.answer, last % 7 == 0 {
                    part.answer = nil
                }
                return part
            }

            mutating func advance(to broken: BrokenStore) -> [StreamID] {
                let woken = inner.advance(to: broken.store)
                return broken.flaw == .missedWakeUp ? [] : woken
            }

            mutating func close(_ id: StreamID) { inner.close(id) }
        }

        static func encodeCommand(_ command: KeyValueCommand, into bytes: inout [UInt8]) throws {
            try KeyValueMachine.encodeCommand(command, into: &bytes)
        }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueCommand {
            try KeyValueMachine.decodeCommand(bytes)
        }
        static func encodeOutput(_ output: KeyValueOutput, into bytes: inout [UInt8]) {
            KeyValueMachine.encodeOutput(output, into: &bytes)
        }
        static func decodeOutput(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueOutput {
            try KeyValueMachine.decodeOutput(bytes)
        }
        static func encodeQuery(_ query: KeyValueQuery, into bytes: inout [UInt8]) throws {
            try KeyValueMachine.encodeQuery(query, into: &bytes)
        }
        static func decodeQuery(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueQuery {
            try KeyValueMachine.decodeQuery(bytes)
        }
        static func encodeAnswer(_ answer: KeyValueAnswer, into bytes: inout [UInt8]) {
            KeyValueMachine.encodeAnswer(answer, into: &bytes)
        }
        static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) throws -> KeyValueAnswer {
            try KeyValueMachine.decodeAnswer(bytes)
        }
    }
}
