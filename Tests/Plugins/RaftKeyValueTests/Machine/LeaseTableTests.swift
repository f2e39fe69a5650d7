import RaftCore
import RaftKeyValue
import Testing

@Suite("Leases of the key-value state machine")
struct LeaseTableTests {
    private var store: DrivenMachine

    init() throws { store = try DrivenMachine(KeyValueLimits(historyAge: .zero)) }

    private mutating func grant(_ id: LeaseID? = nil, seconds: Int = 5) throws -> KeyValueLease {
        let output = try store.apply(.grant(id, timeToLive: .seconds(seconds)))
        guard case .granted(let lease, _) = output else { throw CommandRefused("\(output)") }
        return lease
    }

    @Test("A lease ends at its deadline and not before, whenever a tick comes (K4)")
    mutating func deadline() throws {
        let id = try grant().id
        for number in 1...2 { try store.put(number, lease: id) }
        try store.wait(.seconds(4))
        #expect(try store.apply(.keepAlive([7, id])) == .renewed([nil, .seconds(5)], revision: 3))
        try store.reload()
        #expect(store.machine.nextTimer?.deadline == .seconds(9))
        store.now = .seconds(9) - .nanoseconds(1)
        try store.apply(.tick)
        #expect(store.machine.count == 2)
        try store.wait(.nanoseconds(1))
        #expect(store.machine.count == 0 && store.machine.revision == 4 && store.machine.nextTimer == nil)
    }

    @Test("A time to live is raised to the shortest, and refused above the longest")
    mutating func timeToLive() throws {
        #expect(try grant(seconds: -1).timeToLive == .seconds(2))
        store.now = .seconds(1_000_000_000)
        #expect(try grant(seconds: 9_000_000_000).deadline > .seconds(9_000_000_000))
        #expect(store.refusal(of: .grant(nil, timeToLive: .seconds(9_000_000_001))) == .timeToLiveTooLong)
    }

    @Test("The store never chooses a number that it has chosen before, or that a client has taken")
    mutating func numbers() throws {
        var other = self
        let first = try other.grant().id
        let second = try other.grant(0).id
        _ = try grant(second)
        #expect(try grant().id == first)
        try store.apply(.revoke(first))
        try store.reload()
        let third = try grant().id
        #expect(third > 0 && third != first && third != second)
    }

    @Test("The store chooses other numbers in a cluster whose time differs, and after each restore of one backup")
    mutating func numbersOfOtherClusters() throws {
        var numbers: Set<LeaseID> = []
        for (time, restoredAt) in [(1000, 0), (2000, 0), (1000, 1), (1000, 2)] {
            var other = self
            other.store.now = .nanoseconds(time)
            if restoredAt > 0 { other.store.machine.beginNewCluster(timeSince1970: .seconds(restoredAt)) }
            for _ in 1...2 { numbers.insert(try other.grant().id) }
        }
        #expect(numbers.count == 8)
    }

    @Test("Many leases that end together take a few ticks, and none does all the work")
    mutating func many() throws {
        for number in 0..<1100 { try store.put(number, lease: try grant().id) }
        let ids = store.machine.leases.map(\.id)
        #expect(
            try store.machine.answer(.leases(after: ids[1097]))
                == .leases(Array(ids[1098...]), more: false, revision: 1101))
        #expect(try store.wait(.seconds(5)) == 2)
        #expect(store.machine.count == 0 && store.machine.leases.isEmpty && store.machine.revision == 2201)
    }
}
