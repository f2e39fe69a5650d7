import NIOCore
import RaftCore
import RaftMembership

/// All connections of a node with other members: who they lead to, and which one a message takes. Used on its event
/// loop.
final class PeerConnections {
    let node: NodeID
    let options: ConnectionOptions
    let environment: EventLoopEnvironment
    let trace: TransportTrace
    let counters: TransportCounters
    /// The size of the largest envelope, in one frame or in pieces. It does not depend on this node's settings (rule
    /// N5).
    let maximumEnvelopeBytes: Int
    let unfinished: PartialFrames
    private let provider: any ChannelProvider
    private let answers: EventLoopQueue

    /// Nil before `start` and after `shutdown`.
    private var identity: NodeIdentity? { didSet { member = identity?.member } }
    /// The member of `identity`, with which each envelope is compared.
    private var member: Member?
    private var receiver: (any TransportReceiver)?
    private var connectors: [NodeID: PeerConnector] = [:]
    /// The number of attempts to connect, to all peers. A peer that is removed and added again gets other numbers.
    var attempts = 0
    /// Every connection that has a channel, before and after its handshake.
    private var connections: [ObjectIdentifier: PeerConnection] = [:]
    /// The number of channels that other nodes have opened and that are not closed yet.
    private var acceptedCount = 0
    /// The connections on which both ends have proven who they are, the latest last.
    private var routes: [NodeID: [PeerConnection]] = [:]
    /// The identity of each peer that the receiver knows.
    private var announced: [NodeID: NodeIdentity] = [:]
    /// The connections that have something to write since the last flush.
    private var dirty: [PeerConnection] = []
    private var isShutDown = false
    /// Takes the channels over which other members relay requests. Nil if this node serves no clients.
    var relayServer: ChannelTransport.RelayServer?
    /// This node's answer to probes, beside its identity.
    var probeReply = ProbeReply()
    private var probes: [ObjectIdentifier: AddressProbe] = [:]
    private var namesakes = NamesakeContacts()
    private var namesakeExpiry: Scheduled<Void>?

    init(
        node: NodeID, provider: any ChannelProvider, options: ConnectionOptions, environment: EventLoopEnvironment,
        answers: EventLoopQueue, trace: TransportTrace, counters: TransportCounters, maximumMessageBytes: Int
    ) {
        self.node = node
        self.provider = provider
        self.options = options
        self.environment = environment
        self.answers = answers
        self.trace = trace
        self.counters = counters
        // The size of a message counts its entries only.
        maximumEnvelopeBytes = maximumMessageBytes + FrameLayout.headSize + MessageCodec.maximumHeadBytes
        unfinished = PartialFrames(
            eventLoop: environment.eventLoop, limit: maximumEnvelopeBytes + options.unfinishedBytes,
            timeout: TimeAmount(options.frameTimeout))
    }

    var eventLoop: any EventLoop { environment.eventLoop }

    // MARK: Calls of the node

    /// Returns the last run of `member` that the node has reached, perhaps before its own restart.
    func lastSeen(of member: Member) -> ProcessRun? { receiver?.lastSeen(of: member) }

    func start(identity: NodeIdentity, receiver: any TransportReceiver) {
        guard !isShutDown else { return }
        self.identity = identity
        self.receiver = receiver
        for connector in connectors.values { connector.connect() }
    }

    func updateIdentity(_ identity: NodeIdentity) {
        guard !isShutDown, self.identity != identity else { return }
        let wasStarted = self.identity != nil
        self.identity = identity
        guard wasStarted else { return }
        // Both ends have proven the old identity only. The other nodes reconnect by themselves.
        for connection in connections.values {
            connection.isRetired = true
            if !connection.isOutgoing { connection.closeGracefully() }
        }
        routes.removeAll()
        for connector in connectors.values { connector.reconnect() }
        let lost = announced.keys.sorted()
        announced.removeAll()
        for id in lost { receiver?.disconnected(id) }
        reportNamesakes()
    }

