#if Etcd
import Foundation
import NIOCore
import NIOPosix
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

// The embedded tests let no time pass, so only a wakeup can make a thread go on, and no timer.
@Suite("The threads of the gateway etcd share its limits", .timeLimit(.minutes(2)))
struct EtcdThreadTests {
    private let all = PBRange.with {
        $0.key = data("a")
        $0.rangeEnd = data("z")
    }

    private func watch(_ key: String, by client: Client) throws -> (stream: ClientStream, isCreated: Bool) {
        let stream = try client.open("Watch/Watch")
        try stream.send(PBWatch.with { $0.createRequest.key = data(key) })
        return (stream, try stream.replies().map(\.canceled) == [false])
    }

    @Test("Calls and watches count for all threads", arguments: [true, false])
    func sums(limitsCalls: Bool) throws {
        try EmbeddedGateway.run(with: { options in
            if limitsCalls { options.limits.calls = 1 } else { options.limits.watchBytes = 1000 }
        }) { gateway, client in
            let first = try watch("a", by: client)
            gateway.addThread()
            let other = try gateway.connect()
            let second = try watch("a", by: other)
            #expect(first.isCreated && !second.isCreated)
            client.disconnect()
            other.disconnect()
            #expect(try watch("a", by: gateway.connect()).isCreated)
        }
    }

    @Test("A thread that fills the window of commands lets another one take its turn (P6)")
    func commands() throws {
        try EmbeddedGateway.run(with: { $0.limits.commandWeight = 1 << 20 }) { gateway, client in
            gateway.addThread()
            let other = try gateway.connect()
            let txn = PBTxn.with {
                $0.success = [.with { $0.requestPut = PBPut("a") }, .with { $0.requestRange = all }]
            }
            let burst = try (0..<50).map { _ in try client.open("KV/Txn", txn) }
            #expect(try (3...4).contains(other.call("KV/Txn", txn).header.revision))
            #expect(burst.allSatisfy { $0.failure == nil && $0.hasEnded })
        }
    }

    @Test("Threads take turns to make one large reply at a time")
    func workers() throws {
        try EmbeddedGateway.run { gateway, client in
            for key in ["a", "b"] { try client.put(key, String(repeating: "v", count: 600_000)) }
            gateway.addThread()
            let read = PBTxn.with { $0.success = [.with { $0.requestRange = all }] }
            let burst = try (0..<5).map { _ in try client.open("KV/Txn", read) }
            let single = try gateway.connect().open("KV/Txn", read)
            gateway.work(of: \.shortWorker)
            gateway.work(atMost: 1)
            #expect(burst.count(where: \.hasEnded) + (single.hasEnded ? 1 : 0) == 1)
            gateway.work(atMost: 1)
            #expect(burst.count(where: \.hasEnded) == 1 && single.hasEnded)
        }
    }

    @Test("A watch that waits for the limit of unsent replies goes on when another thread frees capacity")
    func unsentReplies() throws {
        try EmbeddedGateway.run { gateway, client in
            let unsent = gateway.server.totals.unsentBytes
            gateway.addThread()
            let stream = try watch("a", by: gateway.connect()).stream
            unsent.add(3 * unsent.limit)
            try client.put("a")
            #expect(try stream.replies().isEmpty)
            unsent.add(-3 * unsent.limit)
            #expect(try stream.replies().map(\.events.count) == [1])
        }
    }

    @Test("Real threads that compete for one slot never share it, and miss no wakeup")
    func wakeups() async throws {
        let slot = SharedLimit(1)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 4)
        @Sendable func compete(times: Int, on loop: any EventLoop, done: EventLoopPromise<Void>) {
            guard times > 0 else { return done.succeed() }
            slot.waitForCapacity(on: loop, adding: 1) {
                #expect(slot.used == 1)
                slot.add(-1)
                compete(times: times - 1, on: loop, done: done)
            }
        }
        let ends = (0..<4).map { _ in
            let loop = group.next()
            let done = loop.makePromise(of: Void.self)
            loop.execute { compete(times: 500, on: loop, done: done) }
            return done.futureResult
        }
        for end in ends { try await end.get() }
        try await group.shutdownGracefully()
    }
}
#endif
