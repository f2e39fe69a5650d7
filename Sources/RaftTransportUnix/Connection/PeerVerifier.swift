import NIOCore
import RaftCore
import RaftMembership

/// Remembers which process answers at a peer's own addresses, and judges those that connect in the peer's name (rule
/// N6). Used on its event loop.
///
/// A process other than the verified one may be the restarted peer, or may run on a copy of its data. Its handshake
/// waits while the peer's addresses are probed. Probes have connections of their own, so they disturb no working
/// connection. And they are answered at once, so two nodes that verify each other do not deadlock.
final class PeerVerifier {
    /// A process that has answered in the peer's name at one of its addresses.
    private struct Answer {
        let nonce: UInt64
        let address: String
    }

    private enum Outcome {
        case pending
        case failed
        case answered(Answer)
    }

    private let id: NodeID
    private unowned let peers: PeerConnections
    /// The latest answer. Only another answer replaces it: a closed connection or a failed probe disproves nothing.
    private var verified: Answer?
    /// The member that this node has last connected to, and the identity of its data directory.
    private var original: (member: Member, directory: UInt64)?
    /// One probe for each address, best first. Empty unless a verification is in progress.
    private var probes: [(probe: AddressProbe, outcome: Outcome)] = []
    private var deadline: Scheduled<Void>?

    init(_ id: NodeID, peers: PeerConnections) {
        self.id = id
        self.peers = peers
    }

    /// Returns whether the sender of `hello` is the verified process, or is connected already.
    func knowsSender(of hello: Hello) -> Bool {
        let nonce = hello.processRun.nonce
        return nonce == (verified?.nonce ?? ProcessRun.unknown.nonce) || peers.isConnected(to: id, nonce: nonce)
    }

    /// Records the process that has answered a connection of this node. That completes a verification too.
    func reached(_ hello: Hello, at address: String) {
        verified = Answer(nonce: hello.processRun.nonce, address: address)
        original = (hello.identity.member, hello.processRun.directory)
        if !probes.isEmpty { complete(isAnswered: true) }
    }

    /// Probes `addresses`, unless a verification is in progress. Later completes the handshakes that wait.
    func verify(at addresses: [String]) {
        guard probes.isEmpty else { return }
        guard !addresses.isEmpty, let hello = peers.hello(expecting: 0) else { return complete(isAnswered: false) }
        let timeout = TimeAmount(peers.options.verificationTimeout)
        deadline = peers.eventLoop.assumeIsolated().scheduleTask(in: timeout) { [weak self] in
            self?.evaluate(isOverdue: true)
        }
        for (position, address) in addresses.enumerated() {
            let handleResult: (AddressProbe.Answer) -> Void = { [weak self] result in
                self?.handleResult(result, at: address, position: position)
            }
            let completion = NIOLoopBound(handleResult, eventLoop: peers.eventLoop)
            probes.append((AddressProbe(id, hello, peers: peers) { completion.value($0) }, .pending))
        }
        for (entry, address) in zip(probes, addresses) { entry.probe.start(address) }
    }

    /// Cancels the verification, and closes the connections that wait for it.
    func stop() {
        cancelProbes()
        for (connection, _) in peers.unverifiedConnections(from: id) { connection.close() }
    }

    private func handleResult(_ result: AddressProbe.Answer, at address: String, position: Int) {
        // A probe that is cancelled reports a failure.
        guard position < probes.count else { return }
        if case .success(let (identity, reply)) = result, identity.member.id == id {
            probes[position].outcome = .answered(Answer(nonce: reply.run, address: address))
        } else {
            probes[position].outcome = .failed
        }
        evaluate(isOverdue: false)
    }

    /// Completes the verification with the answer at the best address, unless a better one may still come in time.
    private func evaluate(isOverdue: Bool) {
        for (_, outcome) in probes {
            switch outcome {
            case .pending where !isOverdue: return
            case .pending, .failed: continue
            case .answered(let answer):
                verified = answer
                peers.found(id, nonce: answer.nonce)
                return complete(isAnswered: true)
            }
        }
        complete(isAnswered: false)
    }

    private func complete(isAnswered: Bool) {
        cancelProbes()
        for (connection, hello) in peers.unverifiedConnections(from: id) {
            connection.resumeHandshake(rejection: rejection(of: hello, isAnswered: isAnswered))
        }
    }

    private func cancelProbes() {
        deadline?.cancel()
        deadline = nil
        let cancelled = probes
        probes = []
        for (probe, _) in cancelled { probe.end(.failure(TransportError("the probe was cancelled"))) }
    }

    /// Returns why the sender of `hello` is not the peer; nil if it may be.
    /// - Parameter isAnswered: Whether the verified process has just answered.
    private func rejection(of hello: Hello, isAnswered: Bool) -> HandshakeRejection? {
        guard verified?.nonce != hello.processRun.nonce else { return nil }
        // A probe can fail while the process runs, for example if its host name cannot be resolved.
        if let verified, isAnswered || peers.isConnected(to: id, nonce: verified.nonce) {
            return HandshakeRejection(
                .otherRun,
                "node \(id) answers at \(verified.address) from a different process: do two nodes have the id \(id)?")
        }
        // The peer is down or has moved. If it is only down, a copy would vote and acknowledge entries in its name. A
        // new incarnation, such as a replaced host, cannot do that. A peer that has never answered may be reachable in
        // one direction only.
        let member = hello.identity.member
        let directory = hello.processRun.directory
        let known = original?.member == member ? original?.directory : peers.lastSeen(of: member)?.directory
        guard let known, known != 0, directory != 0, directory != known else { return nil }
        return HandshakeRejection(
            .otherRun,
            "node \(id) had a different data directory at \(verified?.address ?? "its address"): stop the copy, or if "
                + "the node has moved, correct its address")
    }
}