    func updatePeers(_ peers: [Peer]) {
        guard !isShutDown else { return }
        var wanted: Set<NodeID> = []
        for peer in peers where peer.id != node && wanted.insert(peer.id).inserted {
            let addresses = usableAddresses(peer.addresses, of: peer.id)
            let alternatives = usableAddresses(peer.alternatives, of: peer.id).filter { !addresses.contains($0) }
            if let connector = connectors[peer.id] {
                connector.update(addresses + alternatives)
            } else {
                let connector = PeerConnector(peer.id, addresses + alternatives, peers: self)
                connectors[peer.id] = connector
                if identity != nil { connector.connect() }
            }
        }
        for (id, connector) in connectors where !wanted.contains(id) {
            connectors[id] = nil
            connector.stop()
            // One that was about to be replaced is not known to the connector any more.
            for connection in routes[id] ?? [] where connection.isOutgoing { connection.close() }
        }
    }

    private func usableAddresses(_ addresses: [String], of peer: NodeID) -> [String] {
        addresses.filter { address in
            do {
                try check(address)
                return true
            } catch {
                trace.unusable(peer, "\(error)")
                unreachable(peer, "\(error)")
                return false
            }
        }
    }

    private func check(_ address: String) throws(TransportError) {
        try RaftAddress.checkCharacters(of: address)
        do {
            try provider.check(address)
        } catch {
            throw error as? TransportError ?? TransportError("address \(address) cannot be used: \(error)")
        }
    }

    func identifyNode(at address: String, expecting id: NodeID?, completion: @escaping AddressProbe.Completion) {
        do throws(TransportError) {
            try check(address)
            guard !isShutDown, let hello = hello(expecting: 0) else { throw TransportError("this node is not running") }
            guard probes.count < 64 else { throw TransportError("this node is already checking too many addresses") }
            let probe = AddressProbe(id, hello, peers: self, completion: completion)
            probes[ObjectIdentifier(probe)] = probe
            probe.start(address)
        } catch {
            completion(.failure(error))
        }
    }

    /// The process nonces of the nodes to which a connection within this cluster is open.
    var connectedRuns: [Member: UInt64] {
        var runs: [Member: UInt64] = [:]
        for connection in routes.values.joined() where connection.isUsable && connection.isShared {
            if let hello = connection.hello { runs[hello.identity.member] = hello.processRun.nonce }
        }
        return runs
    }

    func ended(_ probe: AddressProbe) { probes[ObjectIdentifier(probe)] = nil }

    /// Returns the address at which this node is connected to another one; nil if it has made no connection to it.
    func dialledAddress(of id: NodeID) -> String? { routes[id]?.last { $0.isOutgoing }?.address }

    func send(_ envelope: Envelope) {
        guard let connection = route(to: envelope.to), connection.send(envelope) else {
            return counters.countDropped(1)
        }
        if !connection.isDirty {
            connection.isDirty = true
            dirty.append(connection)
        }
    }

    /// Returns the connection that this node has made, or else the latest one that this very member has made.
    private func route(to member: Member) -> PeerConnection? {
        guard let candidates = routes[member.id] else { return nil }
        var found: PeerConnection?
        for connection in candidates {
            guard connection.isUsable, let proven = connection.member else { continue }
            guard matches(member.incarnation, proven) else { continue }
            if found?.isOutgoing != true || connection.isOutgoing { found = connection }
        }
        return found
    }

    func flush() {
        while let connection = dirty.popLast() {
            connection.isDirty = false
            connection.flush()
        }
    }

    /// - Returns: Succeeds when the last channel is closed.
    func shutdown() -> EventLoopFuture<Void> {
        isShutDown = true
        receiver = nil
        relayServer = nil
        identity = nil
        namesakeExpiry?.cancel()
        let closed = connections.values.compactMap(\.closeFuture)
        for connector in connectors.values { connector.stop() }
        connectors.removeAll()
        for probe in probes.values { probe.end(.failure(TransportError("this node is stopping"))) }
        for connection in connections.values { connection.close() }
        routes.removeAll()
        announced.removeAll()
        dirty.removeAll()
        return EventLoopFuture.andAllComplete(closed, on: eventLoop)
    }

