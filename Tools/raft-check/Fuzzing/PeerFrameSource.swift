import RaftClient
import RaftCore
import RaftMembership
import RaftTesting
import RaftTransportUnix

/// A source of handshakes and messages of nodes that are not members.
///
/// Members must handle their messages, because a member that lags does not know all current members (rule V12).
struct PeerFrameSource: FrameSource {
    private let messages: [Message]
    private var term = Term.zero

    init(_ status: RaftStatus) throws {
        let snapshot = Self.partOfSnapshot(status)
        messages = (1...127).compactMap { Self.message(ofKind: $0, snapshot) }
        guard messages.count > 1 else {
            throw FuzzFailure("PeerFrameSource does not match the message format: change it like MessageCodec")
        }
    }

    /// Returns a message of this kind, or nil if there is no such kind.
    ///
    /// The message is found by trial, so that new kinds are attacked without a change here.
    private static func message(ofKind kind: UInt8, _ snapshot: [UInt8]) -> Message? {
        // A message begins with the number of the group, the sender and the receiver.
        var head = ByteWriter()
        head.write(groupNumber)
        let start = head.bytes + [UInt8](repeating: 0, count: 32) + [kind]
        for tail in [[], snapshot] {
            for count in 0...MessageCodec.maximumHeadBytes {
                for fill in [0, 1] as [UInt8] {
                    let bytes = start + [UInt8](repeating: fill, count: count) + tail
                    let envelope = try? bytes.withUnsafeBytes { try MessageCodec.decode($0) }
                    if let envelope { return envelope.message }
                }
            }
        }
        return nil
    }

    /// Returns the end of a message that contains a part of a snapshot.
    private static func partOfSnapshot(_ status: RaftStatus) -> [UInt8] {
        let last = LogID(term: Term(1), index: LogIndex(1 << 40))
        let snapshot = Snapshot(
            last: last, cluster: status.cluster ?? ClusterID(high: 1, low: 1),
            configuration: LoggedMembership(id: last, membership: status.membership), size: 1 << 40)
        var writer = ByteWriter()
        writer.writeBlock(snapshot.encoded())
        writer.writeBlock([UInt8](repeating: 0, count: 1000))
        return writer.bytes
    }

    mutating func update(with status: RaftStatus) { term = max(term, status.term) }

    /// Returns an identity that is not a member of the cluster.
    private func nonMember(_ number: Int) -> Member {
        Member(id: NodeID(UInt64(100 + number)), incarnation: Incarnation(1))
    }

    func hello(for node: RaftStatus, on connection: Int) -> [UInt8] {
        let identity = NodeIdentity(
            clusterName: node.clusterName, cluster: node.cluster, member: nonMember(connection))
        return PeerFrames.hello(from: identity, to: node.member.id)
    }

    func frame(for node: RaftStatus, on connection: Int, using random: inout SeededRandom) -> [UInt8] {
        let message = messages[Int.random(in: 0..<messages.count, using: &random)]
        var envelope = Envelope(from: nonMember(connection), to: node.member, message: message)
        if case .appendEntries(var request) = message {
            request.entries = entries(after: request.previous.index, using: &random)
            envelope.message = .appendEntries(request)
        }
        switch Int.random(in: 0..<32, using: &random) {
        case 0: return PeerFrames.rejection(.random(in: 0...9, using: &random), by: envelope.from.id)
        case 1...3:
            let size = 1 << Int.random(in: 0...18, using: &random)
            return PeerFrames.piece([UInt8](repeating: 1, count: size), isLast: .random(using: &random))
        default: return PeerFrames.envelope(envelope)
        }
    }

    private func entries(after index: LogIndex, using random: inout SeededRandom) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: index.next)
        for _ in 0..<Int.random(in: 0...100, using: &random) {
            let kind = EntryKind(rawValue: .random(in: 0...6, using: &random))
            let payload = [UInt8](repeating: 1, count: .random(in: 0...100, using: &random))
            builder.append(kind, term: .zero, payload: payload)
        }
        return builder.finish()
    }

    func consequence(of frame: [UInt8]) -> FrameConsequence {
        switch PeerFrames.content(of: frame) {
        case nil: .unreadable
        // A refusal, or a member's handshake, can claim that the node has lost data. The node then asks the others.
        case .rejection: .costsElection
        case .hello(let identity): identity.member.id <= 3 ? .costsElection : .harmless
        case .envelope(let envelope): envelope.from.id <= 3 ? .harmful : consequence(of: envelope.message)
        case .piece, .checkpoint: .harmless
        }
    }

    private func consequence(of message: Message) -> FrameConsequence {
        switch message {
        // A node follows the leader of a valid term, and stops if a term has two leaders. Raft cannot prevent this
        // attack.
        case .appendEntries(let request): isPossible(request.term) ? .harmful : .harmless
        case .heartbeat(let request): isPossible(request.term) ? .harmful : .harmless
        case .installSnapshot(let request): isPossible(request.term) ? .harmful : .harmless
        case .voteRequest(let request): request.term > term && isPossible(request.term) ? .costsElection : .harmless
        case .timeoutNow, .removed: .costsElection
        // Replies are ignored if they are not from members, and all other messages only ask for information.
        case .voteReply, .appendReply, .heartbeatReply, .installSnapshotReply, .readIndex, .readIndexReply, .logCorrupt,
            .formationQuery, .formationAnswer, .adopt, .outdatedIncarnation, .forwardedCommands, .report,
            .advertisement, .commandsRejected, .standing:
            .harmless
        }
    }

    /// Returns whether nodes accept this term. They refuse terms that no cluster can reach.
    private func isPossible(_ term: Term) -> Bool { (1..<1 << 60).contains(term.rawValue) }
}
