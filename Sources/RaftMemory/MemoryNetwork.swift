public import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// A network within this process, whose nodes have addresses like `memory:NAME`.
///
/// Messages are passed as values, in order and without loss. All nodes share one queue.
public final class MemoryNetwork: Sendable {
    struct Registration: Sendable {
        var identity: NodeIdentity
        var receiver: any TransportReceiver
        var peers: [Peer] = []
        /// The namesakes that were last reported to `receiver`.
        var namesakes: [Namesake] = []
    }

    /// The names of two nodes, in alphabetical order.
    private struct Pair: Hashable {
        var first: String
        var second: String

        init(_ one: String, _ other: String) {
            first = min(one, other)
            second = max(one, other)
        }
    }

    /// The nodes of the network, and which of them are connected.
    ///
    /// Two nodes are connected if one has the other in its list, if they may talk, and if neither objects to the other
    /// (rule M10).
    private struct Board {
        var registrations: [String: Registration] = [:]
        var connections: Set<Pair> = []
    }

    let serialQueue = CallerQueue()
    private let board = Mutex(Board())
    /// The number of changes to the board. A route found before the last change may be outdated.
    let changes = Atomic<UInt64>(0)

    public init() {}

    /// Changes the board. Afterwards every transport looks up its routes again.
    private func updateRegistry<Result: Sendable>(_ body: (inout Board) -> Result) -> Result {
        board.withLock { board in
            defer { changes.wrappingAdd(1, ordering: .releasing) }
            return body(&board)
        }
    }

    func join(_ name: String, _ registration: Registration) throws {
        let isFree = updateRegistry { board in
            guard board.registrations[name] == nil else { return false }
            board.registrations[name] = registration
            return true
        }
        guard isFree else {
            throw TransportError("address memory:\(name) is in use by another node of this network")
        }
        connect(name, anew: true)
    }

    func leave(_ name: String) {
        let (left, others) = updateRegistry { board in
            let left = board.registrations.removeValue(forKey: name)
            let others = board.registrations.filter { board.connections.remove(Pair(name, $0.key)) != nil }
            return (left, others)
        }
        guard let left else { return }
        for (_, registration) in others.sorted(by: { $0.key < $1.key }) {
            registration.receiver.disconnected(left.identity.member.id)
        }
        reportNamesakes()
    }

    /// Tells each node about changes among the namesakes that it wants to connect to, or that want to connect to it.
    private func reportNamesakes() {
        let changed = board.withLock { board in
            let all = board.registrations.sorted { $0.key < $1.key }
            return all.compactMap { name, own -> Registration? in
                let namesakes = all.filter { otherName, other in
                    Self.contains(other, named: otherName, in: own.peers)
                        || Self.contains(own, named: name, in: other.peers)
                }.compactMap { own.identity.namesake($0.value.identity) }
                guard namesakes != own.namesakes else { return nil }
                board.registrations[name]?.namesakes = namesakes
                return board.registrations[name]
            }
        }
        for registration in changed { registration.receiver.namesakesChanged(registration.namesakes) }
    }

    /// - Parameter anew: Whether to replace present connections.
    func update(_ name: String, anew: Bool, _ change: @Sendable (inout Registration) -> Void) {
        let isKnown = updateRegistry { board in
            guard var registration = board.registrations[name] else { return false }
            change(&registration)
            board.registrations[name] = registration
            return true
        }
        if isKnown { connect(name, anew: anew) }
    }

    /// Returns the registration at an address if the two are connected.
    func registration(at address: String, from: String) -> Registration? {
        guard address.hasPrefix("memory:") else { return nil }
        let name = String(address.dropFirst("memory:".count))
        return board.withLock { board in
            board.connections.contains(Pair(from, name)) ? board.registrations[name] : nil
        }
    }

    /// Returns the registration of a node whose address is unknown here, if it has connected to this one.
    func registration(of id: NodeID, from: String) -> Registration? {
        board.withLock { board in
            board.registrations.first { name, registration in
                registration.identity.member.id == id && board.connections.contains(Pair(from, name))
            }?.value
        }
    }

