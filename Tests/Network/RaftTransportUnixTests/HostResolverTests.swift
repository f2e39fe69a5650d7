import NIOCore
import RaftCore
import RaftNetwork
import RaftPlatform
import Synchronization
import Testing

@Suite("Resolving host names")
struct HostResolverTests {
    /// A resolver whose lookups of names that begin with `slow` block until `release`.
    private final class Fixture: Sendable {
        let resolver: HostResolver
        private let isReleased: Monitor<Bool>
        private let results = AsyncStream.makeStream(of: String.self)

        init() {
            let isReleased = Monitor(false)
            self.isReleased = isReleased
            resolver = HostResolver { host, port throws(TransportError) in
                if host.hasPrefix("slow") { isReleased.wait { $0 ? WaitStep.done(()) : .wait } }
                return try HostResolver.systemLookUp("127.0.0.1", port: port)
            }
        }

        func resolve(_ host: String) {
            resolver.resolve(host, port: 1) { [results] result in
                results.continuation.yield((try? result.get()) == nil ? "rejected" : host)
            }
        }

        func release() {
            isReleased.withLock { $0 = true }
            isReleased.signal()
        }

        /// Returns the next results: the name that was resolved, or `rejected`.
        func next(_ count: Int) async -> [String] { await results.stream.prefix(count).reduce([]) { $0 + [$1] } }
    }

    @Test("A name whose lookup hangs delays no other name, however often it is asked for", .timeLimit(.minutes(1)))
    func slowName() async {
        let fixture = Fixture()
        for _ in 0..<70 { fixture.resolve("slow") }
        #expect(await fixture.next(6) == Array(repeating: "rejected", count: 6))
        fixture.resolve("fast")
        #expect(await fixture.next(1) == ["fast"])
        fixture.release()
        #expect(await fixture.next(64) == Array(repeating: "slow", count: 64))
    }

    @Test("The number of concurrent lookups is limited", .timeLimit(.minutes(1)))
    func bounded() async {
        let fixture = Fixture()
        for number in 0..<70 { fixture.resolve("slow\(number)") }
        #expect(await fixture.next(6) == Array(repeating: "rejected", count: 6))
        fixture.release()
        #expect(await Set(fixture.next(64)) == Set((0..<64).map { "slow\($0)" }))
    }
}
