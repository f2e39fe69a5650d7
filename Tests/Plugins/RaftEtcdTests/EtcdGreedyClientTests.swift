#if Etcd
import Foundation
import NIOCore
import NIOEmbedded
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("One client of etcd's API does not stop the others, or fill the memory")
struct EtcdGreedyClientTests {
    private let all = PBRange.with {
        $0.key = data("a")
        $0.rangeEnd = data("z")
    }
    private let large = String(repeating: "v", count: 400_000)

    /// Returns a transaction that puts a key and reads all.
    private func expensive(_ key: String) -> PBTxn {
        PBTxn.with { $0.success = [.with { $0.requestPut = PBPut(key) }, .with { $0.requestRange = all }] }
    }

    private func revision(of key: String, in gateway: EmbeddedGateway) throws -> Revision {
        try gateway.cluster.machine.range(RangeRequest(.key(Array(key.utf8)))).items.first?.modRevision ?? 0
    }

    @Test("Expensive commands go to the node a few at a time, and connections take turns (P6)")
    func commands() throws {
        try EmbeddedGateway.run { gateway, client in
            let other = try gateway.connect()
            let burst = try (0..<200).map { _ in try client.open("KV/Txn", expensive("greedy")) }
            try other.call("KV/Txn", expensive("other"))
            #expect(burst.allSatisfy { $0.failure == nil && $0.hasEnded })
            #expect(try (2...20).contains(revision(of: "other", in: gateway)))
        }
    }

    @Test("Commands whose replies are not read wait, and end without an effect")
    func outputs() throws {
        try EmbeddedGateway.run(with: { $0.limits.unsentBytesOfConnection = 100_000 }) { gateway, client in
            let other = try gateway.connect()
            try other.put("large", large)
            let burst = try (0..<100).map { _ in try client.open("KV/Txn", expensive("greedy")) }
            for stream in burst { stream.reads = false }
            gateway.advance(by: .seconds(8))
            let applied = try Int(revision(of: "greedy", in: gateway)) - 2
            #expect(applied < 20 && gateway.server.totals.unsentBytes.used < 20 * large.count)
            #expect(burst.count { $0.failure == .tooManyRequests } == 100 - applied)
            try other.call("KV/Txn", expensive("other"))
        }
    }

    @Test("The waiting commands of a client that has left are dropped")
    func left() throws {
        try EmbeddedGateway.run { gateway, client in
            gateway.cluster.failure = RaftError(.notLeader, "test")
            for _ in 0..<100 { _ = try client.open("KV/Txn", expensive("greedy")) }
            gateway.settle()
            client.disconnect()
            gateway.cluster.failure = nil
            gateway.advance(by: .seconds(1))
            #expect(gateway.cluster.machine.revision == 1 && gateway.server.totals.commandBytes.used == 0)
        }
    }

    @Test("A request counts with the memory that it takes when it is decoded")
    func decodedSize() throws {
        try EmbeddedGateway.run { gateway, client in
            gateway.cluster.failure = RaftError(.notLeader, "test")
            let get = PBOperation.with { $0.requestRange.key = data("a") }
            _ = try client.open("KV/Txn", PBTxn.with { $0.success = Array(repeating: get, count: 100) })
            gateway.settle()
            #expect(gateway.server.totals.readBytes.used > 100 * MemoryLayout<KeyValueOperation>.stride)
        }
    }

    @Test("Requests that wait in their stream count, and reads keep out no command")
    func streams() throws {
        try EmbeddedGateway.run(with: { $0.limits.readBytes = 40_000 }) { gateway, client in
            gateway.cluster.failure = RaftError(.overloaded, "test")
            let watch = try client.open("Watch/Watch")
            for _ in 0..<100 { try watch.send(PBWatch.with { $0.createRequest.key = data("a") }) }
            #expect(watch.failure == .tooManyRequests)
            gateway.cluster.failure = nil
            try client.put("a", large)
        }
    }

    @Test("When their time is used up, reads take turns by connection")
    func reads() throws {
        try EmbeddedGateway.run(with: { $0.limits.timeSlice = .zero }) { gateway, client in
            let other = try gateway.connect()
            let burst = try (0..<50).map { _ in try client.open("KV/Range", all) }
            let single = try other.open("KV/Range", all)
            gateway.advance(by: .milliseconds(2))
            #expect(single.hasEnded && burst.count(where: \.hasEnded) == 1)
            gateway.advance(by: .seconds(1))
            #expect(burst.allSatisfy { $0.hasEnded && $0.failure == nil })
        }
    }

