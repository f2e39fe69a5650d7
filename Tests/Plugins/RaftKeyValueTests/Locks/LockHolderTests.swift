import RaftCore
import RaftKeyValue
import RaftTesting
import TestHelpers
import Testing

@Suite("The logic of a lock's holder")
struct LockHolderTests {
    let scene = LockScene()
    let noLeader = RaftError(.notLeader, "there is no leader")

    @Test("The key is the name and the lease in hexadecimal, as in etcd, and the token is its create revision")
    func key() async throws {
        let holder = await scene.add()
        let item = try #require(try await scene.queue.first)
        let lease = try #require(item.lease)
        #expect(item.keyText == "job/" + String(lease.rawValue, radix: 16))
        #expect(lease.rawValue > 0)
        #expect(holder.token == item.createRevision)
        await scene.release(holder)
        #expect(holder.hasEnded && holder.error == nil && holder.openRequests == 0)
        #expect(try await scene.queue.isEmpty)
        #expect(try await scene.store.leases().isEmpty)
    }

    @Test("Waiters are served in order with growing tokens, and a release wakes only the next one")
    func order() async throws {
        for _ in 0..<5 { await scene.add() }
        await scene.pass(.seconds(31))
        for (index, holder) in scene.holders.enumerated() {
            #expect(scene.holders.map { $0.token != nil } == (0..<5).map { $0 <= index })
            let others = scene.holders.dropFirst(index + 2)
            let before = others.map(\.sent.count)
            await scene.release(holder)
            #expect(others.map(\.sent.count) == before)
            #expect(holder.hasEnded && holder.error == nil)
        }
        #expect(scene.holders.map(\.token) == [2, 3, 4, 5, 6])
    }

    @Test("A waiter that leaves removes its key, and the one behind it waits on for the holder")
    func leaving() async throws {
        let first = await scene.add()
        let second = await scene.add()
        let third = await scene.add()
        await scene.release(second)
        #expect(try await scene.queue.count == 2)
        #expect(second.hasEnded && second.token == nil && third.token == nil)
        await scene.release(first)
        #expect(third.token == 4)
    }

    @Test("A holder counts from the moment when it sent a renewal, not from the reply")
    func countsFromSending() async throws {
        let holder = await scene.add()
        #expect(holder.deadline == .seconds(9))
        holder.network = .slowReplies
        await scene.pass(.milliseconds(4900))
        #expect(holder.deadline == .seconds(9))
        holder.network = .healthy
        await scene.settle()
        #expect(holder.deadline == .milliseconds(2500 + 9000))
    }

    @Test("A holder that is cut off cancels its work before its deadline, and the next one starts after it")
    func cutOff() async throws {
        let holder = await scene.add()
        let waiter = await scene.add()
        holder.network = .stalled
        await scene.pass(.milliseconds(9999))
        #expect(holder.cancelledAt == .seconds(8))
        #expect(holder.deadline == nil && waiter.token == nil)
        await scene.pass(.seconds(1))
        #expect(waiter.token == 3)
        await scene.release(holder)
        await scene.pass(.seconds(3))
        #expect(holder.code == .lockLost && holder.openRequests == 0)
    }

    @Test("A holder that wakes too late has lost the lock, also if a confirmation waits for it")
    func frozen() async throws {
        let holder = await scene.add()
        holder.network = .slowReplies
        await scene.pass(.seconds(3))
        holder.isFrozen = true
        holder.network = .healthy
        await scene.pass(.milliseconds(5500))
        holder.isFrozen = false
        await scene.settle()
        #expect(holder.cancelledAt == .milliseconds(8500))
        // The key keeps others out until the work has returned.
        #expect(try await scene.queue.count == 1)
        await scene.release(holder)
        #expect(try await scene.queue.isEmpty)
        #expect(holder.code == .lockLost)
    }

    @Test("Holder and waiter survive a time without a leader, and with unknown outcomes", arguments: [false, true])
    func outage(isUnknown: Bool) async throws {
        let holder = await scene.add()
        let waiter = await scene.add()
        await scene.pass(.milliseconds(2400))
        for one in scene.holders { one.network = isUnknown ? .losesReplies : .fails(noLeader) }
        await scene.pass(.seconds(4))
        #expect(holder.deadline == .seconds(9))
        #expect(holder.sent.count < 30)
        for one in scene.holders { one.network = .healthy }
        await scene.pass(.seconds(20))
        #expect(holder.cancelledAt == nil)
        await scene.release(holder)
        #expect(holder.error == nil && waiter.token == 3)
    }

