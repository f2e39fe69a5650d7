import RaftCore
import RaftMembership
import RaftNetwork
import RaftTracing
import Synchronization

/// Writes trace events of a transport.
///
/// An event that can repeat with every attempt to connect is written once, and again only after something has changed:
/// two attempts a second to reach a misconfigured peer must not fill a disk with records. Any process can
/// open a connection and cause a new reason each time, so the events of incoming connections also have a quota.
final class TransportTrace: Sendable {
    let tracer: RaftTracer
    /// The events that were written already. Bounded: when it is full, it starts anew.
    private let written = Mutex<Set<String>>([])
    private let rejections = Mutex(RejectionLogLimit())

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
    func rejected(_ connection: PeerConnection, _ rejection: HandshakeRejection) {
        if rejection.amnesiaClaim != nil {
            guard isNew("amnesiac", about: 0, rejection.reason) else { return }
            return tracer.error(
                .peerAmnesiac, "a connection was rejected: \(rejection.reason)", fields: [.reason(rejection.reason)])
        }
        switch connection.origin {
        case .outgoing(let id, let address):
            guard isNew("rejected", about: id, rejection.reason) else { return }
            let message =
                rejection.code == .wrongNode
                ? Self.wrongNode(rejection, expected: id, at: address)
                : "node \(id) at \(address) was rejected: \(rejection.reason)"
            tracer.warning(
                .peerRejected, message, fields: [.peer(id.rawValue), .address(address), .reason(rejection.reason)])
        case .incoming(let address):
            let sender = connection.remoteHost
            let message = "a connection to \(address)\(Self.source(0, at: sender)) was rejected: \(rejection.reason)"
            guard let line = admit(message, about: 0, from: sender) else { return }
            tracer.warning(.peerRejected, line, fields: [.address(address), .reason(rejection.reason)])
        }
    }

    /// The other node rejects this one.
    func rejectedByPeer(_ id: NodeID, at address: String, rejection: HandshakeRejection) {
        guard isNew("rejected by peer", about: id, rejection.reason) else { return }
        let message =
            rejection.node != 0 && rejection.node != id
            ? "expected node \(id) at \(address), found node \(rejection.node)"
            : "node \(id) at \(address) rejected this node: “\(rejection.reason)”"
        tracer.warning(
            .peerRejected, message, fields: [.peer(id.rawValue), .address(address), .reason(rejection.reason)])
    }

    /// A connection was rejected before its handshake, or its certificate has expired.
    func rejectedConnection(_ reason: String, from sender: String?) {
        guard let line = admit("a connection was rejected: \(reason)", about: 0, from: sender) else { return }
        tracer.warning(.handshakeFailed, line, fields: [.reason(reason)])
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
            let sender = connection.remoteHost
            let message = "a connection to \(address)\(Self.source(id, at: sender)) was closed: \(reason)"
            guard let line = admit(message, about: id, from: sender) else { return }
            tracer.warning(.frameRejected, line, fields: [.peer(id.rawValue), .address(address), .reason(reason)])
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

    private static func wrongNode(_ rejection: HandshakeRejection, expected id: NodeID, at address: String) -> String {
        rejection.node != 0 && rejection.node != id
            ? "expected node \(id) at \(address), found node \(rejection.node)" : "at \(address): \(rejection.reason)"
    }

    /// Returns words such as “ from node 2 at 10.0.0.2”, without the parts that are unknown.
    private static func source(_ id: NodeID, at host: String?) -> String {
        let node = id == 0 ? "" : " from node \(id)"
        guard let host else { return node }
        return id == 0 ? " from \(host)" : "\(node) at \(host)"
    }

    /// Returns the line for an event of an incoming connection; nil if it was written already, or is above the quota.
    private func admit(_ message: String, about id: NodeID, from sender: String?) -> String? {
        let text = "\(id) \(message)"
        guard !written.withLock({ $0.contains(text) }),
            let unlogged = rejections.withLock({ $0.next(message, from: sender) }), insert(text)
        else { return nil }
        return unlogged == 0 ? message : "\(message) (\(unlogged) earlier connections were not logged)"
    }

    private func isNew(_ what: String, about id: NodeID, _ reason: String) -> Bool {
        insert("\(id) \(what) \(reason)")
    }

    /// Records that an event is written, and returns whether it is new.
    private func insert(_ text: String) -> Bool {
        written.withLock { written in
            if written.contains(text) { return false }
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
