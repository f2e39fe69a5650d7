import RaftCore
import RaftMembership
import RaftMemory
import Synchronization

/// A mistake in a transport.
enum TransportFault: String, CaseIterable, Sendable {
    // Reports of connections.
    case connectedNotTold, addressesNotTold, disconnectedNotTold, runNotReported, rejectionsIgnored
    // Messages.
    case repliesChanged, extensionOfBatchLost, urgentReordered, doubled, largeDropped, firstPeerFlushedOnly, noWayBack
    case oneDirectionOnly
    // Identity.
    case addresseeNotChecked, senderNotChecked, clusterNameNotChecked, clusterIdentityNotChecked,
        everythingBeforeFormation
    // Changes, start and end.
    case namesNeverFoundAgain, keepsForOfflinePeers, peersNeverRemoved, identityKept, addressTaken, tellsAfterShutdown
}

/// Connects nodes of one process. It has every property of a transport, except for its mistake.
///
/// After each change it decides again which nodes are connected.
final class ToyNetwork: Sendable {
    struct Board {
        var nodes: [String: ToyTransport] = [:]
    }

    let fault: TransportFault?
    private let board = Mutex(Board())

    init(fault: TransportFault? = nil) { self.fault = fault }

    func site(_ place: String) -> TransportProvider {
        TransportProvider { _ in (ToyTransport(name: place, network: self), ToyEnvironment()) }
    }

    func join(_ name: String, _ node: ToyTransport) throws {
        let former = board.withLock { board in
            let former = board.nodes[name]
            if former == nil || fault == .addressTaken { board.nodes[name] = node }
            return former
        }
        if former != nil, fault != .addressTaken { throw TransportError("\(name) is in use") }
        review()
    }

    func leave(_ name: String, _ node: ToyTransport) {
        board.withLock { board in
            if board.nodes[name] === node { board.nodes[name] = nil }
        }
        review()
    }

    func node(_ name: String) -> ToyTransport? { board.withLock { $0.nodes[name] } }
    var nodes: [ToyTransport] { board.withLock { $0.nodes.values.sorted { $0.name < $1.name } } }

    /// Makes and ends connections after a change.
    func review() {
        let nodes = self.nodes
        for (position, one) in nodes.enumerated() {
            for other in nodes.dropFirst(position + 1) { review(one, other) }
            one.drop(allBut: nodes)
        }
    }

    private func review(_ one: ToyTransport, _ other: ToyTransport) {
        guard let first = one.identity, let second = other.identity else { return }
        let isNamed = one.names(other) || other.names(one)
        let mayTalk =
            (first.clusterName == second.clusterName || fault == .clusterNameNotChecked)
            && (first.cluster == second.cluster || first.cluster == nil || second.cluster == nil
                || fault == .clusterIdentityNotChecked)
        let remains = fault == .peersNeverRemoved && one.isConnected(to: other)
        guard (isNamed || remains), mayTalk else {
            one.disconnect(from: other.name)
            other.disconnect(from: one.name)
            return
        }
        if one.isConnected(to: other, as: second), other.isConnected(to: one, as: first) { return }
        if fault == .namesNeverFoundAgain, one.hasLost(other) || other.hasLost(one) { return }
        let isFine = [one.accepts(other), other.accepts(one)].allSatisfy { $0 }
        guard isFine || fault == .rejectionsIgnored else {
            one.disconnect(from: other.name)
            other.disconnect(from: one.name)
            return
        }
        one.connect(to: other, second)
        other.connect(to: one, first)
    }
}

/// The driver's queue runs on the caller's thread.
struct ToyEnvironment: RuntimeEnvironment {
    struct ToyQueue: TimedQueue {
        func schedule(_ job: any Job) { job.run() }
        func schedule(_ job: any Job, at instant: Instant) {}
    }

    var driverQueue: any TimedQueue { ToyQueue() }
    func now() -> Instant { .origin }
    func random() -> UInt64 { 0 }
    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue { ToyQueue() }
}