    @Test("A key that was created by a request with an unknown outcome keeps its place")
    func unknownJoin() async throws {
        let first = await scene.add()
        let second = await scene.add(network: .slowReplies)
        await scene.deliverReplies(to: second, then: .losesReplies)
        let third = await scene.add()
        second.network = .healthy
        await scene.pass(.seconds(1))
        #expect(try await scene.queue.count == 3)
        #expect(second.token == nil)
        await scene.release(first)
        #expect(second.token == 3 && third.token == nil)
    }

    @Test("A waiter that leaves before it knows of its key removes it too")
    func leavingEarly() async throws {
        let holder = await scene.add(network: .slowReplies)
        await scene.deliverReplies(to: holder, then: .losesReplies)
        #expect(try await scene.queue.count == 1)
        await scene.release(holder)
        #expect(try await scene.queue.isEmpty)
        holder.network = .healthy
        await scene.pass(.seconds(1))
        #expect(holder.hasEnded && holder.token == nil && holder.error == nil)
    }

    @Test("Each attempt at a grant has another lease")
    func unknownGrant() async throws {
        let holder = await scene.add(network: .losesReplies)
        await scene.pass(.seconds(1))
        #expect(holder.sent.count > 1 && Set(holder.sent).count == holder.sent.count)
        holder.network = .healthy
        await scene.pass(.seconds(15))
        #expect(holder.token == 2)
        #expect(try await scene.store.leases().count == 1)
    }