    /// Opens and closes the connections of `name`, and reports them to both ends.
    private func connect(_ name: String, anew: Bool) {
        reportNamesakes()
        let (all, connected) = board.withLock { ($0.registrations, $0.connections) }
        guard let own = all[name] else { return }
        for (otherName, other) in all.sorted(by: { $0.key < $1.key }) where otherName != name {
            let pair = Pair(name, otherName)
            let wasConnected = connected.contains(pair)
            let mayConnect =
                Self.mayConnect(own.identity, other.identity)
                && (Self.contains(other, named: otherName, in: own.peers)
                    || Self.contains(own, named: name, in: other.peers))
            if mayConnect, wasConnected, !anew { continue }
            let isConnected = mayConnect && performHandshake(own, other)
            updateRegistry { board in
                if isConnected { board.connections.insert(pair) } else { board.connections.remove(pair) }
            }
            if isConnected {
                own.receiver.connected(other.identity.member, clientAddresses: other.identity.clientAddresses)
                other.receiver.connected(own.identity.member, clientAddresses: own.identity.clientAddresses)
                // Each node has reached the other one at its address.
                own.receiver.reached(other.identity.member, processRun: other.receiver.processRun)
                other.receiver.reached(own.identity.member, processRun: own.receiver.processRun)
            } else if wasConnected {
                own.receiver.disconnected(other.identity.member.id)
                other.receiver.disconnected(own.identity.member.id)
            }
        }
    }

    /// Returns whether neither node objects to the other. Reports a rejection to the node that it is about.
    private func performHandshake(_ one: Registration, _ other: Registration) -> Bool {
        let toOne = other.receiver.rejection(of: one.identity.member, processRun: one.receiver.processRun)
        let toOther = one.receiver.rejection(of: other.identity.member, processRun: other.receiver.processRun)
        if let toOne { one.receiver.rejectedAsAmnesiac(by: other.identity.member.id, toOne) }
        if let toOther { other.receiver.rejectedAsAmnesiac(by: one.identity.member.id, toOther) }
        return toOne == nil && toOther == nil
    }

    private static func contains(_ registration: Registration, named name: String, in peers: [Peer]) -> Bool {
        peers.contains { $0.id == registration.identity.member.id && $0.addresses.contains("memory:\(name)") }
    }

    private static func mayConnect(_ first: NodeIdentity, _ second: NodeIdentity) -> Bool {
        guard first.clusterName == second.clusterName else { return false }
        guard let one = first.cluster, let two = second.cluster else { return true }
        return one == two
    }
}

/// The transport of one node in a `MemoryNetwork`.
final class MemoryTransport: Transport {
    private struct State {
        var identity: NodeIdentity?
        var hasJoined = false
        var peers: [NodeID: Peer] = [:]
        /// The routes that were used since the last change of the network.
        var routes: [Route] = []
        /// The value of `MemoryNetwork.changes` when the first route was found.
        var changes: UInt64 = 0
    }

    /// The route to another node.
    private struct Route {
        var id: NodeID
        /// The members at the two ends of the connection, or nil if there is none.
        var ends: (own: Member, other: Member)?
        var receiver: (any TransportReceiver)?
        /// Whether both ends have the same cluster identity (rule M9).
        var isShared = false

        @inline(__always)
        func carries(_ envelope: Envelope) -> Bool {
            guard let ends, envelope.from == ends.own, isShared || envelope.isFormation else { return false }
            return envelope.to.incarnation == ends.other.incarnation || envelope.to.incarnation == .unknown
        }
    }

    private let network: MemoryNetwork
    private let name: String
    private let state = Mutex(State())

    init(network: MemoryNetwork, name: String) {
        self.network = network
        self.name = name
    }