    // MARK: Channels

    /// Looks up the addresses of a host name. Passes on other addresses unchanged.
    func lookUp(_ address: String, done: @escaping ([String]) -> Void) {
        // The addresses of another provider have a meaning of its own.
        guard let sockets = provider as? SocketChannels else { return done([address]) }
        let done = NIOLoopBound(done, eventLoop: eventLoop)
        sockets.lookUp(address) { done.value($0) }
    }

    /// Connects to `address`.
    /// - Parameters:
    ///   - makeHandler: Makes the handler of a channel. Throws if it is not wanted any more.
    ///   - failed: Takes the reason if no connection is made. Called on the event loop.
    func connect(
        to address: String, makeHandler: @escaping () throws -> any ChannelHandler,
        failed: @escaping (any Error) -> Void
    ) {
        let makeHandler = NIOLoopBound(makeHandler, eventLoop: eventLoop)
        let failed = NIOLoopBound(failed, eventLoop: eventLoop)
        // Not by the event loop itself, which may have shut down by then.
        let report: @Sendable (any Error) -> Void = { [answers] error in answers.execute { failed.value(error) } }
        let handover = ChannelHandover(
            eventLoop: eventLoop,
            addHandler: { channel in try channel.pipeline.syncOperations.addHandler(makeHandler.value()) },
            reportForeignLoop: { error in report(error) })
        provider.connect(to: address, eventLoop: eventLoop, initializer: { handover.initialize($0) }, failed: report)
    }

    /// Serves a channel that another node has opened to `address`.
    /// - Throws: If there are too many; the channel is closed then.
    func accept(_ channel: any Channel, on address: String) throws {
        guard !isShutDown, acceptedCount < options.maximumConnections else {
            let reason = "all \(acceptedCount) allowed connections are in use"
            if !isShutDown { trace.rejectedConnection(reason, from: channel.remoteAddress?.ipAddress) }
            throw TransportError(reason)
        }
        try channel.pipeline.syncOperations.addHandler(PeerConnection(.incoming(address), peers: self))
        acceptedCount += 1
        // Not at the end of the connection: with TLS, its channel can stay open for some seconds longer.
        channel.closeFuture.assumeIsolated().whenComplete { [self] _ in acceptedCount -= 1 }
    }

    func opened(_ connection: PeerConnection) {
        guard connections.updateValue(connection, forKey: ObjectIdentifier(connection)) == nil else { return }
        counters.countConnections(1)
    }

    /// Takes a connection that has become active.
    /// - Returns: false if this node has made it and does not need it any more.
    func connected(_ connection: PeerConnection) -> Bool {
        guard case .outgoing(let id, _) = connection.origin else { return true }
        return connectors[id]?.connected(connection) ?? false
    }

    /// Replaces a connection that this node has made, without a gap.
    func renew(_ connection: PeerConnection) {
        if case .outgoing(let id, _) = connection.origin { connectors[id]?.renew(connection) }
    }

    func closed(_ connection: PeerConnection) {
        if connections.removeValue(forKey: ObjectIdentifier(connection)) != nil { counters.countConnections(-1) }
        if let id = connection.provenID { removeRoute(connection, to: id) }
        if case .outgoing(let id, _) = connection.origin { connectors[id]?.closed(connection) }
    }

    private func removeRoute(_ connection: PeerConnection, to id: NodeID) {
        guard var candidates = routes[id], let position = candidates.firstIndex(where: { $0 === connection }) else {
            return
        }
        candidates.remove(at: position)
        routes[id] = candidates.isEmpty ? nil : candidates
        if candidates.isEmpty {
            announced[id] = nil
            trace.disconnected(id)
            receiver?.disconnected(id)
        } else if let last = candidates.last?.hello {
            announce(last.identity)
        }
        reportNamesakes()
    }

