import RaftCore
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("The key-value state machine beside a simple reference")
struct ReferenceComparisonTests {
    private func outcome<Value>(_ body: () throws -> Value) -> Result<Value, Refused> {
        Result(catching: body).mapError {
            Refused(code: ($0 as? ReferenceStore.Refusal)?.code ?? DrivenMachine.code(of: $0))
        }
    }

    private struct Refused: Error, Equatable {
        let code: KeyValueError.Code?
    }

    @Test(
        "Random commands give the outputs, ranges, events, leases and sizes of the reference (C4, S1, S7)",
        arguments: UInt64(1)...(isProving ? 24 : 3))
    func randomCommands(seed: UInt64) throws {
        var requests = RandomRequests(random: SeededRandom(seed: seed), keyCount: [12, 160, 4][Int(seed % 3)])
        // Some stores also compact by themselves. The reference then follows them.
        let limits = seed % 2 == 0 ? KeyValueLimits(historyBytes: 15_000) : KeyValueLimits()
        var store = try DrivenMachine(limits)
        // This one is restored from its snapshots, so its tree has another shape. It also saves all the time.
        var twin = try DrivenMachine(limits, segmentBytes: 1000)
        var reference = ReferenceStore()
        var copies: [(DrivenMachine, ReferenceStore)] = []
        for step in 1...(isProving ? 1500 : 500) {
            requests.revision = reference.revision
            store.now += .milliseconds(requests.random.index(below: 200))
            twin.now = store.now
            let command = requests.command()
            let expected = outcome { try reference.apply(command, at: store.now) }
            try #require(outcome { try store.apply(command) } == expected, "step \(step): \(command)")
            let decoded = try command.encoded().withUnsafeBytes { try KeyValueCommand(decoding: $0) }
            try #require(outcome { try twin.apply(decoded) } == expected, "step \(step): \(command)")
            if seed % 2 == 0 { reference.compacted = max(reference.compacted, store.machine.compactedRevision) }

            let range = requests.range()
            try #require(
                outcome { try twin.machine.range(range) } == outcome { try reference.range(range) }, "\(range)")
            guard step % 100 == 0 else { continue }
            try #require(try twin.snapshotBytes() == store.snapshotBytes())
            try twin.reload()
            copies.append((step % 200 == 0 ? twin : store, reference))
        }
        // The copies are read only now, after their originals have changed.
        for (copy, reference) in copies { try compare(copy.machine, with: reference, &requests) }
    }

    @Test(
        "A database with tiny segments, rollbacks, restarts and installs gives the answers of the reference (C13, C14)",
        arguments: UInt64(1)...(isProving ? 6 : 3))
    func database(seed: UInt64) throws {
        var requests = RandomRequests(random: SeededRandom(seed: seed), keyCount: [12, 160, 4][Int(seed % 3)])
        let limits = KeyValueLimits(historyBytes: seed % 2 == 0 ? 15_000 : 1000)
        let disk = try DrivenDatabase(limits, segmentBytes: 1500, isSynchronous: false)
        var memory = try DrivenMachine(limits)
        var reference = ReferenceStore()
        var committed = (memory, reference)
        var copies: [(KeyValueMachine, ReferenceStore)] = []
        for batch in 1...(isProving ? 400 : 80) {
            for _ in 0..<requests.random.pick([1, 3, 20]) {
                requests.revision = reference.revision
                memory.now += .milliseconds(requests.random.index(below: 200))
                let command = requests.command()
                let expected = outcome { try reference.apply(command, at: memory.now) }
                let entry = memory.entry
                try #require(
                    outcome { try disk.database.apply(command, at: entry) } == expected, "batch \(batch): \(command)")
                _ = try? memory.apply(command)
                reference.compacted = max(reference.compacted, memory.machine.compactedRevision)
            }
            if requests.random.chance(250) {
                disk.database.rollback()
                (memory, reference) = committed
            } else {
                try disk.database.commit([])
                committed = (memory, reference)
            }
            switch requests.random.index(below: 16) {
            case 0, 1: try disk.reopen()
            case 2: try disk.database.install(.reading(memory.snapshotBytes()), records: [])
            case 3: try disk.database.sync()()
            case 4: copies.append((try disk.machine, reference))
            default: break
            }
            let range = requests.range()
            try #require(
                outcome { try disk.machine.range(range) } == outcome { try reference.range(range) }, "\(range)")
            try #require(try disk.machine.status == memory.machine.status, "batch \(batch)")
            try #require(try disk.body() == memory.snapshotBytes(), "batch \(batch)")
        }
        for (copy, reference) in copies { try compare(copy, with: reference, &requests) }
        #expect(disk.database.health.corruption == nil)
    }

    private func compare(
        _ machine: KeyValueMachine, with reference: ReferenceStore, _ requests: inout RandomRequests
    ) throws {
        #expect(machine.revision == reference.revision && machine.compactedRevision == reference.compacted)
        #expect(try machine.items == reference.range(RangeRequest(.all)).items)
        if machine.retention.sweepAt == nil { #expect(machine.status.bytes == reference.bytes) }
        for id: LeaseID in [-1, 1, 2, 256] { #expect(machine.lease(id, withKeys: true) == reference.lease(id)) }
        for span in [.all, requests.span()] {
            var expected = reference.events.filter {
                $0.revision >= reference.compacted && ReferenceStore.covers(span, $0.item.key)
            }
            for index in expected.indices where expected[index].revision == reference.compacted {
                expected[index].previous = nil
            }
            var events = [KeyValueEvent]()
            var next = reference.compacted
            while next <= machine.revision {
                let page = try machine.events(in: span, from: next, withPrevious: true, maxBytes: 900, maxWork: 7)
                try #require(page.next > next && page.events.allSatisfy { $0.revision < page.next })
                events = events + page.events
                next = page.next
            }
            #expect(events == expected)
        }
    }
}
