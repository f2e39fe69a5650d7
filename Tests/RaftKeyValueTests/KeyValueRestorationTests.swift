import RaftCore
import RaftMembership
import RaftTesting
import Testing

@testable import RaftKeyValue

/// Tests that a restore through the log takes effect with one entry or not at all, and that no revision repeats (Q1).
@Suite("A restore of the key-value state machine")
struct KeyValueRestorationTests {
    private static let step: Revision = 1_000_000_000
    /// A time of day, 30,000,000 seconds after the start of 2026.
    private static let noon = Duration.seconds(1_797_225_600)

    private var machine = KeyValueMachine()

    init() throws { _ = try machine.apply(.put(key: [200], value: [9])) }

    private func items(_ range: Range<UInt8>, lease: LeaseID? = nil) -> [KeyValueItem] {
        range.map {
            KeyValueItem(key: [$0], value: [$0, 1], createRevision: 5, modRevision: 7, version: 2, lease: lease)
        }
    }

    private func copied(_ machine: KeyValueMachine) throws -> KeyValueMachine {
        var copy = KeyValueMachine()
        try copy.restore(from: SnapshotSource(try #require(machine.snapshot()).bytes(pieceSize: 100), pieceSize: 9))
        return copy
    }

    /// Applies a command as a node does, from its bytes.
    @discardableResult
    private mutating func apply(_ command: KeyValueCommand) throws -> KeyValueOutput {
        try machine.apply(try command.encoded().withUnsafeBytes { try KeyValueCommand(decoding: $0) })
    }

    @Test("A restore has no visible effect until its end, and then replaces keys, leases and history (Q1)")
    mutating func atomic() throws {
        try apply(.grant(1, timeToLive: .seconds(5)))
        let before = Array(machine.items)
        let status = machine.status
        let lease = KeyValueLease(id: 2, timeToLive: .seconds(30), deadline: .seconds(1))
        #expect(try apply(.beginRestore(7)) == .restoring(next: 0))
        #expect(try apply(.restore(7, chunk: 0, items: items(0..<3), leases: [lease])) == .restoring(next: 1))
        #expect(try apply(.restore(7, chunk: 1, items: items(3..<5, lease: 2))) == .restoring(next: 2))
        #expect(Array(machine.items) == before && machine.status == status)
        // The restore also replaces writes that happen while it is sent.
        try apply(.put(key: [201], value: []))
        machine.advance(to: EntryPosition(index: 9, time: .seconds(100)))
        #expect(try apply(.endRestore(7, chunks: 2, keys: 5)) == .restored(before: 2, after: 5))
        #expect(Array(machine.items) == items(0..<3) + items(3..<5, lease: 2))
        #expect(machine.revision == 7 + Self.step && machine.compactedRevision == machine.revision)
        #expect(
            machine.leases == [KeyValueLease(id: 2, timeToLive: .seconds(30), deadline: .seconds(130), keyCount: 2)])
        try apply(.revoke(2))
        #expect(Array(machine.items) == items(0..<3))
    }

    @Test("Repeated, late, misplaced and invalid commands of a restore change nothing (Q1, W1)")
    mutating func repeated() throws {
        for _ in 1...2 { #expect(try apply(.beginRestore(7)) == .restoring(next: 0)) }
        for _ in 1...2 { #expect(try apply(.restore(7, chunk: 0, items: items(0..<3))) == .restoring(next: 1)) }
        #expect(try apply(.beginRestore(7)) == .restoring(next: 1))
        #expect(try apply(.restore(7, chunk: 2, items: items(3..<4))) == .restoring(next: 1))
        for invalid in [items(9..<10) + items(2..<3), items(9..<10, lease: 4), [KeyValueItem(key: [9])]] {
            #expect(throws: CommandRefused.self) { try apply(.restore(7, chunk: 1, items: invalid)) }
        }
        #expect(try apply(.endRestore(7, chunks: 2, keys: 3)) == .restoring(next: 1))
        #expect(try apply(.endRestore(7, chunks: 1, keys: 4)) == .restoring(next: 1))
        #expect(machine.count == 1 && machine.revision == 2)
        #expect(try apply(.endRestore(7, chunks: 1, keys: 3)) == .restored(before: 1, after: 3))
        try apply(.put(key: [50], value: []))
        let status = machine.status
        #expect(try apply(.endRestore(7, chunks: 1, keys: 3)) == .restored(before: 1, after: 3))
        #expect(try apply(.restore(7, chunk: 1, items: [])) == .noRestoration)
        #expect(machine.status == status && status.keys == 4)
    }

    @Test("A new restore replaces an unfinished one, and a restore can be cancelled (Q1)")
    mutating func superseded() throws {
        try apply(.beginRestore(7))
        try apply(.restore(7, chunk: 0, items: items(0..<3)))
        #expect(try apply(.beginRestore(8)) == .restoring(next: 0))
        #expect(try apply(.restore(7, chunk: 1, items: [])) == .noRestoration)
        #expect(try apply(.endRestore(7, chunks: 1, keys: 3)) == .noRestoration)
        #expect(try apply(.abandonRestore(7)) == .noRestoration)
        #expect(try apply(.abandonRestore(8)) == .done(revision: 2))
        #expect(try apply(.endRestore(8, chunks: 0, keys: 0)) == .noRestoration)
        #expect(machine.items.map(\.key) == [[200]])
    }

    @Test("A snapshot includes an unfinished restore and the result of the last one (Q1, S1)")
    mutating func snapshots() throws {
        try apply(.beginRestore(7))
        try apply(.restore(7, chunk: 0, items: items(0..<100)))
        machine = try copied(machine)
        #expect(try apply(.restore(7, chunk: 1, items: items(100..<120))) == .restoring(next: 2))
        #expect(try apply(.endRestore(7, chunks: 2, keys: 120)) == .restored(before: 1, after: 120))
        try apply(.beginRestore(8))
        machine = try copied(machine)
        #expect(Array(machine.items) == items(0..<120))
        #expect(try apply(.endRestore(7, chunks: 2, keys: 120)) == .restored(before: 1, after: 120))
        #expect(try apply(.endRestore(8, chunks: 0, keys: 0)) == .restored(before: 120, after: 0))
        #expect(try copied(machine).count == 0)
    }

    @Test("A new cluster begins at the wall clock or a step ahead, without history, and with whole leases (Q1)")
    mutating func newCluster() throws {
        try apply(.grant(1, timeToLive: .seconds(30)))
        machine.advance(to: EntryPosition(index: 5, time: .seconds(29)))
        var slowClock = machine
        slowClock.beginNewCluster(at: .seconds(1))
        #expect(slowClock.revision == 2 + Self.step)
        machine.beginNewCluster(at: Self.noon)
        machine = try copied(machine)
        #expect(machine.revision == 3_000_000_000_000 && machine.compactedRevision == machine.revision)
        machine.advance(to: EntryPosition(index: 7, time: .seconds(29)))
        #expect(machine.lease(1)?.deadline == .seconds(59) && machine.count == 1)
    }

    @Test("Each restore of one backup has a higher revision, also soon after another restore (Q1)", arguments: 0...2)
    mutating func sameBackup(earlierRestores: Int) throws {
        if earlierRestores > 0 { machine.beginNewCluster(at: Self.noon) }
        if earlierRestores > 1 {
            try apply(.beginRestore(7))
            try apply(.endRestore(7, chunks: 0, keys: 0, wallClock: Self.noon))
        }
        var highest = machine.revision + Self.step
        for seconds in [1, 2, 600, 19_999, 20_000, 20_001, 86_400] {
            var restored = try copied(machine)
            restored.beginNewCluster(at: Self.noon + .seconds(seconds))
            #expect(restored.revision >= highest + 50_000)
            highest = restored.revision
        }
        #expect(highest == 3_008_640_000_000)
    }

    @Test(
        "Revisions grow and keep 14 digits through many restores, also with wrong clocks (Q1)",
        arguments: [[2026], [2056], [1900, 1970], [2100, 2026, 9999]])
    mutating func digits(years: [Int]) {
        for round in 0..<1000 {
            let before = machine.revision
            machine.beginNewCluster(at: .seconds((years[round % years.count] - 1970) * 31_557_600 + round))
            #expect(machine.revision >= before + Self.step)
        }
        #expect(machine.revision < 100_000_000_000_000)
    }

    @Test("A restore that gets no chunk for ten minutes is dropped, also after a snapshot (K4)")
    func expiry() throws {
        var store = try DrivenMachine()
        try store.apply(.beginRestore(7))
        try store.wait(.seconds(599))
        #expect(try store.apply(.restore(7, chunk: 0, items: items(0..<3))) == .restoring(next: 1))
        try store.reload()
        #expect(try store.wait(.seconds(599)) == 0)
        #expect(try store.wait(.seconds(1)) == 1 && store.machine.nextTimer == nil)
        #expect(try store.apply(.endRestore(7, chunks: 1, keys: 3)) == .noRestoration)
    }
}
