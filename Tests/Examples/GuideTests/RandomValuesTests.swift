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

        mutating func apply(_ command: Open, at entry: EntryPosition) -> UUID {
            let id = entry.uuid()
            opened[id] = command.date
            return id
        }
    }

    struct Serials: StateMachine, Codable {
        private var last = 0

        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            last += 1
            return last
        }

        mutating func beginNewCluster(timeSince1970: Duration) { last = Int(timeSince1970 / .microseconds(1)) }
    }

    @Test("A restored cluster does not repeat the numbers of lost entries (Q1)")
    func restore() throws {
        func begin(_ machine: inout some StateMachine) throws {
            try machine.beginNewCluster(timeSince1970: .seconds(1))
        }
        var lost = Serials()
        var restored = lost
        try begin(&restored)
        let entry = EntryPosition(index: 7)
        let numbers = [lost.apply(0, at: entry), restored.apply(0, at: entry)]
        #expect(numbers[0] < numbers[1])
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

    @Test("Another key, as after a restore, gives an entry another UUID of version 4 (C23, Q1)")
    func otherKey() {
        var random = SeededRandom(seed: 1)
        let ids = (0..<2).map { _ in EntryPosition(index: 7, randomKey: RandomKey(using: &random)).uuid() }
        #expect(ids[0] != ids[1])
        #expect(ids.map { $0.uuid.6 >> 4 } == [4, 4])
    }

    @Test("The values of an entry without a key never change, because logs are replayed (C4)")
    func pinned() {
        let entry = EntryPosition(index: 7, time: .seconds(3), version: 2)
        var generator = entry.randomNumberGenerator()
        let number: UInt64 = generator.next()
        #expect(number == 0x4E6C_CAC8_3849_C89A)
        #expect(entry.uuid().uuidString == "4E6CCAC8-3849-489A-A1FC-44CF1CE11025")
    }
}
