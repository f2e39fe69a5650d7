import RaftCore
import RaftNetwork
import RaftPlatform
import Synchronization
import Testing

@testable import RaftTransportUnix

@Suite("Looking up host names")
struct HostResolverTests {
    private enum Phase { case waited, reached, open }

    @Test("The number of waiting names is limited: one more is refused at once, the others are looked up")
    func bounded() async {
        let resolver = HostResolver()
        // The first lookup blocks the thread that resolves names.
        let gate = Monitor(Phase.waited)
        resolver.resolve("127.0.0.1", port: 1) { _ in
            gate.withLock { $0 = .reached }
            gate.signal()
            gate.wait { phase -> WaitStep<Void> in phase == .open ? .done(()) : .wait }
        }
        gate.wait { phase -> WaitStep<Void> in phase == .reached ? .done(()) : .wait }
        let answers = AsyncStream.makeStream(of: Void.self)
        let errors = Mutex<[String]>([])
        for _ in 0..<70 {
            resolver.resolve("127.0.0.1", port: 1) { result in
                if case .failure(let error) = result { errors.withLock { $0.append(error.message) } }
                answers.continuation.yield()
            }
        }
        let refused = errors.withLock { $0 }
        #expect(refused == Array(repeating: "too many host names are being looked up", count: 6))
        gate.withLock { $0 = .open }
        gate.signal()
        for await _ in answers.stream.prefix(70) {}
        #expect(errors.withLock { $0.count } == 6)
    }
}
