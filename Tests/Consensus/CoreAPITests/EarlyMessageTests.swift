import RaftCoding
import RaftMembership
import RaftMemory
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Tests that messages wait until the node has started. A transport delivers them as soon as it listens.
@Suite("Messages that arrive before a node has begun")
struct EarlyMessageTests {
    /// A transport that delivers a message while it is started, and records the messages that are sent.
    private final class EarlyTransport: Transport {
        private let message: Message
        private let sent = Mutex<[Message]>([])
        var messages: [Message] { sent.withLock { $0 } }

        init(_ message: Message) { self.message = message }

        func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws {
            receiver.received([Envelope(from: EarlyMessageTests.other, to: identity.member, message: message)])
        }
        func updateIdentity(_ identity: NodeIdentity) {}
        func updatePeers(_ peers: [Peer]) {}
        func send(_ envelope: Envelope) { sent.withLock { $0.append(envelope.message) } }
        func flush() {}
        func shutdown() async {}
    }

    private static let other = Member(id: 2, incarnation: 9)

    private func start(_ transport: EarlyTransport, on storage: MemoryStorage) async throws -> Raft<
        Log
    > {
        try await Raft.start(
            Log(), as: 1, storage: .memory(storage),
            transport: TransportProvider { context in
                // The environment of nodes in one process. There are no other nodes in this network.
                let (_, environment) = try TransportProvider.memory("1", on: MemoryNetwork()).make(context)
                return (transport, environment)
            })
    }

    @Test("Early entries are applied after the state machine is restored from the snapshot (S2, C4)")
    func entriesBeforeSnapshot() async throws {
        let storage = MemoryStorage()
        let cluster = MemoryCluster()
        var options = RaftOptions()
        options.logRetained = 0
        let first = try await cluster.start(1, options, storage: storage)
        try await first.bootstrap([1: "memory:1"])
        _ = try await first.waitForLeader()
        for number in 1...10 { _ = try await first.propose(number) }
        try await first.compact()
        let before = await first.status()
        await cluster.stopAll()

        // There is another leader now. Votes and entries are compared by term and log (§6).
        var builder = EntryBatchBuilder(firstIndex: before.lastIndex.next)
        builder.append(.command, term: before.term.next, payload: try BinaryCoder.encode(11))
        let transport = EarlyTransport(
            .appendEntries(
                AppendEntries(
                    term: before.term.next, attempt: 1, sequence: 1,
                    previous: LogID(term: before.term, index: before.lastIndex),
                    leaderCommit: before.lastIndex.next, entries: builder.finish())))
        let node = try await start(transport, on: storage)
        try await node.wait(for: .applied(before.lastIndex.next))
        #expect(try await node.read(.stale) { $0.values } == Array(1...11))
        await node.shutdown()
    }

    @Test("A restarted node keeps the promise of its vote from its first moment on (R6)")
    func voteBeforeStart() async throws {
        let storage = MemoryStorage()
        let member = Member(id: 1, incarnation: 5)
        let cluster = ClusterID(high: 1, low: 2)
        let records = [member, Self.other, Member(id: 3, incarnation: 7)].map {
            Membership.Record(member: $0, addresses: ["memory:\($0.id)"])
        }
        let membership = try Membership(members: records, voters: [1, 2, 3])
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(
            .configuration, term: 1,
            payload: MembershipCodec.encode(ConfigurationPayload(cluster: cluster, membership: membership)))
        try storage.commit([
            StorageBatch(
                entries: builder.finish(),
                hardState: HardState(
                    cluster: cluster, member: member, startCounter: 3, term: 1, largestPromise: 3_600_000_000_000))
        ])
        let transport = EarlyTransport(
            .voteRequest(VoteRequest(term: 2, round: 1, isPreVote: false, last: LogID(term: 1, index: 1))))
        let node = try await start(transport, on: storage)
        let replies = { transport.messages.compactMap { if case .voteReply(let reply) = $0 { reply } else { nil } } }
        while replies().isEmpty { _ = await node.status() }
        #expect(replies().map(\.isGranted) == [false])
        await node.shutdown()
    }
}
