import RaftCore
import RaftMembership
import RaftTesting
import Testing

@testable import RaftKeyValue

/// Tests that no revision repeats after a restore or a recovery (Q1).
@Suite("The key-value state machine in a new cluster")
struct NewClusterTests {
    private static let step: Revision = 1_000_000_000
    /// A time of day, 30,000,000 seconds after the start of 2026.
    private static let noon = Duration.seconds(1_797_225_600)

    private var machine = KeyValueMachine()

    init() throws { _ = try machine.apply(.put(key: [200], value: [9]), at: .start) }

    private func copied(_ machine: KeyValueMachine) throws -> KeyValueMachine {
        var copy = KeyValueMachine()
        try copy.restore(from: SnapshotSource(try #require(machine.snapshot()).bytes(pieceSize: 100), pieceSize: 9))
        return copy
    }

    @Test("A new cluster begins at the wall clock or a step ahead, without history, and with whole leases (Q1)")
    mutating func newCluster() throws {
        _ = try machine.apply(.grant(1, timeToLive: .seconds(30)), at: .start)
        machine.advance(to: EntryPosition(index: 5, time: .seconds(29)))
        var slowClock = machine
        slowClock.beginNewCluster(timeSince1970: .seconds(1))
        #expect(slowClock.revision == 2 + Self.step)
        machine.beginNewCluster(timeSince1970: Self.noon)
        machine = try copied(machine)
        #expect(machine.revision == 3_000_000_000_000 && machine.compactedRevision == machine.revision)
        machine.advance(to: EntryPosition(index: 7, time: .seconds(29)))
        #expect(machine.lease(1)?.deadline == .seconds(59) && machine.count == 1)
    }

    @Test("Each restore of one backup has a higher revision, also soon after another restore (Q1)", arguments: 0...2)
    mutating func sameBackup(earlierRestores: Int) throws {
        for _ in 0..<earlierRestores { machine.beginNewCluster(timeSince1970: Self.noon) }
        var highest = machine.revision + Self.step
        for seconds in [1, 2, 600, 19_999, 20_000, 20_001, 86_400] {
            var restored = try copied(machine)
            restored.beginNewCluster(timeSince1970: Self.noon + .seconds(seconds))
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
            machine.beginNewCluster(timeSince1970: .seconds((years[round % years.count] - 1970) * 31_557_600 + round))
            #expect(machine.revision >= before + Self.step)
        }
        #expect(machine.revision < 100_000_000_000_000)
    }
}