    func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws {
        state.withLock { $0.identity = identity }
        try network.join(name, MemoryNetwork.Registration(identity: identity, receiver: receiver))
        state.withLock { $0.hasJoined = true }
    }

    func updateIdentity(_ identity: NodeIdentity) {
        state.withLock { $0.identity = identity }
        network.update(name, anew: true) { $0.identity = identity }
    }

    func updatePeers(_ peers: [Peer]) {
        state.withLock { state in
            state.peers = [:]
            for peer in peers { state.peers[peer.id] = peer }
        }
        network.update(name, anew: false) { $0.peers = peers }
    }

    /// Delivers the envelope at once. The receiver handles it after this node's current job, because they share a
    /// queue.
    func send(_ envelope: Envelope) {
        let receiver = state.withLock { state -> (any TransportReceiver)? in
            let changes = network.changes.load(ordering: .acquiring)
            if state.changes != changes {
                state.changes = changes
                state.routes = []
            }
            let id = envelope.to.id
            let position = state.routes.indices.first { state.routes[$0].id == id } ?? state.routes.count
            if position == state.routes.count {
                state.routes.append(findRoute(to: id, state))
            }
            return state.routes[position].carries(envelope) ? state.routes[position].receiver : nil
        }
        receiver?.received(one: envelope)
    }

    /// Does nothing, because no message waits.
    func flush() {}

    private func findRoute(to id: NodeID, _ state: State) -> Route {
        let registration: MemoryNetwork.Registration?
        if let address = state.peers[id]?.addresses.first {
            registration = network.registration(at: address, from: name)
        } else {
            registration = network.registration(of: id, from: name)
        }
        guard let identity = state.identity, let registration, registration.identity.member.id == id else {
            return Route(id: id)
        }
        return Route(
            id: id, ends: (identity.member, registration.identity.member), receiver: registration.receiver,
            isShared: identity.cluster != nil && identity.cluster == registration.identity.cluster)
    }

    func shutdown() async {
        // If this node could not join, its name may belong to another one.
        let hadJoined = state.withLock { state in
            defer { state.hasJoined = false }
            return state.hasJoined
        }
        if hadJoined { network.leave(name) }
        // Breaks a reference cycle: the routes hold the other nodes, which hold this one.
        state.withLock { $0.routes = [] }
    }
}

extension TransportProvider {
    /// A transport within this process. Other nodes of `network` reach this one at `memory:NAME`.
    public static func memory(_ name: String, on network: MemoryNetwork) -> TransportProvider {
        TransportProvider { _ in
            (MemoryTransport(network: network, name: name), MemoryEnvironment(serialQueue: network.serialQueue))
        }
    }
}

/// Runs the nodes of a `MemoryNetwork` on the threads that call them.
struct MemoryEnvironment: RuntimeEnvironment {
    let serialQueue: CallerQueue

    var driverQueue: any TimedQueue { serialQueue }
    var callerPool: (any CallerPool)? { CooperativePool(hasLargeStacks: WorkerThread.hasDefaultStack) }
    func now() -> Instant { Instant(nanoseconds: MonotonicClock.nanoseconds()) }
    var readClock: @Sendable () -> UInt64 { MonotonicClock.nanoseconds }
    var readTick: (@Sendable () -> UInt64)? { MonotonicClock.tick }
    func random() -> UInt64 { RandomSource.next() }
    func makeQueue(for purpose: QueuePurpose) -> any SerialQueue {
        switch purpose {
        case .storage: ThreadQueue(name: "raft-storage")
        case .mark: ThreadQueue(name: "raft-mark")
        case .machine: ThreadQueue(name: "raft-machine")
        case .read: ThreadQueue(name: "raft-read")
        case .snapshot: ThreadQueue(name: "raft-snapshot")
        }
    }

    func makeThreading() -> ReaderThreading? {
        let lock = Monitor(())
        return ReaderThreading(cores: sysconf(CInt(_SC_NPROCESSORS_ONLN))) { body in lock.withLock { _ in body() }
        }
    }
}