    @Test("Connections take turns at the worker, and a job reads the state of its turn")
    func worker() throws {
        try EmbeddedGateway.run { gateway, client in
            let other = try gateway.connect()
            let read = PBTxn.with { $0.success = [.with { $0.requestRange = all }] }
            let burst = try (0..<50).map { _ in try client.open("KV/Txn", read) }
            gateway.settle()
            let single = try other.open("KV/Txn", read)
            gateway.settle()
            try other.put("b")
            gateway.work(atMost: 3)
            #expect(burst.count(where: \.hasEnded) == 2)
            #expect(try single.replies(as: PBTxnReply.self).map(\.header.revision) == [2])
        }
    }

    @Test("The worker's job is cancelled when its client leaves")
    func cancelledJob() throws {
        try EmbeddedGateway.run { gateway, client in
            let connection = try #require(client.connection)
            _ = try client.open("KV/Txn", PBTxn.with { $0.success = [.with { $0.requestRange = all }] })
            gateway.settle()
            let call = try #require(connection.calls.values.first)
            let cancellation = try #require(call.cancellation)
            #expect(!cancellation.isCancelled)
            client.disconnect()
            gateway.settle()
            #expect(cancellation.isCancelled)
        }
    }

    @Test(
        "Callers without a user share a small budget, and the connection that holds most of it is closed",
        arguments: ["", "forged"])
    func unauthenticated(token: String) throws {
        try EmbeddedGateway.run {
            $0.limits.commandBytes = 1_500_000
            $0.limits.unauthenticatedBytes = 300_000
        } _: { gateway, client in
            try gateway.addUsers()
            gateway.advance(by: .seconds(1))
            let login = try client.open("Auth/Authenticate")
            let part = try #require(try Format.grpc.encode(PBPut("a", large)).getSlice(at: 0, length: 50_000))
            let attackers = try (0..<40).map { _ in
                let attacker = try gateway.connect()
                try attacker.open("KV/Put", headers: ["token": token]).send(bytes: part)
                gateway.settle()
                return attacker
            }
            #expect(attackers.count { $0.socket.isActive } == 5)
            // Rejected calls count as long as their replies cannot be written.
            let deaf = try gateway.connect()
            deaf.write(Frame(.settings, ByteBuffer(bytes: [0, 4, 0, 0, 0, 0])))
            for _ in 0..<200 where deaf.socket.isActive {
                _ = try deaf.open("", headers: [":path": "/unknown", "content-type": "text/plain"])
                gateway.settle()
            }
            #expect(!deaf.socket.isActive)
            var root = PBUser.with { $0.name = "root" }
            root.password = "secret"
            try login.send(root, isLast: true)
            let fresh = try #require(try login.replies(as: PBTokenReply.self).first).token
            let put = try client.open("KV/Put", PBPut("a", String(large.prefix(200_000))), headers: ["token": fresh])
            #expect(put.failure == nil && put.hasEnded)
        }
    }

    @Test("Large comparisons and counts of the past go to the worker, and the keys of a lease have a limit")
    func hiddenWork() throws {
        try EmbeddedGateway.run(with: { $0.limits.replyBytes = 8000 }) { gateway, client in
            try client.grant(1)
            try client.put("a", large)
            try gateway.apply((0..<300).map { .put(key: Array("key\($0)".utf8), value: [], lease: 1) })
            let comparison = PBCompare.with {
                $0.key = data("a")
                $0.target = .value
                $0.result = .greater
                $0.value = Data()
            }
            var past = all
            past.revision = 2
            past.countOnly = true
            let calls = [
                try client.open("KV/Txn", PBTxn.with { $0.compare = Array(repeating: comparison, count: 20) }),
                try client.open("KV/Range", past),
            ]
            #expect(calls.allSatisfy { $0.failure == nil && !$0.hasEnded })
            var lease = PBLease.with { $0.id = 1 }
            lease.keys = true
            let keys = try client.open("Lease/LeaseTimeToLive", lease)
            gateway.work()
            #expect(calls.allSatisfy { $0.failure == nil && $0.hasEnded } && keys.failure == .replyTooLarge)
        }
    }