    // MARK: Handshakes

    /// Returns this node's hello for the node with the id `node`. Nil before `start` and after `shutdown`.
    func hello(expecting node: NodeID) -> Hello? {
        identity.map { Hello(identity: $0, expected: node, processRun: receiver?.processRun ?? .unknown) }
    }

    /// Returns why this node does not want to talk to the sender of `remote`, or nil.
    func rejection(of remote: Hello, from connection: PeerConnection) -> HandshakeRejection? {
        guard let identity else { return HandshakeRejection(.late, "this node is stopping") }
        var expected: NodeID?
        if case .outgoing(let id, _) = connection.origin { expected = id }
        if var rejection = Handshake.rejection(of: remote, local: identity, expected: expected) {
            met(remote.identity)
            if rejection.code != .clusterName { rejection.identity = identity }
            if rejection.identity != nil, remote.expected == 0 {
                rejection.probeReply = probeReply
                rejection.probeReply?.run = receiver?.processRun.nonce ?? 0
            }
            return rejection
        }
        if let claim = receiver?.rejection(of: remote.identity.member, processRun: remote.processRun) {
            return HandshakeRejection(claim, node: node)
        }
        return nil
    }

    /// Returns the connector that must verify the sender of `remote`, which has connected to this node; nil if the
    /// sender is known, or is no peer (rule N6).
    func connector(toVerify remote: Hello) -> PeerConnector? {
        guard let connector = connectors[remote.identity.member.id] else { return nil }
        return connector.verifier.knowsSender(of: remote) ? nil : connector
    }

    /// Returns the connections in the name of node `id` whose handshakes wait for its verification.
    func unverifiedConnections(from id: NodeID) -> [(connection: PeerConnection, hello: Hello)] {
        connections.values.compactMap { connection in
            guard let hello = connection.unverifiedHello, hello.identity.member.id == id else { return nil }
            return (connection, hello)
        }
    }

    /// Returns whether a connection to the process of node `id` with this nonce is in use.
    func isConnected(to id: NodeID, nonce: UInt64) -> Bool {
        routes[id, default: []].contains { $0.isUsable && $0.hello?.processRun.nonce == nonce }
    }

    /// Closes the connections to all other processes of node `id`, because a probe has found this one at its address.
    func found(_ id: NodeID, nonce: UInt64) {
        for connection in routes[id, default: []] where connection.hello?.processRun.nonce != nonce {
            connection.close()
        }
        connectors[id]?.peerIsUp()
    }

    func sharesCluster(with remote: Hello) -> Bool {
        identity.map { Handshake.shareCluster($0, remote.identity) } ?? false
    }

    /// Uses a connection on which both ends have proven who they are.
    func handshakeCompleted(_ connection: PeerConnection, _ hello: Hello) {
        let member = hello.identity.member
        trace.connected(connection, hello)
        if case .outgoing(let id, let address) = connection.origin {
            connectors[id]?.handshakeCompleted(connection)
            receiver?.dialled(id, at: address)
            receiver?.reached(member, processRun: hello.processRun)
        } else {
            receiver?.accepted(member, processRun: hello.processRun)
        }
        // A member reconnects only to replace its former connection. And the run that answers at the member's address
        // is the right one.
        let former = routes[member.id, default: []].filter {
            $0.isOutgoing == connection.isOutgoing
                ? $0.member == member && $0.isUsable
                : connection.isOutgoing && $0.hello?.processRun.isOtherRun(than: hello.processRun) == true
        }
        routes[member.id, default: []].append(connection)
        for connection in former {
            if connection.hello?.processRun.isOtherRun(than: hello.processRun) == true {
                connection.close()
            } else {
                // The end that has made it closes it, after its last messages.
                connection.closeGracefully(by: connection.isOutgoing ? .thisEnd : .peer)
            }
        }
        reportNamesakes()
        announce(hello.identity)
        if connection.isOutgoing {
            connectors[member.id]?.verifier.reached(hello, at: connection.address)
        } else {
            connectors[member.id]?.peerIsUp()
        }
    }

