package import RaftMembership
import RaftTracing
import Synchronization

/// The driver's interface to the outside world: the node's name, clock, storage and transport, and what it knows about
/// its peers.
///
/// It receives what the transport delivers, and posts it to the driver.
///
/// `@unchecked Sendable`: only the driver's queue uses the variables. All other properties are constants.
package final class NodeHost: @unchecked Sendable {
    package let node: NodeID
    package let clusterName: String
    package let transport: any Transport
    package let environment: any RuntimeEnvironment
    let storage: StorageAccess
    let mailbox: Mailbox
    let liveness: LivenessCounters
    /// Whether a supervisor runs beside the node. Any thread may set it.
    let isSupervised = Atomic(false)
    /// The current run of this node, and what it knows of its peers (rule M10).
    private let runs: PeerRuns
    @exclusivity(unchecked) private(set) var directory: PeerDirectory
    @exclusivity(unchecked) private(set) var addresses: AddressRepair
    @exclusivity(unchecked) private var namesakeSearch: NamesakeSearch
    /// The hard state that was on disk when the node started.
    private let recoveredHardState: HardState
    /// The values that `runs` has got last. They spare each iteration its lock.
    @exclusivity(unchecked) private var shown: (term: Term, hasLeader: Bool)
    /// The time at which each member has last rejected this node as rolled back.
    @exclusivity(unchecked) private var rejectionsByPeers: [NodeID: Instant] = [:]
    @exclusivity(unchecked) private var reportReceiver: (@Sendable (NodeID, [UInt8]) -> Void)?

    init(
        _ startup: NodeStartup, _ engine: RaftEngine, storage: any LogStorage, storageQueue: any SerialQueue,
        peers: PeerStore?, transport: any Transport, environment: any RuntimeEnvironment
    ) {
        let mailbox = Mailbox(startup.options, in: environment)
        node = startup.node
        clusterName = startup.clusterName
        liveness = startup.liveness
        self.transport = transport
        self.environment = environment
        self.mailbox = mailbox
        directory = PeerDirectory(ownClientAddresses: startup.options.clientAddresses, started: environment.now())
        addresses = AddressRepair(
            transport: transport, mailbox: mailbox, queue: environment.driverQueue, tracer: startup.tracer)
        namesakeSearch = NamesakeSearch(transport: transport, mailbox: mailbox, queue: environment.driverQueue)
        recoveredHardState = engine.hard
        shown = (engine.term, false)
        var run = ProcessRun(
            startCounter: engine.hard.startCounter, nonce: environment.random(), term: engine.term,
            versions: engine.knownVersions, directory: storage.place?.identity() ?? 0)
        run.isSoleVoter = engine.membership.quorum.isSingle && engine.membership.isVoter(engine.member)
        run.logEnd = engine.log.end
        runs = PeerRuns(own: run, records: peers?.recovered ?? PeerRecords())
        self.storage = StorageAccess(
            storage, on: storageQueue, environment, peers: peers, options: startup.options, liveness: liveness,
            report: { mailbox.post($0) })
    }

    /// Returns the identity that the transport presents in handshakes.
    func identity(_ engine: RaftEngine) -> NodeIdentity {
        var identity = NodeIdentity(
            clusterName: clusterName, cluster: engine.hard.cluster, member: engine.member,
            clientAddresses: directory.ownClientAddresses)
        if engine.isRestorePending { identity.restoredFiles = files }
        return identity
    }

    /// The place of the data, for messages.
    var dataLocation: String { storage.log.place?.path ?? "its data" }

    /// The files that an operator moves away to make this node empty, as text. It is short enough for a handshake.
    var files: String {
        let paths = [dataLocation, (storage.log as? MarkedStorage)?.markLocation]
        return String(decoding: paths.compactMap { $0 }.joined(separator: " and ").utf8.prefix(1000), as: UTF8.self)
    }

    /// Records a message of a peer, and returns whether the engine may get it.
    func admits(_ envelope: Envelope, _ engine: inout RaftEngine, at now: Instant) -> Bool {
        let sender = envelope.from.id
        // Founders count as members, or they would seem to have been silent since the start once the cluster is formed.
        directory.heard(
            from: sender, at: now,
            isMember: engine.membership.slot(of: sender) != nil || engine.formation?.names(sender) == true)
        switch envelope.message {
        // A node that only claims to be the member would use up the serials of the real one (rule N6).
        case .forwardedCommands: return engine.hasReached(sender)
        case .report(let bytes): pass(bytes, from: sender, engine.membership)
        case .advertisement(let message) where message.node == node:
            mailbox.post(.peer(.ownAddressConfirmed(message.addresses, by: envelope.from)))
        case .advertisement(let message):
            let isSameDirectory = lastSeen(of: envelope.from)?.directory == message.directory
            addresses.probe(message.addresses, of: envelope.from, isSameDirectory: isSameDirectory, engine, at: now)
        default: return true
        }
        return false
    }

    /// Passes on a report, unless its sender was removed (rule N3). A sender that is unknown may be a new member.
    private func pass(_ report: [UInt8], from sender: NodeID, _ membership: Membership) {
        if !membership.hasRemoved(sender) { reportReceiver?(sender, report) }
    }

    /// Does the periodic work of storage, and updates what handshakes show. A new term must be durable first.
    func endIteration(_ engine: inout RaftEngine, at now: Instant) {
        if now >= storage.nextWatch { storage.watchDataIfDue(at: now, snapshot: engine.snapshots.newest?.id) }
        if shown.hasLeader != (engine.leader != nil) {
            shown.hasLeader.toggle()
            runs.show(hasLeader: shown.hasLeader)
        }
        guard engine.term != shown.term, !engine.log.isHardStatePending else { return }
        shown.term = engine.term
        runs.reached(engine.term)
    }

    /// Reads flushed entries as `LogStorage` does. It blocks, so call it on any thread but the driver's.
    package func storedEntries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try storage.entries(in: range, maxBytes: maxBytes)
    }

    // MARK: Peers

    /// Handles news about a peer.
    /// - Returns: The input that follows from it; nil if there is none.
    func handle(_ news: PeerReport, _ engine: RaftEngine, at now: Instant) throws(NodeFailure) -> Input? {
        switch news {
        case .connected(let id, let clientAddresses):
            directory.connected(id, clientAddresses: clientAddresses)
            addresses.connected(id)
        case .disconnected(let id):
            directory.disconnected(id, isMember: engine.membership.slot(of: id) != nil)
            addresses.disconnected(id)
        case .rejected(let peer, let claim): try handleRejection(by: peer, claim, engine, at: now)
        case .runRemembered: savePeers(.now, engine)
        case .dialled(let id, let address): addresses.dialled(id, at: address, engine, now: now)
        case .configured(let configured): use(configured, engine, at: now)
        case .addressCheck: addresses.check(engine, at: now)
        case .found(let id, let address): return addresses.found(id, at: address, engine)
        case .notFound(let id, let recorded): addresses.notFound(id, at: recorded)
        case .foundMoved(let member, let address): return addresses.found(moved: member, at: address, engine)
        case .ownAddressVacated: addresses.advertise(directory: runs.own.directory, engine, at: now)
        case .ownAddressConfirmed(let confirmed, let member): return addresses.confirm(confirmed, by: member, engine)
        case .namesakeSearch: namesakeSearch.run(among: addresses.configured, engine, at: now)
        case .addressesRecorded: return addresses.nextChange(engine)
        case .reportReceiver(let receiver): reportReceiver = receiver
        case .report(let bytes, let receivers):
            for id in receivers where !engine.hasFailed {
                let receiver = Member(id: id, incarnation: .unknown)
                transport.send(Envelope(from: engine.member, to: receiver, message: .report(bytes)))
            }
        }
        return nil
    }

    /// Also looks for members at these addresses from now on.
    func use(_ configured: [NodeID: [String]], _ engine: RaftEngine, at now: Instant) {
        addresses.configured = configured
        guard !engine.membership.isEmpty else { return }
        transport.updatePeers(peers(engine))
        addresses.planCheck(engine, at: now)
        namesakeSearch.schedule(among: configured, engine, at: now)
    }

    /// Adapts the mark and the connections to a new configuration.
    func membershipChanged(_ engine: RaftEngine, at now: Instant) {
        // A mark that is older than this node's identity is updated once the configuration contains this node.
        if engine.membership.slot(of: engine.member) != nil { (storage.log as? MarkedStorage)?.adopt() }
        runs.show(engine.membership)
        // A node may have been reached before it became a member.
        if !runs.records.peers.isEmpty { savePeers(.soon, engine) }
        directory.forgetAutomaticIDs(outside: engine.membership)
        transport.updatePeers(peers(engine))
        addresses.planCheck(engine, at: now)
        namesakeSearch.schedule(among: addresses.configured, engine, at: now)
    }

    /// Returns the peers to stay connected to: the members, or the nodes of a cluster that is being formed.
    func peers(_ engine: RaftEngine) -> [Peer] {
        let own = engine.member.id
        if let formation = engine.formation, engine.membership.isEmpty || engine.isRestorePending {
            return formation.members.filter { $0.id != own }.map { Peer(id: $0.id, addresses: $0.addresses) }
        }
        // A removed node contacts no other node (rule M6), once it has transferred leadership (rule M4).
        if engine.isRemoved, engine.role != .leader { return [] }
        var peers = engine.membership.members.filter { $0.member.id != own }
            .map { Peer(id: $0.member.id, addresses: $0.addresses) }
        // Add nodes that are joining, and removed nodes that must still be informed.
        for other in engine.nonMemberPeers {
            if let at = peers.firstIndex(where: { $0.id == other.id }) {
                // The next incarnation of a member, perhaps at another address.
                for address in other.addresses where !peers[at].addresses.contains(address) {
                    peers[at].addresses.append(address)
                }
            } else {
                peers.append(Peer(id: other.id, addresses: other.addresses))
            }
        }
        for at in peers.indices {
            let known = peers[at].addresses
            peers[at].alternatives = (addresses.configured[peers[at].id] ?? []).filter { !known.contains($0) }
        }
        return peers
    }

    // MARK: The records of peers

    /// Tells the engine of the peers that an earlier process has doubted (rule M10).
    func postRememberedDoubts(among membership: Membership) {
        for member in membership.members.map(\.member) {
            guard let record = runs.record(of: member), record.isDoubted else { continue }
            let evidence = "the data of node \(member.id) was found older than it was, before this node restarted"
            mailbox.post(.input(.peerRolledBack(member, evidence: evidence, logEnd: record.rolledBackTo)))
        }
    }

    /// Returns whether the process at a peer's own address has shown a rollback, and the doubt has not ended.
    func doubts(_ peer: Member) -> Bool { runs.record(of: peer)?.isDoubted == true }

    func endDoubt(of peer: Member, detectedBefore proof: Instant, _ engine: RaftEngine) {
        runs.endDoubt(of: peer, detectedBefore: proof, isReached: engine.hasReached(peer.id))
        savePeers(.now, engine)
    }

    /// Records how far a peer has applied the log, and whether a snapshot has replaced this node's abandoned state.
    func recordProgress(of peer: Member, in report: StandingReport, _ engine: inout RaftEngine) {
        if engine.appliedIndex > .zero, runs.outcome == .abandonedState {
            record(.none, engine)
        }
        guard let earlier = runs.recordProgress(of: peer, in: report) else { return }
        savePeers(engine.log.hasOnlyPulses(after: earlier, through: report.appliedIndex) ? .none : .soon, engine)
    }

    /// Records what this node has done after it was outvoted, for its next start.
    func record(_ outcome: PeerRecords.Outcome, _ engine: RaftEngine) {
        runs.record(outcome)
        savePeers(.now, engine)
    }

    private func savePeers(_ urgency: PeerStore.Urgency, _ engine: RaftEngine) {
        guard storage.keepsPeers, let cluster = engine.hard.cluster, !engine.membership.isEmpty else { return }
        var records = runs.records
        records.writer = (engine.member.incarnation, engine.hard.startCounter)
        storage.save(peers: records.encoded(for: engine.membership.members.map(\.member), of: cluster), urgency)
    }

    // MARK: Lost data

    /// Prepares the next start of a node whose entries after `end` are not in the cluster's history. It must stop next.
    ///
    /// A state on disk has applied them. It cannot go back, and the cluster may have other entries with the same index
    /// and term, so a snapshot must replace it.
    /// - Returns: False if the node could not remember that.
    func dropEntries(after end: LogIndex, _ engine: RaftEngine) -> Bool {
        if engine.snapshots.isStored {
            guard storage.keepsPeers else { return false }
            record(.abandonedState, engine)
        }
        storage.truncateLast(after: end, recovered: recoveredHardState)
        return true
    }

    /// Handles a peer's claim that it remembers a later run of this node, which has started as the only voter (rule
    /// M10).
    ///
    /// This node gives up its incarnation if the peer's cluster works and can add it again. That claim is not checked
    /// against this node's configuration, which was rolled back with its data: a leader that rejects this node would
    /// never send it the current one. No other node is ever rejected, so to such a node the claim is wrong (rule N6).
    private func handleRejection(by peer: NodeID, _ claim: AmnesiaClaim, _ engine: RaftEngine, at now: Instant)
        throws(NodeFailure)
    {
        guard runs.own.isSoleVoter, !engine.hasFailed else { return }
        if claim.canReadmit {
            throw giveUpIncarnation(
                because: "node \(peer) rejects this node: “\(claim.reason)”", above: engine.member.incarnation)
        }
        if engine.membership.slot(of: peer) != nil {
            rejectionsByPeers[peer] = now
        }
    }

    /// Returns the members that run, but that this node rejects as rolled back, and those that reject this node.
    ///
    /// A transport repeats a rejected handshake about once a second, so a member without a recent one may have stopped.
    func recentRejections(_ engine: RaftEngine, at now: Instant) -> (of: [NodeID], by: [NodeID]) {
        func isRecent(_ time: Instant?) -> Bool { time.map { now < $0 + 5_000_000_000 } ?? false }
        let ids = engine.membership.members.map(\.member.id)
        return (ids.filter { isRecent(runs.lastRejection(of: $0)) }, ids.filter { isRecent(rejectionsByPeers[$0]) })
    }

    /// Writes a new incarnation for the next start, and returns the failure with which this process must stop.
    func giveUpIncarnation(because evidence: String, above highest: Incarnation) -> NodeFailure {
        // Two nodes may run on copies of this data. Their nonces differ, and so do their next incarnations.
        let incarnation = highest.next(random: runs.own.nonce)
        storage.writeLast(recovered: recoveredHardState) { $0.beginNewIncarnation(as: incarnation) }
        return NodeFailure(
            "\(evidence); \(NodeMark.consequence); after a restart, it joins as a learner with incarnation "
                + "\(incarnation)",
            as: .nodeOutdated, code: .amnesiac, cause: .amnesiac)
    }

    /// Prepares the next start of a node whose data does not count its earlier process `run`, and returns the failure
    /// with which this process must stop.
    ///
    /// The node keeps its vote. It has caught up, so it has the committed entries again, and after a restore of several
    /// volumes a majority may find such a run at the same moment. It is enough that the session of the next process
    /// replaces that of `run` (rule W6).
    func stop(forLaterRun run: MemberRun, _ engine: RaftEngine) -> NodeFailure {
        let evidence =
            "the data is older than it was: this is start \(engine.hard.startCounter), and the cluster has commands "
            + "that another process of this node forwarded in start \(run.startCounter)"
        storage.writeLast(recovered: recoveredHardState) { $0.startCounter = run.startCounter }
        return NodeFailure(
            "\(evidence); it has caught up, and continues as the same member after a restart",
            as: .nodeOutdated, code: .amnesiac, cause: .amnesiac)
    }
}

