#if Etcd
import Foundation
import NIOCore
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("Long reads of etcd's API do not delay shorter ones")
struct EtcdLongReadTests {
    private static let valueBytes = 530_000

    /// Runs a gateway with the keys `a0` to `a5`. Each value is one page, and too large for the event loop.
    private func run(
        with change: (inout Limits) -> Void = { _ in }, _ body: (EmbeddedGateway, Client) throws -> Void
    ) throws {
        try EmbeddedGateway.run(with: { change(&$0.limits) }) { gateway, client in
            let value = [UInt8](repeating: 1, count: Self.valueBytes)
            try gateway.apply((0..<6).map { .put(key: Array("a\($0)".utf8), value: value) })
            try gateway.apply([.put(key: Array("a0s".utf8), value: [])])
            try body(gateway, client)
        }
    }

    /// Returns a range with that many large values, and one empty one.
    private func list(pages: Int) -> PBRange {
        PBRange.with {
            $0.key = data("a")
            $0.rangeEnd = data("a\(pages)")
        }
    }

    private func itemCounts(_ stream: ClientStream) throws -> [Int] {
        try stream.replies(as: PBRangeReply.self).map(\.kvs.count)
    }

    @Test("A range or transaction of one page waits neither for a long list nor for a hash")
    func short() throws {
        try run { gateway, client in
            let slow = [try client.open("KV/Range", list(pages: 6)), try client.open("Maintenance/HashKV", PBEmpty())]
            let range = try client.open("KV/Range", list(pages: 1))
            let txn = try client.open(
                "KV/Txn", PBTxn.with { $0.success = [.with { $0.requestRange = list(pages: 1) }] })
            gateway.work(of: \.shortWorker)
            #expect(try itemCounts(range) == [2] && txn.replies(as: PBTxnReply.self).count == 1)
            #expect(slow.map(\.hasEnded) == [false, false])
            gateway.work(of: \.worker)
            #expect(slow.map(\.hasEnded) == [true, false])
            gateway.work(of: \.hashWorker)
            #expect(slow.allSatisfy { $0.hasEnded && $0.failure == nil })
        }
    }

    @Test(
        "At feature level 1, HashKV has the values of release 0.1.0, also over several pages (L13)",
        arguments: [(1, 3_820_012_610), (3, 846_634_617), (0, 734_303_140)] as [(Int64, UInt32)])
    func hash(revision: Int64, expected: UInt32) throws {
        try EmbeddedGateway.run { gateway, client in
            try client.grant(7)
            try client.put("a", "1")
            try client.put("b")
            try client.put("c", String(repeating: "v", count: 600_000), lease: 7)
            try client.put("d", String(repeating: "w", count: 600_000))
            try client.put("b", "2")
            try client.call("KV/DeleteRange", PBDelete.with { $0.key = data("a") })
            let stream = try client.open("Maintenance/HashKV", PBAtRevision.with { $0.revision = revision })
            gateway.work(of: \.hashWorker)
            #expect(try stream.replies(as: PBHashReply.self).map(\.hash) == [expected])
        }
    }

    @Test("From feature level 2 on, HashKV is the checksum of the store (L13)")
    func hashOfLevel() throws {
        var machine = KeyValueMachine()
        _ = try machine.apply(.put(key: [1], value: [2]), at: EntryPosition(index: 1))
        let checksum = try machine.checksum(at: 2)
        #expect(try machine.hashKV(at: 2, featureLevel: 1) != checksum)
        #expect(try machine.hashKV(at: 2, featureLevel: 2) == checksum)
    }

