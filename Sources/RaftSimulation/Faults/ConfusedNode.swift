import RaftCore
import RaftMembership
import RaftTesting

/// A node with wrong information about itself and others, such as a node on a copied directory, a node of another
/// cluster, or a test program.
///
/// It connects under the name of a member or under an unknown one, sends a single message and disconnects. This must
/// have no lasting effect (rule N6), so the properties make no exceptions for it. It does not lie in votes or in
/// entries of the present term, because that is outside Raft's fault model.
final class ConfusedNode {
    enum Word: String, CaseIterable {
        /// It connects as a later run or as the next incarnation of a member.
        case laterRun, nextIncarnation
        /// It listens at the address of a member and rejects connections, because the others have lost data or for
        /// another reason.
        case amnesia, rejection
        case removal, adoption, outdatedIncarnation
        /// It sends a message of a term that no cluster reaches.
        case leap
        case newerFormat
    }

    /// The time when its visit ends.
    var staysUntil = Instant.origin
    private unowned let core: ClusterCore
    /// The time between two messages, in nanoseconds.
    private static let pause: UInt64 = 200_000_000

    init(_ core: ClusterCore) {
        self.core = core
        scheduleNextVisit()
    }

    /// Schedules the next turn. Turns have fixed times and random numbers of their own, so leaving out a visit does
    /// not change the others.
    private func scheduleNextVisit() {
        let next = Instant(nanoseconds: (core.world.now.rawValue / Self.pause + 1) * Self.pause)
        core.world.at(next) { [unowned self] in
            if next < staysUntil { speak() }
            scheduleNextVisit()
        }
    }

    // MARK: What it says

    private func speak() {
        let now = core.world.now
        var random = SeededRandom(seed: core.seed, of: .confusedNode, 0, now.rawValue)
        let listeners = core.nodes.filter { $0.process?.driver != nil }
        guard !listeners.isEmpty else { return }
        let node = random.pick(listeners)
        let others = core.nodes.filter { $0 !== node && $0.member != nil }
        let other = others.isEmpty ? nil : random.pick(others)
        let nonMember = Member(
            id: NodeID(UInt64(core.nodes.count) + random.next(in: 1...4)),
            incarnation: Incarnation.unknown.next(random: random.next()))
        let name = random.chance(300) ? nonMember : other?.member ?? nonMember
        let word = random.pick(Word.allCases)
        core.world.trace.record(
            now, .fault("a confused node talks to node \(node.id) as \(name): \(word.rawValue)"))
        switch word {
        case .laterRun, .nextIncarnation: if let other { performHandshake(node, as: other, saying: word, &random) }
        case .amnesia, .rejection: reject(node, word)
        case .newerFormat:
            let term = node.process?.driver?.engine.term ?? .zero
            node.process?.receiver?.receivedFromTheFuture(
                name.id, in: Term(term.rawValue / 2), "\(StorageError.unknownVersion(2))")
        case .removal, .adoption, .outdatedIncarnation, .leap: send(word, to: node, as: name, &random)
        }
    }

    private func performHandshake(
        _ node: SimulatedNode, as other: SimulatedNode, saying word: Word, _ random: inout SeededRandom
    ) {
        guard var member = other.member, var run = other.process?.driver?.host.processRun else { return }
        run.nonce = random.next()
        if word == .laterRun {
            run.startCounter += random.pick([1, 2, 1 << 40])
        } else {
            let next = member.incarnation.next(random: random.next())
            member.incarnation = random.pick([next, Incarnation(maximumWireValue - 1)])
        }
        connect(to: node, as: member, of: node.process?.identity?.cluster, run)
    }

    /// Rejects connections, always at the address of the same member (rule N6).
    private func reject(_ node: SimulatedNode, _ word: Word) {
        var random = SeededRandom(seed: core.seed, of: .confusedNode)
        let other = random.pick(core.nodes)
        guard other !== node, let receiver = node.process?.receiver else { return }
        // For all codes except one, the transport reports no more than this.
        receiver.unreachable(other.id, "memory:\(other.id) rejects this node")
        if word == .amnesia {
            let claim = AmnesiaClaim("node \(node.id) shows start 1, and start 9 was seen before")
            receiver.rejectedAsAmnesiac(by: other.id, claim)
        }
        // The node then retries and finds the real member.
        core.world.after(50_000_000) { [unowned self] in core.performHandshake(node, other) }
    }

    private func send(_ word: Word, to node: SimulatedNode, as name: Member, _ random: inout SeededRandom) {
        guard let own = node.process?.identity, let engine = node.process?.driver?.engine else { return }
        let samples = EnvelopeSamples(from: name, to: own.member)
        let anyNumber = random.next(in: 1...maximumWireValue - 1)
        var cluster = own.cluster
        let envelope: Envelope
        switch word {
        case .removal:
            let index = random.pick([engine.log.last.index.next, LogIndex(anyNumber)])
            envelope = samples.removed(by: LogID(term: engine.term, index: index))
        case .adoption:
            let other = ClusterID(high: 2, low: anyNumber)
            cluster = random.chance(500) ? other : nil
            envelope = samples.adopt(other)
        case .outdatedIncarnation:
            envelope = samples.outdatedIncarnation(Incarnation(random.pick([1 << 33, anyNumber])))
        default:
            let least = engine.term.rawValue + (1 << 41)
            let term = Term(random.pick([least, max(least, anyNumber), maximumWireValue - 1]))
            envelope = random.pick(samples.everyKind(of: term))
        }
        connect(to: node, as: name, of: cluster, saying: envelope)
    }

    // MARK: Connections

    /// Connects for a moment, after the checks that a transport makes (rules N1, M9, M10).
    private func connect(
        to node: SimulatedNode, as member: Member, of cluster: ClusterID?, _ run: ProcessRun = .unknown,
        saying envelope: Envelope? = nil
    ) {
        guard let receiver = node.process?.receiver, let own = node.process?.identity,
            own.cluster == nil || cluster == nil || own.cluster == cluster,
            receiver.rejection(of: member, processRun: run) == nil
        else { return }
        receiver.connected(member, clientAddresses: [])
        if let envelope, envelope.isFormation || cluster != nil && own.cluster == cluster {
            receiver.received([envelope])
        }
        // The transport reports the node that is still connected under that id.
        if let peer = connectedPeer(member.id, of: node) {
            receiver.connected(peer.member, clientAddresses: peer.clientAddresses)
        } else {
            receiver.disconnected(member.id)
        }
    }

    /// Returns the member with this id that is really connected to `node`.
    private func connectedPeer(_ id: NodeID, of node: SimulatedNode) -> NodeIdentity? {
        guard let other = core.nodes.first(where: { $0.id == id }), let there = other.process, let here = node.process,
            core.handshakes.isConnected(other, there, to: node.index),
            core.handshakes.isConnected(node, here, to: other.index)
        else { return nil }
        return there.identity
    }
}
