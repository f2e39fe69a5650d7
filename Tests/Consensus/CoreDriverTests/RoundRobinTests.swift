import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Clients take turns")
struct RoundRobinTests {
    private final class Client: Sendable {}

    @Test("A fair queue alternates between clients, keeps the order of each, and passes over one that is not ready")
    func queue() {
        var queue = FairQueue<Character, String>()
        for element in ["a1", "a2", "a3", "b1", "c1", "c2"] { queue.append(element, for: element.first ?? " ") }
        #expect(queue.count == 6 && queue.contains("b") && !queue.canPop { $0 == "a2" })
        var order = [queue.popFirst { !$0.hasPrefix("a") }]
        while !queue.isEmpty { order.append(queue.popFirst()) }
        #expect(order == ["b1", "c1", "a1", "c2", "a2", "a3"] && !queue.contains("b"))
    }

    @Test("A read waits for one read of a connection that has many, and not for all")
    func pool() {
        let thread = ManualQueue()
        let pool = ReaderPool(threads: 1, limit: 10) { thread }
        let order = DriverBench.Outcomes<String>()
        let busy = Client()
        let other = Client()
        for _ in 0..<3 { _ = pool.run(for: ObjectIdentifier(busy)) { order.append(.success("busy")) } }
        _ = pool.run(for: ObjectIdentifier(other)) { order.append(.success("other")) }
        thread.run()
        #expect(order.values == ["busy", "other", "busy", "busy"])
        withExtendedLifetime((busy, other)) {}
    }

    @Test("One connection does not get all threads for reads")
    func threads() {
        let threads = ManualQueue()
        let pool = ReaderPool(threads: 4, limit: 10) { threads }
        let events = DriverBench.Outcomes<Int>()
        let client = Client()
        for _ in 0..<4 {
            _ = pool.run(for: ObjectIdentifier(client)) {
                events.append(.success(1))
                // The other threads run while this read does.
                threads.run()
                events.append(.success(-1))
            }
        }
        threads.run()
        #expect(events.values.prefix(4) == [1, 1, 1, -1] && events.values.count == 8)
        withExtendedLifetime(client) {}
    }
}
