#if Etcd
import Foundation
import NIOCore
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("Leases, locks and elections of etcd's API")
struct EtcdLockTests {
    private func candidate(_ lease: Int64, _ value: String = "") -> PBCandidate {
        .with {
            $0.name = data("name")
            $0.lease = lease
            $0.value = data(value)
        }
    }

    @Test("Keep-alives of all connections share one command, and are answered in order")
    func keepAlives() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.grant(7)
            let streams = try [client, gateway.connect()].map { try $0.open("Lease/LeaseKeepAlive") }
            let before = gateway.cluster.status().appliedIndex
            for stream in streams {
                for id: Int64 in [7, 8, 7] { try stream.send(PBLease.with { $0.id = id }) }
            }
            for stream in streams { #expect(try stream.replies(as: PBLeaseReply.self).map(\.ttl) == [10, 0, 10]) }
            #expect(gateway.cluster.status().appliedIndex.rawValue == before.rawValue + 1)
        }
    }

    @Test("Two clusters give different numbers to the leases of grants and of locks")
    func leaseNumbers() throws {
        var numbers: Set<LeaseID> = []
        for _ in 1...2 {
            try EmbeddedGateway.run { gateway, client in
                try client.grant(0)
                try client.call("Lock/Lock", candidate(0))
                numbers.formUnion(gateway.cluster.machine.leases.map(\.id))
            }
        }
        #expect(numbers.count == 4)
    }

    @Test("A lock passes on in order, and skips waiters that have left or lost their lease")
    func lock() throws {
        try EmbeddedGateway.run { gateway, client in
            var calls: [ClientStream] = []
            for lease: Int64 in [10, 11, 12, 0] {
                if lease != 0 { try client.grant(lease) }
                calls.append(try client.open("Lock/Lock", candidate(lease)))
                gateway.settle()
            }
            #expect(try calls[0].replies(as: PBLockReply.self).map(\.key) == [data("name/a")])
            calls[1].cancel()
            try client.call("Lease/LeaseRevoke", PBLease.with { $0.id = 12 })
            #expect(calls[2].failure?.message == "mutex: session is expired")
            #expect(gateway.cluster.machine.count == 2 && !calls[3].hasEnded)
            try client.call("Lock/Unlock", PBUnlock.with { $0.key = data("name/a") })
            #expect(try calls[3].replies(as: PBLockReply.self).count == 1)
            #expect(gateway.cluster.machine.count == 1)
        }
    }

    @Test("Waiters and observers count as watches")
    func watchLimit() throws {
        try EmbeddedGateway.run(with: { $0.limits.watchBytes = 600 }) { gateway, client in
            try client.call("Lock/Lock", candidate(0))
            #expect(try client.open("Lock/Lock", candidate(0)).failure == .tooManyRequests)
            #expect(gateway.cluster.machine.count == 1)
            let failures = try (0..<2).map { _ in try client.open("Election/Observe", candidate(0)).failure }
            #expect(failures == [nil, .tooManyRequests])
        }
    }

    @Test("The worker searches a long queue, and an observer misses no leader meanwhile")
    func longQueue() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.put("name/leader", "one")
            for part in 0...EtcdServer.smallRead.keys / 100 {
                var puts = PBTxn()
                puts.success = (0..<100).map { key in .with { $0.requestPut = PBPut("name/x\(part)-\(key)") } }
                try client.call("KV/Txn", puts)
            }
            let calls = try ["Election/Leader", "Election/Observe", "Lock/Lock"].map {
                try client.open($0, candidate(0))
            }
            #expect(try calls[0].replies(as: PBLeaderReply.self).isEmpty && gateway.server.totals.watchBytes.used == 0)
            for value in ["two", "three"] { try client.put("name/leader", value) }
            let others = PBDelete.with {
                $0.key = data("name/l")
                $0.rangeEnd = data("name/y")
            }
            try client.call("KV/DeleteRange", others)
            gateway.work()
            let values = try calls[...1].map { try $0.replies(as: PBLeaderReply.self).map(\.kv.value) }
            #expect(values == [[data("one")], ["one", "two", "three", ""].map(data)])
            #expect(try calls[2].replies(as: PBLockReply.self).count == 1)
        }
    }

    @Test("A candidate finds its key after an unknown outcome, and leaves it alone because another call may own it")
    func unknownOutcome() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.call("Lock/Lock", candidate(0))
            try client.grant(1)
            gateway.cluster.failure = RaftError(.unknown, "test")
            let waiter = try client.open("Lock/Lock", candidate(1))
            #expect(waiter.failure == nil && gateway.cluster.machine.count == 2)
            gateway.cluster.failure = nil
            gateway.advance(by: .seconds(1))
            #expect(!waiter.hasEnded)
            waiter.cancel()
            #expect(gateway.cluster.machine.count == 2)
        }
    }

    @Test(
        "A call that leaves does not delete a key that another call has created or used",
        arguments: ["Lock/Lock", "Election/Campaign"], [0, 1])
    func sharedKey(method: String, leaving: Int) throws {
        try EmbeddedGateway.run { gateway, client in
            for lease: Int64 in [1, 2] { try client.grant(lease) }
            try client.call(method, candidate(1))
            var calls: [ClientStream] = []
            for _ in 0..<2 {
                calls.append(try client.open(method, candidate(2, "value")))
                gateway.settle()
            }
            calls.remove(at: leaving).cancel()
            #expect(gateway.cluster.machine.count == 2)
            try client.call("Lock/Unlock", PBUnlock.with { $0.key = data("name/1") })
            #expect(try calls[0].replies(as: PBHeaderReply.self).count == 1)
            #expect(try gateway.cluster.machine.items.map(\.keyText) == ["name/2"])
        }
    }

    @Test("An observer sees each value of each leader, and a former leader cannot proclaim")
    func election() throws {
        try EmbeddedGateway.run { _, client in
            #expect(throws: EtcdError(.unknown, "election: no leader")) {
                try client.call("Election/Leader", candidate(0))
            }
            let observer = try client.open("Election/Observe", candidate(0))
            for lease: Int64 in [1, 2] { try client.grant(lease) }
            let first = try client.call("Election/Campaign", candidate(1, "one"), as: PBCampaignReply.self).leader
            let second = try client.open("Election/Campaign", candidate(2, "two"))
            let proclaim = PBProclaim.with {
                $0.leader = first
                $0.value = data("new")
            }
            try client.call("Election/Proclaim", proclaim)
            #expect(!second.hasEnded)
            try client.call("Election/Resign", proclaim)
            #expect(try second.replies(as: PBCampaignReply.self).map(\.leader.key) == [data("name/2")])
            #expect(throws: EtcdError(.unknown, "election: not leader")) {
                try client.call("Election/Proclaim", proclaim)
            }
            #expect(
                try observer.replies(as: PBLeaderReply.self).map(\.kv.value) == ["one", "new", "two"].map(data))
            #expect(
                try client.call("Election/Leader", candidate(0), as: PBLeaderReply.self).kv.value == data("two"))
        }
    }
}
#endif