    @Test("A deleted key or a revoked lease cancels the work at once", arguments: [false, true])
    func deleted(revokes: Bool) async throws {
        let holder = await scene.add()
        let waiter = await scene.add()
        let item = try await scene.queue[0]
        if revokes {
            try await scene.store.revoke(#require(item.lease))
        } else {
            try await scene.store.delete(item.key)
        }
        await scene.settle()
        #expect(holder.cancelledAt == .zero && waiter.token == 3)
        await scene.release(holder)
        #expect(holder.code == .lockLost)
    }

    @Test("Watches that hang or fail only delay the news of a deleted key", arguments: [false, true])
    func brokenWatches(fails: Bool) async throws {
        let holder = await scene.add()
        let waiter = await scene.add()
        for one in scene.holders { if fails { one.watchReply = .failed(noLeader) } else { one.watchesHang = true } }
        await scene.pass(.seconds(20))
        #expect(holder.sent.count < 100 && holder.cancelledAt == nil)
        try await scene.store.delete(scene.queue[0].key)
        await scene.pass(.milliseconds(2500))
        #expect(holder.cancelledAt != nil && waiter.token == 3)
    }

    @Test("A compacted watch does not give the lock to a waiter, and the waiter watches again")
    func compacted() async throws {
        let holder = await scene.add()
        let waiter = await scene.add()
        try await scene.store.put("other", "1")
        try await scene.store.compact(to: scene.store.put("other", "2"))
        await scene.settle()
        #expect(waiter.token == nil && holder.cancelledAt == nil)
        await scene.release(holder)
        #expect(waiter.token == 3)
    }

    @Test("A waiter whose key is deleted, or whose lease has ended, goes to the end", arguments: [false, true])
    func requeues(freezes: Bool) async throws {
        let first = await scene.add()
        let second = await scene.add()
        let third = await scene.add()
        if !freezes { try await scene.store.delete(scene.queue[1].key) }
        second.isFrozen = freezes
        await scene.pass(.seconds(11))
        second.isFrozen = false
        await scene.release(first)
        #expect(second.token == nil && third.token == 4)
        await scene.release(third)
        #expect(second.token == (freezes ? 7 : 6))
        #expect(try await scene.store.leases().count == 1)
    }

    @Test("A waiter that is first does not start on an old renewal")
    func staleWaiter() async throws {
        let first = await scene.add()
        let second = await scene.add()
        second.network = .slowReplies
        await scene.release(first)
        // The reply that says "you are first" arrives after the lease has ended.
        await scene.deliverReplies(to: second, then: .slowReplies)
        second.isFrozen = true
        let third = await scene.add()
        await scene.pass(.seconds(11))
        #expect(third.token != nil)
        second.isFrozen = false
        second.network = .healthy
        await scene.settle()
        #expect(second.token == nil && !second.hasEnded)
    }

    @Test("After a restore, a waiter from the backup gets a token above all that were given out")
    func restoredWaiter() async throws {
        let first = await scene.add()
        let second = await scene.add()
        let backup = scene.cluster.machine
        second.isFrozen = true
        await scene.release(first)
        let third = await scene.add()
        await scene.pass(.seconds(11))
        let highest = try #require(third.token)
        scene.restore(backup)
        second.isFrozen = false
        await scene.pass(.seconds(12))
        #expect(third.cancelledAt != nil)
        #expect(try #require(second.token) > highest)
    }

    @Test("A holder gives up after a restore, which may have brought back the key of its predecessor")
    func restoredHolder() async throws {
        let first = await scene.add()
        let second = await scene.add()
        let backup = scene.cluster.machine
        await scene.release(first)
        await scene.pass(.seconds(1))
        #expect(second.token != nil && second.cancelledAt == nil)
        scene.restore(backup)
        await scene.pass(.seconds(3))
        #expect(second.cancelledAt != nil)
    }

    @Test("A timeout ends the wait behind others, and removes the key", arguments: [0, 1700])
    func timeout(milliseconds: Int) async throws {
        let holder = await scene.add(timeout: .milliseconds(milliseconds))
        let waiter = await scene.add(timeout: .milliseconds(milliseconds))
        if milliseconds > 0 {
            await scene.pass(.milliseconds(milliseconds - 1))
            #expect(!waiter.hasEnded)
            await scene.pass(.milliseconds(1))
        }
        #expect(waiter.code == .lockBusy && holder.token == 2 && !holder.hasEnded)
        #expect(try await scene.queue.count == 1)
    }

    @Test("A waiter gives up when the cluster stays away, with the last error", arguments: [false, true])
    func givesUp(hangs: Bool) async throws {
        let waiter = await scene.add(network: hangs ? .stalled : .fails(noLeader))
        await scene.pass(.milliseconds(9999))
        #expect(!waiter.hasEnded)
        await scene.pass(.milliseconds(1))
        #expect((waiter.error as? RaftError)?.code == (hangs ? .timedOut : .notLeader))
    }

    @Test("A waiter ends at once if a repeated call cannot help")
    func finalErrors() async throws {
        let closed = await scene.add(network: .fails(RaftError(.closed, "the client was closed")))
        #expect((closed.error as? RaftError)?.code == .closed)
        try await scene.store.put("large", [UInt8](repeating: 0, count: 1000))
        try await scene.store.setLimits(KeyValueLimits(sizeBytes: 100))
        #expect(await scene.add().code == .storeFull)
    }

    @Test(
        "Under random faults, no two holders count on the lock, and tokens grow", .slow,
        arguments: 1...10 as ClosedRange<UInt64>)
    func randomFaults(seed: UInt64) async throws {
        var random = SeededRandom(seed: seed)
        let networks: [LockScene.Network] = [.stalled, .slowReplies, .losesReplies, .fails(noLeader)]
        var tokens: [Revision] = []
        for _ in 0..<200 {
            let active = scene.holders.filter { !$0.hasEnded }
            if active.count < 4 { await scene.add() }
            if let one = active.randomElement(using: &random) {
                switch Int.random(in: 0..<8, using: &random) {
                case 0: one.isFrozen = true
                case 1: one.network = try #require(networks.randomElement(using: &random))
                case 2, 3: if one.token != nil, !one.isFrozen { await scene.release(one) }
                default:
                    one.isFrozen = false
                    one.network = .healthy
                }
            }
            await scene.pass(.milliseconds(Int.random(in: 0...1500, using: &random)))
            let counting = scene.holders.filter { $0.deadline ?? .zero > scene.now }
            try #require(counting.count <= 1)
            if let token = counting.first?.token, token != tokens.last { tokens.append(token) }
            #expect(scene.holders.allSatisfy { $0.openRequests <= 26 })
        }
        #expect(tokens.count > 2 && tokens == tokens.sorted())
    }
}