// Any thread.
extension NodeHost: TransportReceiver {
    package func received(one envelope: Envelope) { mailbox.post(envelope: envelope) }
    package func received(_ envelopes: [Envelope]) { mailbox.post(envelopes: envelopes) }
    package func connected(_ member: Member, clientAddresses: [String]) {
        mailbox.post(.peer(.connected(member.id, clientAddresses: clientAddresses)))
        mailbox.post(.input(.connected(member)))
    }
    package func disconnected(_ id: NodeID) {
        mailbox.post(.peer(.disconnected(id)))
        mailbox.post(.input(.disconnected(id)))
    }
    package func unreachable(_ id: NodeID, _ reason: String) { mailbox.post(.input(.unreachable(id, reason))) }
    package func dialled(_ id: NodeID, at address: String?) { mailbox.post(.peer(.dialled(id, at: address))) }
    package func namesakesChanged(_ namesakes: [Namesake]) { mailbox.post(.input(.namesakesChanged(namesakes))) }
    package func receivedFromTheFuture(_ id: NodeID, in term: Term, _ reason: String) {
        mailbox.post(.input(.futureMessage(id, term, reason)))
    }

    package var processRun: ProcessRun { runs.own }

    package func rejection(of member: Member, processRun: ProcessRun) -> AmnesiaClaim? {
        guard let reason = runs.rejection(of: member, processRun) else { return nil }
        runs.recordRejection(of: member.id, at: environment.now())
        return AmnesiaClaim(reason, canReadmit: runs.canReadmit(member))
    }

    package func lastSeen(of member: Member) -> ProcessRun? { runs.record(of: member)?.run }

    package func accepted(_ member: Member, processRun: ProcessRun) {
        guard let evidence = runs.evidenceOfRollback(of: member, in: processRun) else { return }
        mailbox.post(.input(.peerRolledBack(member, evidence: evidence, logEnd: processRun.logEnd)))
    }

    package func reached(_ member: Member, processRun: ProcessRun) {
        if let evidence = runs.remember(member, processRun, at: environment.now()) {
            mailbox.post(.input(.peerRolledBack(member, evidence: evidence, logEnd: processRun.logEnd)))
        }
        mailbox.post(.peer(.runRemembered))
        mailbox.post(.input(.reached(member, processRun.versions, isEmpty: processRun.term == .zero)))
    }

    package func rejectedAsAmnesiac(by peer: NodeID, _ claim: AmnesiaClaim) {
        mailbox.post(.peer(.rejected(by: peer, claim)))
    }
}
