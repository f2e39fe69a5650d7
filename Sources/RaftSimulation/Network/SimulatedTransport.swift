import RaftCore
import RaftMembership

/// The transport of one process in the simulated network. Unchecked, because a simulation is confined to one thread.
final class SimulatedTransport: Transport, @unchecked Sendable {
    private let process: SimulatedProcess

    init(process: SimulatedProcess) { self.process = process }

    func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws {
        process.identity = identity
        process.receiver = receiver
    }

    func updateIdentity(_ identity: NodeIdentity) {
        guard process.passesBoundary() else { return }
        process.identity = identity
        process.properties?.recordShownIdentity(identity, of: process.node)
        process.cluster.connect(process.node)
    }

    func updatePeers(_ peers: [Peer]) {
        let added = peers.map(\.id).filter { !process.peers.contains($0) }
        process.peers = peers.map(\.id)
        guard process.cluster.options.reconnectPause != nil, !process.isDead else { return }
        for peer in process.cluster.nodes where added.contains(peer.id) {
            process.cluster.dial(peer, from: process.node)
        }
        process.cluster.reportNamesakes()
    }

    var longestReconnectPause: Duration { .nanoseconds(process.cluster.options.reconnectPause ?? 0) }

    func send(_ envelope: Envelope) {
        guard process.passesBoundary() else { return }
        process.properties?.willSend(envelope, from: process.node)
        process.cluster.network.send(envelope, from: process)
    }

    func flush() {}
    func shutdown() async {}
}
