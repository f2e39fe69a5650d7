import Foundation
import RaftService
import RaftTesting
import Testing

/// The section "Random numbers, UUIDs and dates" of the guide "Writing a state machine".
@Suite("Random values in a state machine")
struct RandomValuesTests {
    struct Tickets: StateMachine, Codable {
        struct Open: Codable, Sendable {
            var date: Date
        }

        private(set) var opened: [UUID: Date] = [:]
        private var seed: UInt64 = 0

        mutating func apply(_ command: Open, at entry: EntryPosition) -> UUID {
            let id = entry.uuid(seed: seed)
            opened[id] = command.date
            return id
        }

        mutating func beginNewCluster(timeSince1970: Duration) { seed = UInt64(timeSince1970 / .milliseconds(1)) }
    }

    @Test("A replica that applies the same entry has the same UUID and date (C4)")
    func replicas() async throws {
        let tickets = TestCluster(Tickets())
        let id = try await tickets.propose(Tickets.Open(date: Date()))
        let command = Tickets.Open(date: try #require(tickets.machine.opened[id]))
        var replica = try BinaryCoder.decode(Tickets.self, from: BinaryCoder.encode(tickets.machine))
        _ = replica.apply(command, at: EntryPosition(index: tickets.status().appliedIndex.next))
        #expect(try await tickets.propose(command) != id)
        #expect(replica.opened == tickets.machine.opened)
    }

    @Test("A restored cluster does not repeat the UUIDs of lost entries (Q1)")
    func restore() throws {
        func begin(_ machine: inout some StateMachine) throws {
            try machine.beginNewCluster(timeSince1970: .seconds(1))
        }
        var lost = Tickets()
        var restored = lost
        try begin(&restored)
        let command = Tickets.Open(date: .distantPast)
        let entry = EntryPosition(index: 7)
        let ids = [lost.apply(command, at: entry), restored.apply(command, at: entry)]
        #expect(ids[0] != ids[1])
    }

    @Test("The values of an entry never change, because logs are replayed (C4)")
    func pinned() {
        let entry = EntryPosition(index: 7, time: .seconds(3), version: 2)
        var generator = entry.randomNumberGenerator()
        let number: UInt64 = generator.next()
        #expect(number == 0x4E6C_CAC8_3849_C89A)
        #expect(entry.uuid().uuidString == "4E6CCAC8-3849-489A-A1FC-44CF1CE11025")
    }
}
