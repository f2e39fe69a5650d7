import NIOCore
import RaftCore
import RaftMembership
import RaftPlatform

/// Keeps this node connected to one peer: tries the peer's addresses in order, with increasing backoff after each
/// failed round (rule P5). Used on its event loop.
final class PeerConnector {
    /// An attempt that has neither failed nor led to a connection.
    private struct Attempt {
        let number: Int
        let address: String
    }

    let id: NodeID
    let verifier: PeerVerifier
    /// The recorded addresses of the peer, and then other places where this node may look for it.
    private var addresses: [String]
    private unowned let peers: PeerConnections
    private var attempt: Attempt?
    private var connection: PeerConnection?
    /// The time of the handshake on `connection`. Nil before.
    private var establishedAt: UInt64?
    private var pause: Scheduled<Void>?
    /// The end of the time that the present round still gets, because the peer is up.
    private var grace: Scheduled<Void>?
    /// Whether the peer has shown during this round that it is up. Only the first sign counts, so that two nodes on a
    /// slow link cannot keep interrupting each other's handshakes.
    private var hasSeenPeer = false
    /// The position of the address that is tried or used.
    private var position = 0
    private var backoff: Backoff
    private var isStopped = false

    init(_ id: NodeID, _ addresses: [String], peers: PeerConnections) {
        self.id = id
        self.addresses = addresses
        self.peers = peers
        verifier = PeerVerifier(id, peers: peers)
        let options = peers.options
        backoff = Backoff(
            shortest: UInt64(TimeAmount(options.shortestPause).nanoseconds),
            longest: UInt64(TimeAmount(options.longestPause).nanoseconds))
    }

    /// Connects, unless there is a connection or an attempt.
    func connect() {
        pause?.cancel()
        pause = nil
        if connection == nil { tryAddress() }
    }

    /// Opens a connection to replace `old`, which stays in use until the new handshake completes.
    func renew(_ old: PeerConnection) {
        if connection === old { tryAddress() }
    }

    private func tryAddress() {
        guard !isStopped, attempt == nil, position < addresses.count else { return }
        peers.attempts += 1
        let attempt = Attempt(number: peers.attempts, address: addresses[position])
        self.attempt = attempt
        peers.connect(
            to: attempt.address,
            makeHandler: { [weak self] in
                guard let self, self.attempt?.number == attempt.number else { throw ChannelError.operationUnsupported }
                return PeerConnection(.outgoing(id, attempt.address), attempt: attempt.number, peers: peers)
            },
            failed: { [weak self] error in self?.failed(attempt, error) })
    }

    private func failed(_ attempt: Attempt, _ error: any Error) {
        guard self.attempt?.number == attempt.number else { return }
        self.attempt = nil
        // The present connection continues. At its end there will be another attempt.
        guard connection == nil else { return }
        let system = (error as? IOError).map { SystemError(code: $0.errnoCode) }
        let reason = "\(error)" + (system?.advice.map { "; \($0)" } ?? "")
        peers.trace.unreachable(id, at: attempt.address, reason: reason)
        if error is TransportError {
            // The transport knows the cause, such as a rejected secret, and the node may well be running.
            peers.unreachable(id, "\(attempt.address): \(reason)")
        } else {
            peers.unreachable(
                id, "no node answers at \(attempt.address) (\(reason)): start node \(id) there, and retry")
        }
        goOn(wasEstablished: false)
    }

    /// Takes the connection that the present attempt has led to.
    /// - Returns: false if the connection comes from an earlier attempt, or is a second one.
    func connected(_ connection: PeerConnection) -> Bool {
        guard let attempt, connection.attempt == attempt.number else { return false }
        self.attempt = nil
        self.connection = connection
        return true
    }

    func handshakeCompleted(_ connection: PeerConnection) {
        guard self.connection === connection else { return }
        establishedAt = MonotonicClock.nanoseconds()
    }

    func closed(_ connection: PeerConnection) {
        guard self.connection === connection else { return }
        self.connection = nil
        // A connection that drops repeatedly soon after its handshake needs backoff too.
        if hasLasted { backoff.reset() }
        let wasEstablished = establishedAt != nil
        establishedAt = nil
        goOn(wasEstablished: wasEstablished)
    }

    /// Tries the next address at once, or begins with the first one after a pause.
    private func goOn(wasEstablished: Bool) {
        position += 1
        if !wasEstablished, position < addresses.count { return connect() }
        position = 0
        grace.take()?.cancel()
        hasSeenPeer = false
        if !wasEstablished { peers.foundNowhere(id) }
        guard !isStopped, !addresses.isEmpty else { return }
        let delay = Int64(clamping: backoff.next(random: peers.environment.random()))
        pause = peers.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(delay)) { [weak self] in
            self?.connect()
        }
    }

    /// Whether the connection has been in use for longer than the longest pause.
    private var hasLasted: Bool {
        guard let establishedAt else { return false }
        return MonotonicClock.nanoseconds() - establishedAt >= TimeAmount(peers.options.longestPause).nanoseconds
    }

    /// Connects without further delay, because the peer has connected to this node, or has answered a probe.
    ///
    /// An attempt that began while the peer was down may hang for seconds: a proxy retries it only after a pause, and
    /// so does TCP if its packets were dropped. But the attempt may as well be about to succeed, so it gets a moment.
    func peerIsUp() {
        guard establishedAt == nil, !hasSeenPeer else { return }
        hasSeenPeer = true
        guard pause == nil else { return connect() }
        let delay = TimeAmount(peers.options.attemptGrace)
        grace = peers.eventLoop.assumeIsolated().scheduleTask(in: delay) { [weak self] in
            guard let self, establishedAt == nil else { return }
            reconnect()
        }
    }

    /// Replaces the addresses: the peer has moved, this node knows other places to look for it, or the peer was added
    /// again.
    func update(_ addresses: [String]) {
        // A replaced member closes its first connection to raise its incarnation. The leader waits only a second.
        backoff.reset()
        guard addresses != self.addresses else {
            if pause != nil { connect() }
            return
        }
        self.addresses = addresses
        // A connection to one of the new addresses stays.
        if let present = connection?.address ?? attempt?.address, let place = addresses.firstIndex(of: present) {
            position = place
            return
        }
        reconnect()
    }

    /// Makes another connection, and lets the present one finish what waits.
    func reconnect() {
        let old = connection
        forgetConnection()
        position = 0
        old?.closeGracefully()
        connect()
    }

    /// Finds out which process answers at the peer's addresses, because an unknown one has connected in its name.
    func verifyPeer() { verifier.verify(at: addresses) }

    func stop() {
        isStopped = true
        verifier.stop()
        pause?.cancel()
        pause = nil
        let old = connection
        forgetConnection()
        old?.close()
    }

    private func forgetConnection() {
        grace.take()?.cancel()
        attempt = nil
        connection = nil
        establishedAt = nil
    }
}
