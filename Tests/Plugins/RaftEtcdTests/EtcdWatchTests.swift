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

@Suite("Watches of etcd's API")
struct EtcdWatchTests {
    private let progress = PBWatch.with { $0.progressRequest = PBEmpty() }
    private let large = String(repeating: "v", count: 50_000)

    private func watch(_ client: Client, with change: (inout PBWatchCreate) -> Void = { _ in }) throws
        -> ClientStream
    {
        let stream = try client.open("Watch/Watch")
        var request = PBWatch.with {
            $0.createRequest.key = data("a")
            $0.createRequest.rangeEnd = data("z")
        }
        change(&request.createRequest)
        try stream.send(request)
        #expect(try stream.replies().map(\.created) == [true])
        return stream
    }

    private func revisions(_ replies: [PBWatchReply]) -> [Int64] { replies.flatMap(\.events).map(\.kv.modRevision) }

    @Test("A slow stream holds little memory, delays no other, misses nothing, and gets progress after its events")
    func slowStream() throws {
        try EmbeddedGateway.run { gateway, client in
            let slow = try watch(client)
            let fast = try watch(client)
            slow.reads = false
            for _ in 2...21 { try client.put("a", large) }
            try slow.send(progress)
            #expect(revisions(try fast.replies()) == Array(2...21))
            #expect(gateway.server.totals.unsentBytes.used < 3 * large.count)
            slow.reads = true
            let replies = try slow.replies()
            #expect(revisions(replies) == Array(2...21))
            #expect(replies.map(\.watchID).firstIndex(of: -1) == replies.count - 1)
            #expect(replies.last?.header.revision == 21)
        }
    }

    @Test("A watch that is behind a compaction is cancelled, and one that is not goes on")
    func compaction() throws {
        try EmbeddedGateway.run { _, client in
            let slow = try watch(client)
            let fast = try watch(client)
            slow.reads = false
            for _ in 2...9 { try client.put("a", large) }
            try client.call("KV/Compact", PBAtRevision.with { $0.revision = 9 })
            try client.put("a")
            slow.reads = true
            let last = try #require(try slow.replies().last)
            #expect(last.canceled && last.compactRevision == 9)
            #expect(revisions(try fast.replies()) == Array(2...10))
        }
    }

    /// Applies commands as one batch, as a follower does that gets them from its leader.
    private func apply(_ commands: [KeyValueCommand], to gateway: EmbeddedGateway) {
        gateway.server.node.run({ try await $0.propose(batch: commands) }, then: { _ in })
    }

    @Test("A batch that changes other keys and compacts them does not end a watch", arguments: [3, 1000])
    func compactionInBatch(puts: Int) throws {
        try EmbeddedGateway.run { gateway, client in
            let idle = try watch(client)
            let commands = Array(repeating: KeyValueCommand.put(key: [1], value: []), count: puts)
            apply(commands + [.compact(Revision(puts + 1))], to: gateway)
            #expect(try idle.replies().isEmpty && gateway.cluster.machine.compactedRevision == Revision(puts + 1))
            try client.put("a")
            #expect(revisions(try idle.replies()) == [Revision(puts + 2)])
        }
    }