    private func announce(_ identity: NodeIdentity) {
        let id = identity.member.id
        guard announced[id] != identity else { return }
        announced[id] = identity
        receiver?.connected(identity.member, clientAddresses: identity.clientAddresses)
    }

    // MARK: Namesakes

    /// Records a node with which a handshake has failed, or which has answered a probe.
    func met(_ other: NodeIdentity) {
        guard identity?.namesake(other) != nil else { return }
        namesakes.recordRejected(other, at: eventLoop.now)
        reportNamesakes()
    }

    private func reportNamesakes() {
        guard let identity else { return }
        let connected = routes.values.joined().compactMap(\.hello?.identity)
        if let current = namesakes.changes(of: identity, connected: connected, at: eventLoop.now) {
            receiver?.namesakesChanged(current)
        }
        namesakeExpiry?.cancel()
        namesakeExpiry = namesakes.nextExpiry.map { expiry in
            eventLoop.assumeIsolated().scheduleTask(deadline: expiry) { [weak self] in self?.reportNamesakes() }
        }
    }

    // MARK: Messages

    func deliver(_ envelopes: [Envelope]) {
        guard let receiver else { return }
        counters.countReceived(envelopes.count)
        receiver.received(envelopes)
    }

    /// Delivers an envelope that arrived alone.
    func deliver(one envelope: Envelope) {
        guard let receiver else { return }
        counters.countReceived(1)
        receiver.received(one: envelope)
    }

    func isAddressedHere(_ addressee: Member) -> Bool {
        guard let member else { return false }
        return addressee.id == member.id && matches(addressee.incarnation, member)
    }

    /// Returns whether a message for `incarnation` of a node is meant for `member`, which the node is now.
    private func matches(_ incarnation: Incarnation, _ member: Member) -> Bool {
        incarnation == .unknown || incarnation == member.incarnation
    }

    func receivedFromTheFuture(_ id: NodeID, _ message: FutureMessage) {
        receiver?.receivedFromTheFuture(id, in: message.term, message.reason)
    }

    // MARK: Reports

    /// Reports that none of a node's addresses leads to it. That says something about the addresses only while the node
    /// is connected in the other direction.
    func foundNowhere(_ id: NodeID) {
        if routes[id] != nil { receiver?.dialled(id, at: nil) }
    }

    /// - Parameter reason: One line that names the address.
    func unreachable(_ id: NodeID, _ reason: String) { receiver?.unreachable(id, reason) }

    func closedWithoutHandshake(_ connection: PeerConnection) {
        guard case .outgoing(let id, let address) = connection.origin else { return }
        trace.unreachable(id, at: address, reason: "it closed the connection without a handshake")
        unreachable(id, "\(address) closes connections without a handshake: no member listens there")
    }

    func rejected(_ connection: PeerConnection, _ rejection: HandshakeRejection) {
        trace.rejected(connection, rejection)
        if case .outgoing(let id, let address) = connection.origin {
            unreachable(id, "\(address): \(rejection.reason)")
        }
    }

    func rejectedByPeer(_ connection: PeerConnection, _ rejection: HandshakeRejection) {
        switch connection.origin {
        case .outgoing(let id, let address):
            trace.rejectedByPeer(id, at: address, rejection: rejection)
            if let other = rejection.identity { met(other) }
            unreachable(id, rejection.obstacle(at: address))
            if let claim = rejection.amnesiaClaim { receiver?.rejectedAsAmnesiac(by: id, claim) }
        case .incoming(let address):
            // Believed only when this node has asked: a member says it again when this node connects to it (rule N6).
            if let id = connection.provenID { trace.rejectedByPeer(id, at: address, rejection: rejection) }
        }
    }

    func failed(_ connection: PeerConnection, _ reason: String) {
        trace.failed(connection, reason)
        if case .outgoing(let id, let address) = connection.origin { unreachable(id, "\(address): \(reason)") }
    }
}
