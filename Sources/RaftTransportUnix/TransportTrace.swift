import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import Synchronization

/// Writes trace events of a transport.
///
/// An event that can repeat with every attempt to connect is written once, and again only after something has changed:
/// two attempts a second to reach a misconfigured peer must not fill a disk with records.
final class TransportTrace: Sendable {
    let tracer: RaftTracer
    /// The events that were written already. Bounded: when it is full, it starts anew.
    private let written = Mutex<Set<String>>([])
    private let refusals = Mutex(RefusalLimit())

    init(tracer: RaftTracer) { self.tracer = tracer }

    func listening(on address: String) {
        tracer.info(.listenerStarted, "listening for members on \(address)", fields: [.address(address)])
    }

    func connected(_ connection: PeerConnection, _ hello: Hello) {
        let id = hello.identity.member.id
        forget(about: id)
        let message =
            connection.isOutgoing
            ? "connected to node \(id) at \(connection.address)\(connection.isShared ? "" : ", not in a cluster yet")"
            : "node \(id) connected to \(connection.address)"
        tracer.info(.peerConnected, message, fields: [.peer(id.rawValue), .address(connection.address)])
    }

    func disconnected(_ id: NodeID) {
        tracer.info(.peerDisconnected, "the last connection with node \(id) was closed", fields: [.peer(id.rawValue)])
    }

    /// An attempt to connect failed.
    func unreachable(_ id: NodeID, at address: String, reason: String) {
        guard isNew("unreachable", about: id, reason) else { return }
        tracer.info(
            .peerDisconnected, "node \(id) at \(address) cannot be reached: \(reason)",
            fields: [.peer(id.rawValue), .address(address), .reason(reason)])
    }

    func unusable(_ id: NodeID, _ reason: String) {
        guard isNew("unusable", about: id, reason) else { return }
        tracer.warning(
            .settingsIgnored, "an address of node \(id) is not used: \(reason)",
            fields: [.peer(id.rawValue), .reason(reason)])
    }

    /// This node rejects the other one.
    func refused(_ origin: PeerConnection.Origin, _ refusal: Refusal) {
        if refusal.amnesiaClaim != nil {
            guard isNew("amnesiac", about: 0, refusal.reason) else { return }
            return tracer.error(
                .peerAmnesiac, "a connection was refused: \(refusal.reason)", fields: [.reason(refusal.reason)])
        }
        switch origin {
        case .outgoing(let id, let address):
            guard isNew("refused", about: id, refusal.reason) else { return }
            let message =
                refusal.code == .wrongNode
                ? Self.wrongNode(refusal, expected: id, at: address)
                : "node \(id) at \(address) was refused: \(refusal.reason)"
            tracer.warning(
                .peerRefused, message, fields: [.peer(id.rawValue), .address(address), .reason(refusal.reason)])
        case .incoming(let address):
            guard isNew("refused", about: 0, "\(address) \(refusal.reason)") else { return }
            tracer.warning(
                .peerRefused, "a connection to \(address) was refused: \(refusal.reason)",
                fields: [.address(address), .reason(refusal.reason)])
        }
    }

    /// The other node rejects this one.
    func refusedByPeer(_ id: NodeID, at address: String, refusal: Refusal) {
        guard isNew("refused by peer", about: id, refusal.reason) else { return }
        let message =
            refusal.node != 0 && refusal.node != id
            ? "expected node \(id) at \(address), found node \(refusal.node)"
            : "node \(id) at \(address) refused this node: “\(refusal.reason)”"
        tracer.warning(
            .peerRefused, message, fields: [.peer(id.rawValue), .address(address), .reason(refusal.reason)])
    }

    /// A connection was rejected before its handshake, or its certificate has expired. Unknown processes can cause this
    /// with a new reason each time.
    func refusedConnection(_ reason: String) {
        guard isNew("refused connection", about: 0, reason, isLimited: true) else { return }
        tracer.warning(.handshakeFailed, "a connection was refused: \(reason)", fields: [.reason(reason)])
    }

    func failed(_ connection: PeerConnection, _ reason: String) {
        switch connection.origin {
        case .outgoing(let id, let address):
            guard isNew("failed", about: id, reason) else { return }
            tracer.warning(
                .frameRejected, "the connection to node \(id) at \(address) was closed: \(reason)",
                fields: [.peer(id.rawValue), .address(address), .reason(reason)])
        case .incoming(let address):
            let id = connection.member?.id ?? 0
            guard isNew("failed", about: id, "\(address) \(reason)") else { return }
            tracer.warning(
                .frameRejected,
                "a connection to \(address) \(id == 0 ? "" : "from node \(id) ")was closed: \(reason)",
                fields: [.peer(id.rawValue), .address(address), .reason(reason)])
        }
    }

    func ignored(_ id: NodeID, _ reason: String) {
        tracer.debug(
            .messageIgnored, "a message from node \(id) was ignored: \(reason)",
            fields: [.peer(id.rawValue), .reason(reason)])
    }

    func tooLarge(_ envelope: Envelope, size: Int, limit: Int) {
        guard isNew("too large", about: envelope.to.id, "") else { return }
        tracer.error(
            .messageRejected,
            "a message of \(size) bytes to node \(envelope.to.id) was dropped: the format allows \(limit)",
            fields: [.peer(envelope.to.id.rawValue), .bytes(UInt64(size))])
    }

    private static func wrongNode(_ refusal: Refusal, expected id: NodeID, at address: String) -> String {
        refusal.node != 0 && refusal.node != id
            ? "expected node \(id) at \(address), found node \(refusal.node)" : "at \(address): \(refusal.reason)"
    }

    private func isNew(_ what: String, about id: NodeID, _ reason: String, isLimited: Bool = false) -> Bool {
        let text = "\(id) \(what) \(reason)"
        return written.withLock { written in
            if written.contains(text) { return false }
            if isLimited, refusals.withLock({ $0.next() }) == nil { return false }
            if written.count >= 256 { written.removeAll() }
            written.insert(text)
            return true
        }
    }

    /// Lets events about a peer be written again: it has connected, so that a new failure is news.
    private func forget(about id: NodeID) {
        written.withLock { written in
            if !written.isEmpty { written = written.filter { !$0.hasPrefix("\(id) ") } }
        }
    }
}