    @Test("Watches that resume far back wait for one pass every 100 ms, and get progress only after their events")
    func resumingWatches() throws {
        var store = KeyValueMachine()
        for key in ["a"] + repeatElement("0", count: 1100) + ["b"] {
            _ = try store.apply(.put(key: Array(key.utf8), value: []), at: EntryPosition(index: 1))
        }
        try EmbeddedGateway.run(on: store) { gateway, client in
            func resume(from start: Int64) throws -> ClientStream {
                let stream = try client.open("Watch/Watch")
                try stream.send(
                    PBWatch.with {
                        $0.createRequest.key = data("a")
                        $0.createRequest.rangeEnd = data("z")
                        $0.createRequest.startRevision = start
                    })
                return stream
            }
            #expect(revisions(try resume(from: 1).replies()) == [2, 1103])
            let later = [try resume(from: 1), try resume(from: 2)]
            let cancelled = try resume(from: 1)
            for stream in later { try stream.send(progress) }
            gateway.advance(by: .milliseconds(99))
            cancelled.cancel()
            for stream in later { #expect(try stream.replies().map(\.created) == [true]) }
            #expect(revisions(try resume(from: 1000).replies()) == [1103])

            try client.put("c")
            gateway.advance(by: .milliseconds(1))
            for stream in later {
                let replies = try stream.replies()
                #expect(revisions(replies) == [2, 1103, 1104])
                #expect(replies.last?.watchID == -1 && replies.last?.header.revision == 1104)
            }
        }
    }

    @Test("Changes of other keys bring the gateway no copy of the store")
    func otherKeys() throws {
        try EmbeddedGateway.run { gateway, client in
            let idle = try watch(client)
            let before = gateway.server.watches.copyNumber
            for key in ["0", "z"] { try client.put(key) }
            #expect(gateway.server.watches.copyNumber == before)
            try client.put("a")
            #expect(revisions(try idle.replies()) == [4] && gateway.server.watches.copyNumber == before + 1)
        }
    }

    @Test("Before a graceful stop, a watch is told how far it has come, unless its client knows that")
    func lastProgress() throws {
        try EmbeddedGateway.run { _, client in
            let quiet = try watch(client) { $0.key = data("b") }
            let future = try watch(client) { $0.startRevision = 22 }
            let busy = try watch(client)
            let slow = try watch(client)
            slow.reads = false
            for _ in 2...21 { try client.put("a", large) }
            #expect(revisions(try busy.replies()) == Array(2...21))
            client.socket.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            #expect(try quiet.replies().map { [$0.watchID, $0.header.revision] } == [[0, 21]])
            #expect(quiet.failure == .stopped)
            for stream in [future, busy] { #expect(try stream.replies().isEmpty) }
            slow.reads = true
            #expect(try slow.replies().allSatisfy { !$0.events.isEmpty })
        }
    }

    @Test("A new watch that requires a leader waits for an election, but not for a lost quorum")
    func election() throws {
        try EmbeddedGateway.run { gateway, client in
            var status = gateway.cluster.status()
            status.leader = nil
            gateway.server.node.handleStatus(status)
            let early = try client.open("Watch/Watch", headers: ["hasleader": "true"])
            #expect(early.failure == nil)
            gateway.advance(by: .seconds(4))
            #expect(early.failure == .noLeader)
            #expect(try client.open("Watch/Watch", headers: ["hasleader": "true"]).failure == .noLeader)
        }
    }

    @Test("Progress goes only to quiet watches, and to none that starts in the future")
    func progressRules() throws {
        try EmbeddedGateway.run(with: { $0.progressInterval = .seconds(5) }) { gateway, client in
            let busy = try watch(client) { $0.progressNotify = true }
            let quiet = try watch(client) {
                $0.progressNotify = true
                $0.key = data("b")
            }
            let future = try watch(client) {
                $0.progressNotify = true
                $0.startRevision = 4
            }
            let empty = try client.open("Watch/Watch")
            try client.put("a")
            for stream in [future, empty] { try stream.send(progress) }
            gateway.advance(by: .seconds(5))
            #expect(try busy.replies().map(\.events.count) == [1])
            #expect(try quiet.replies().map(\.header.revision) == [2])
            #expect(try future.replies().isEmpty && empty.replies().isEmpty)
        }
    }

    @Test("A watch goes on after the node was overloaded")
    func overload() throws {
        try EmbeddedGateway.run { gateway, client in
            let stream = try watch(client)
            gateway.cluster.failure = RaftError(.overloaded, "test")
            try stream.send(progress)
            #expect(stream.failure == nil)
            gateway.cluster.failure = nil
            gateway.advance(by: .seconds(1))
            #expect(try stream.replies().map(\.watchID) == [-1])
        }
    }

    @Test("A large revision is split only for a watch that allows fragments")
    func fragments() throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.apply([.setLimits(KeyValueLimits(requestBytes: 120_000))])
            for key in ["a", "b", "c", "d", "e"] { try client.put(key, large) }
            let whole = try watch(client) { $0.prevKv = true }
            let split = try watch(client) {
                $0.prevKv = true
                $0.fragment = true
            }
            try client.call(
                "KV/DeleteRange",
                PBDelete.with {
                    $0.key = data("a")
                    $0.rangeEnd = data("z")
                })
            #expect(try whole.replies().map(\.events.count) == [5])
            let parts = try split.replies()
            #expect(parts.map(\.events.count) == [2, 2, 1] && parts.map(\.fragment) == [true, true, false])
        }
    }

    @Test("Many watches are created in order on one stream, up to its limit")
    func manyWatches() throws {
        try EmbeddedGateway.run(with: { $0.limits.watchBytesOfConnection = 600 * 513 }) { _, client in
            let stream = try client.open("Watch/Watch")
            for _ in 0...600 { try stream.send(PBWatch.with { $0.createRequest.key = data("a") }) }
            #expect(try stream.replies().map(\.watchID) == Array(0..<600) + [-1])
            try client.put("a")
            #expect(try stream.replies().map(\.watchID).sorted() == Array(0..<600))
        }
    }
}
#endif
