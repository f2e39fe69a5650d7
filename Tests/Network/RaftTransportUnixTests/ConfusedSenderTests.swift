import RaftMembership
import RaftMemory
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftTransportUnix

/// Tests rule N6 with working nodes that get valid frames with wrong information.
@Suite("Wrong messages of a peer", .timeLimit(.minutes(2)))
struct ConfusedSenderTests {
    struct Counter: StateMachine {
        private var count = 0
        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            count += command
            return count
        }
    }

    private func accept(_ nodes: [Raft<Counter>]) async -> Bool {
        await eventually {
            for node in nodes where (try? await node.propose(1)) != nil { return true }
            return false
        }
    }

    /// Connects to a node as `sender`, and sends messages that would have an effect if they were true.
    private func confuse(_ node: RaftStatus, at address: String, as sender: Member) throws {
        let peer = try RawPeer(to: address)
        let identity = NodeIdentity(clusterName: node.clusterName, cluster: node.cluster, member: sender)
        let processRun = ProcessRun(startCounter: 1 << 40, nonce: 7, term: Term(1 << 50))
        peer.write {
            FrameEncoder.append(Hello(identity: identity, expected: node.node, processRun: processRun), to: &$0)
        }
        guard try peer.readFrame()?.kind == .hello else { return }
        func heartbeat(_ term: Term) -> Message {
            .heartbeat(Heartbeat(term: term, attempt: 1, previous: .zero, leaderCommit: .zero, round: 1))
        }
        let messages = [
            heartbeat(node.term), heartbeat(Term(maximumWireValue - 1)),
            .removed(Removed(configuration: LogID(term: node.term, index: LogIndex(1 << 50)))),
            .adopt(Adopt(cluster: .other)),
            .outdatedIncarnation(OutdatedIncarnation(highest: Incarnation(maximumWireValue - 1))),
        ]
        sendRaw(messages.map { Envelope(from: sender, to: node.member, message: $0) }, by: peer)
        // The only entry, which has 32 + 8 bytes, gets a later format version.
        let (head, entries) = MessageCodec.encode(Samples.entries(from: sender, to: node.member, sequence: 1, size: 8))
        var body = head + entries.withUnsafeBytes { [UInt8]($0) }
        body[body.count - 40] = 2
        peer.write { FrameEncoder.append(.envelope, body, to: &$0) }
        peer.write {
            FrameEncoder.append(HandshakeRejection(.amnesiac, "it has forgotten all", node: sender.id), to: &$0)
        }
        #expect(peer.sawEnd())
    }

    @Test("Frames in the name of other nodes use up no member, no id and no term (N6, V15)", .slow)
    func frames() async throws {
        let directory = try TemporaryDirectory()
        let storages = [MemoryStorage(), MemoryStorage(), MemoryStorage()]
        func start(_ id: Int) async throws -> Raft<Counter> {
            try await Raft.start(
                Counter(), as: NodeID(UInt64(id)), storage: .memory(storages[id - 1]),
                transport: .unix(listeningOn: directory.socket("\(id)")))
        }
        let first = try await start(1)
        let second = try await start(2)
        let former = try await start(3)
        try await first.bootstrap([1: directory.socket("1"), 2: directory.socket("2"), 3: directory.socket("3")])
        #expect(await accept([first, second, former]))
        #expect(await eventually { await former.status().membership.voters == [1, 2, 3] })
        let member = await former.status().member
        await former.shutdown()
        #expect(await accept([first, second]))

        for (node, name) in [(first, "1"), (second, "2")] {
            for sender in [
                Member(id: 9, incarnation: 1), member, Member(id: 3, incarnation: member.incarnation.next(random: 1)),
                Member(id: 3, incarnation: Incarnation(maximumWireValue - 1)),
            ] {
                try confuse(await node.status(), at: directory.socket(name), as: sender)
            }
        }
        #expect(await accept([first, second]))

        let third = try await start(3)
        let nodes = [first, second, third]
        for node in nodes {
            let isWell = await eventually {
                let metrics = await node.status()
                return metrics.leader != nil && metrics.membership.voters == [1, 2, 3]
                    && metrics.membership.slot(of: member) != nil && metrics.term < Term(1 << 40)
            }
            #expect(isWell)
        }
        #expect(await third.status().member == member)
        // Now the third node is needed for a quorum.
        await second.shutdown()
        #expect(await accept([first, third]))
        for node in [first, third] { await node.shutdown() }
    }
}
