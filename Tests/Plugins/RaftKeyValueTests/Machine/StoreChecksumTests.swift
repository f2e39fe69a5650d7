import RaftCore
import RaftTesting
import Testing

@testable import RaftKeyValue

@Suite("The checksum of the key-value store")
struct StoreChecksumTests {
    @Test(
        "Its values are fixed, because members of different releases compare them",
        arguments: [(1, 0), (2, 0xF35F_760F), (3, 0x2CE2_5CB6), (4, 0xF1ED_AC81), (0, 0xF1ED_AC81)]
            as [(Revision, UInt32)])
    func values(revision: Revision, expected: UInt32) throws {
        var store = try DrivenMachine()
        try store.apply(.grant(7, timeToLive: .seconds(10)))
        try store.apply(.put(key: [1], value: [2]))
        try store.apply(.put(key: [1], value: [3, 4], lease: 7))
        try store.apply(.delete(key: [1]))
        #expect(try store.machine.checksum(at: revision) == expected)
    }

    @Test("It depends neither on later commands nor on segments", arguments: UInt64(1)...3)
    func randomCommands(seed: UInt64) throws {
        var requests = RandomRequests(random: SeededRandom(seed: seed))
        var store = try DrivenMachine()
        var twin = try DrivenMachine(segmentBytes: 1000)
        for step in 1...300 {
            let before = store.machine
            requests.revision = before.revision
            let command = requests.command()
            try #require(store.refusal(of: command) == twin.refusal(of: command))
            if step % 100 == 0 { try twin.reload() }
            guard twin.machine.compactedRevision == before.compactedRevision else { continue }
            try #require(try twin.machine.checksum(at: before.revision) == before.checksum(at: 0), "step \(step)")
        }
    }

    @Test("It does not depend on how much of a compacted history is already freed")
    func unfinishedSweep() throws {
        var store = try DrivenMachine()
        for number in 0..<Retention.maximumSteps {
            try store.put(number)
            try store.apply(.delete(key: DrivenMachine.key(number)))
        }
        try store.put(1)
        try store.apply(.compact(store.machine.revision))
        let before = store.machine
        try #require(!before.state.keys.hasFreed(through: before.compactedRevision))
        try store.wait(.seconds(10))
        try #require(store.machine.state.keys.hasFreed(through: before.compactedRevision))
        #expect(try store.machine.checksum(at: 0) == before.checksum(at: 0))
    }

    @Test("A compacted or future revision is rejected")
    func unreadableRevision() throws {
        var store = try DrivenMachine()
        for number in 1...3 { try store.put(number) }
        try store.apply(.compact(3))
        let past = #expect(throws: KeyValueError.self) { try store.machine.checksum(at: 2) }
        #expect(past?.code == .compacted)
        let future = #expect(throws: KeyValueError.self) { try store.machine.checksum(at: 5) }
        #expect(future?.code == .futureRevision)
    }

    @Test("A database has the checksum of a store in memory, and a corrupt value is an error")
    func files() throws {
        let disk = try DrivenDatabase()
        var store = try DrivenMachine()
        for number in 1...30 {
            try disk.put(number)
            try store.apply(.put(key: DrivenMachine.key(number), value: Array(repeating: UInt8(number), count: 300)))
        }
        #expect(try disk.machine.checksum(at: 0) == store.machine.checksum(at: 0))
        try disk.corruptValue(2)
        let error = #expect(throws: StorageError.self) { try disk.machine.checksum(at: 0) }
        #expect(error?.code == .corrupt)
    }
}