    @Test("A list beyond the limit of a reply is refused, unless the client reads it in pages")
    func lists() throws {
        try EmbeddedGateway.run(with: { $0.limits.replyBytes = 1_200_000 }) { gateway, client in
            let keys = (0..<10).map { "key\($0)" }
            for key in keys { try client.put(key, large) }
            let whole = try client.open("KV/Range", all)
            gateway.work()
            #expect(whole.failure == .replyTooLarge)
            var request = all
            request.limit = 100
            var pages: [PBRangeReply] = []
            while pages.last?.more ?? true {
                let stream = try client.open("KV/Range", request)
                gateway.work()
                pages.append(try #require(try stream.replies(as: PBRangeReply.self).first))
                request.key = (pages.last?.kvs.last?.key ?? Data()) + [0]
            }
            #expect(pages.flatMap(\.kvs).map(\.key) == keys.map(data) && pages.map(\.count) == [10, 6, 2])
        }
    }

    @Test("While long lists are being read, a short one is served, and another long one waits")
    func slowReaders() throws {
        try EmbeddedGateway.run(
            with: { options in
                options.limits.unsentBytes = 1_000_000
                options.limits.replyBytes = 8_000_000
            }
        ) { gateway, client in
            for number in 0..<6 { try client.put("key\(number)", large) }
            let slow = try client.open("KV/Range", all)
            slow.reads = false
            gateway.work()
            var one = all
            one.key = data("key5")
            let long = try gateway.connect().open("KV/Range", all)
            let short = try gateway.connect().open("KV/Range", one)
            for _ in 0..<3 {
                gateway.advance(by: .milliseconds(5))
                gateway.work()
            }
            #expect(try short.replies(as: PBRangeReply.self).map(\.kvs.count) == [1] && !long.hasEnded)
            slow.reads = true
            gateway.advance(by: .milliseconds(5))
            gateway.work()
            #expect(try long.replies(as: PBRangeReply.self).map(\.kvs.count) == [6])
        }
    }

    @Test("Incomplete requests of many connections leave capacity for a small read")
    func incomplete() throws {
        try EmbeddedGateway.run(with: { $0.limits.readBytes = 60_000 }) { gateway, client in
            for _ in 0..<25 {
                let stream = try gateway.connect(as: .read).open("KV/Range")
                stream.send(bytes: ByteBuffer(bytes: [0, 0, 1, 0, 0] + [UInt8](repeating: 1, count: 2995)))
            }
            try client.call("KV/Range", all)
        }
    }

    @Test("The watches of one connection leave capacity for those of another, also if each has its own stream")
    func watches() throws {
        try EmbeddedGateway.run(with: { $0.limits.watchBytes = 30 * 513 }) { gateway, client in
            func isCreated(by client: Client) throws -> Bool {
                let stream = try client.open("Watch/Watch")
                try stream.send(PBWatch.with { $0.createRequest.key = data("a") })
                return try stream.replies().map(\.canceled) == [false]
            }
            let created = try (0..<30).count { _ in try isCreated(by: client) }
            let hasCapacityForAnother = try isCreated(by: gateway.connect())
            #expect(created == 25)
            #expect(hasCapacityForAnother)
        }
    }

    @Test("A list that is encoded in pages is the same reply", arguments: [Format.grpc, .json], [0, 1, 3])
    func pieces(format: Format, pages: Int) throws {
        var whole = PBRangeReply.with {
            $0.header.revision = 5
            $0.count = 7
            $0.more = true
        }
        let rest = whole
        var list = ListReply(format, in: ReplyBudget(bytes: .max))
        try list.add(PBRangeReply())
        for page in 0..<pages {
            let items = ["[\(page)", "]}"].map { key in PBItem.with { $0.key = data(key) } }
            try list.add(PBRangeReply.with { $0.kvs = items })
            whole.kvs += items
        }
        var received = RequestBuffer()
        for piece in try list.finish(with: rest) { received.append(piece) }
        let bytes = format == .grpc ? try received.readMessage(atMost: .max) : received.readBytes(received.count)
        #expect(try format.decode(bytes ?? [], within: KeyValueLimits()) == whole && received.count == 0)
    }

    @Test("A watch for which one revision is too large ends as compacted, and others go on")
    func largeRevision() throws {
        try EmbeddedGateway.run(with: { $0.limits.revisionBytes = 1_000_000 }) { _, client in
            for key in ["a", "b", "c"] { try client.put(key, large) }
            let watches = try [true, false].map { withPrevious in
                let stream = try client.open("Watch/Watch")
                var request = PBWatchCreate()
                request.key = all.key
                request.rangeEnd = all.rangeEnd
                request.prevKv = withPrevious
                try stream.send(PBWatch.with { $0.createRequest = request })
                _ = try stream.replies()
                return stream
            }
            try client.call(
                "KV/DeleteRange",
                PBDelete.with {
                    $0.key = all.key
                    $0.rangeEnd = all.rangeEnd
                })
            #expect(try watches[0].replies().map(\.compactRevision) == [6])
            #expect(try watches[1].replies().map(\.events.count) == [3])
        }
    }

    @Test("A client of HTTP/1 may not queue any number of requests", arguments: [50, 500])
    func pipelining(count: Int) throws {
        try EmbeddedGateway.run { gateway, _ in
            let client = try gateway.connect(http2: false)
            let text = client.send(String(repeating: "GET /livez HTTP/1.1\r\n\r\n", count: count))
            #expect(client.socket.isActive == (count == 50))
            #expect(text.components(separatedBy: "200 OK").count - 1 == (count == 50 ? 50 : 0))
        }
    }
}
#endif