    @Test("A list releases the slot after each page, and keeps its view", arguments: [false, true])
    func pages(onAnotherThread: Bool) throws {
        try run { gateway, client in
            let long = try client.open("KV/Range", list(pages: 6))
            gateway.work(atMost: 2)
            if onAnotherThread { gateway.addThread() }
            let medium = try (onAnotherThread ? gateway.connect() : client).open("KV/Range", list(pages: 2))
            gateway.work(of: \.shortWorker)
            gateway.work(atMost: 4)
            #expect(try itemCounts(medium) == [3] && !long.hasEnded)
            try client.put("a5", "new")
            try client.call("KV/Compact", PBAtRevision.with { $0.revision = gateway.cluster.machine.revision })
            gateway.work()
            let reply = try #require(try long.replies(as: PBRangeReply.self).first)
            #expect(reply.count == 7 && reply.kvs.count == 7 && reply.kvs.last?.value.count == Self.valueBytes)
        }
    }

    @Test("Unfinished lists are bounded, and all of them complete", arguments: [true, false])
    func bounded(inAll: Bool) throws {
        // In both cases, the five younger lists may hold one page each at most.
        try run(with: { if inAll { $0.unfinishedBytes = 1 } else { $0.replyBytes = 16 * 500_000 } }) { gateway, _ in
            let streams = try (0..<6).map { number in
                if number.isMultiple(of: 2) { gateway.addThread() }
                return try gateway.connect().open("KV/Range", list(pages: 4))
            }
            gateway.work(of: \.shortWorker)
            var peak = 0
            for _ in 0..<60 {
                gateway.work(atMost: 1)
                peak = max(peak, gateway.server.totals.unfinishedLists.bytes)
                gateway.advance(by: .milliseconds(5))
            }
            #expect(peak / Self.valueBytes == 3 + (inAll ? 1 : 5))
            #expect(try streams.flatMap(itemCounts) == Array(repeating: 5, count: 6))
        }
    }

    @Test("A burst of lists on one connection has two of them unfinished")
    func burst() throws {
        try run { gateway, client in
            for _ in 0..<10 { _ = try client.open("KV/Range", list(pages: 6)) }
            gateway.work(of: \.shortWorker)
            // Two lists of six pages alternate, so the first is complete after eleven steps.
            gateway.work(atMost: 11)
            #expect(client.connection?.calls.count == 9)
        }
    }

    @Test("The list of a client that has disconnected stops, and frees its pages")
    func disconnected() throws {
        try run { gateway, client in
            _ = try client.open("KV/Range", list(pages: 6))
            gateway.work(atMost: 3)
            #expect(gateway.server.totals.unfinishedLists.bytes / Self.valueBytes == 2)
            client.disconnect()
            gateway.work(atMost: 1)
            #expect(gateway.server.totals.unfinishedLists.bytes == 0 && gateway.server.totals.workers.used == 0)
        }
    }

    @Test("A list that slow readers block releases its view, and restarts when they have read")
    func slowReaders() throws {
        try run(with: { $0.replyBytes = 16 * 500_000 }) { gateway, client in
            let totals = gateway.server.totals
            let stream = try client.open("KV/Range", list(pages: 3))
            gateway.work(of: \.shortWorker)
            totals.unsentBytes.add(totals.unsentBytes.limit)
            gateway.work()
            #expect(totals.unfinishedLists.bytes / Self.valueBytes == 1)
            gateway.advance(by: .milliseconds(1100))
            #expect(totals.unfinishedLists.bytes == 0 && !stream.hasEnded)
            totals.unsentBytes.add(-totals.unsentBytes.limit)
            gateway.advance(by: .milliseconds(5))
            gateway.work()
            #expect(try itemCounts(stream) == [4])
        }
    }

    @Test("A list of leases with several pages is complete")
    func leases() throws {
        try EmbeddedGateway.run { gateway, client in
            let count = KeyValueLimits.batchCount + 1
            try gateway.apply((0..<count).map { _ in .grant(nil, timeToLive: .seconds(1000)) })
            let stream = try client.open("Lease/LeaseLeases", PBEmpty())
            gateway.work(atMost: 1)
            #expect(!stream.hasEnded)
            gateway.work()
            #expect(try stream.replies(as: PBLeasesReply.self).map(\.leases.count) == [count])
        }
    }
}
#endif
