package import RaftMembership
package import RaftTracing

/// The identity that a node presents on each new connection (rule N1).
package struct NodeIdentity: Hashable, Sendable {
    /// The operator's name for the cluster. Nodes with another name are rejected.
    package var clusterName: String
    /// The identity of the cluster; nil until the cluster was formed or this node has joined it. Until then,
    /// connections carry formation messages only (rule M9).
    package var cluster: ClusterID?
    package var member: Member
    /// The addresses at which clients reach this node. Peers pass them on to their own clients, which then find the
    /// leader.
    package var clientAddresses: [String]
    /// The data directory and the mark of a node whose restore is pending, as text for operators; nil for all other
    /// nodes (rule M12).
    package var restoredFiles: String?

    package init(clusterName: String, cluster: ClusterID? = nil, member: Member, clientAddresses: [String] = []) {
        self.clusterName = clusterName
        self.cluster = cluster
        self.member = member
        self.clientAddresses = clientAddresses
    }

    /// Returns `other` as a namesake of this node; nil if it is not one.
    package func namesake(_ other: NodeIdentity) -> Namesake? {
        guard other.clusterName == clusterName, let theirs = other.cluster, theirs != cluster else { return nil }
        return Namesake(member: other.member, cluster: theirs, restoredFiles: other.restoredFiles)
    }
}

/// A node that a transport stays connected to.
package struct Peer: Hashable, Sendable {
    package var id: NodeID
    /// The addresses to try, best first.
    package var addresses: [String]
    /// Addresses from this node's own settings, to try if none of `addresses` leads to the node. They help after all
    /// hosts have got new addresses.
    package var alternatives: [String]

    package init(id: NodeID, addresses: [String], alternatives: [String] = []) {
        self.id = id
        self.addresses = addresses
        self.alternatives = alternatives
    }
}

/// The network layer, which carries envelopes between members.
///
/// Messages are one-way and may be lost, duplicated, delayed and reordered (rule N2): the engine retransmits lost
/// messages. A transport
/// - authenticates both ends of a connection before it delivers anything (rule N1);
/// - tells each end the other's ``ProcessRun``, and closes a connection that the receiver rejects (rule M10);
/// - reports the namesakes that it is in contact with (rule M9);
/// - drops a message that is addressed to another member than the connected one;
/// - carries formation messages only (`Envelope.isFormation`) while one end has no cluster identity (rule M9).
///
/// `RaftTransportUnix` has a transport that does this over any connection that carries bytes.
package protocol Transport: AnyObject, Sendable {
    /// Starts to listen, and delivers incoming envelopes to `receiver`.
    /// - Throws: `TransportError` if it cannot listen on one of its addresses.
    func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws

    /// Replaces the node's identity, for example after it joined a cluster. Reconnects, because the current connections
    /// have proven the old identity.
    func updateIdentity(_ identity: NodeIdentity)

    /// Replaces the list of nodes to stay connected to.
    func updatePeers(_ peers: [Peer])

    /// Queues `envelope`, or drops it if there is no connection or the queue is full. Never blocks. Called on the
    /// driver's queue.
    func send(_ envelope: Envelope)

    /// Sends everything that was queued, with one write for each peer. Called on the driver's queue.
    func flush()

    /// Asks which node answers at `address`, over separate connections. May be called from any thread.
    ///
    /// - Parameters:
    ///   - id: The node to look for. If `address` stands for several nodes, as a host name may, all of them are asked.
    ///   - completion: Called once, within some seconds, on any thread. Gets the identity of node `id` if it is among
    ///     them, and otherwise that of another one.
    /// - Returns: Whether this transport can ask. If not, `completion` is never called. Default: false.
    func identifyNode(
        at address: String, expecting id: NodeID,
        completion: @escaping @Sendable (Result<NodeIdentity, TransportError>) -> Void
    ) -> Bool

    /// The longest pause between two attempts to connect to a peer. Default: zero.
    var longestReconnectPause: Duration { get }

    /// Closes all listeners and connections. Idempotent.
    func shutdown() async

    /// The traffic since the transport was created; nil if the transport does not count it. May be read from any
    /// thread. Default: nil.
    var counts: TransportStatistics? { get }
}

extension Transport {
    package var counts: TransportStatistics? { nil }
    package var longestReconnectPause: Duration { .zero }

    package func identifyNode(
        at address: String, expecting id: NodeID,
        completion: @escaping @Sendable (Result<NodeIdentity, TransportError>) -> Void
    ) -> Bool { false }
}

/// Receives messages and reports from a transport. Every method may be called from any thread, and never blocks.
package protocol TransportReceiver: AnyObject, Sendable {
    /// Accepts envelopes that arrived together. Drops them if the node's mailbox is full.
    func received(_ envelopes: [Envelope])
    /// Accepts a single envelope, which avoids an array allocation. Default: calls `received(_:)`.
    func received(one envelope: Envelope)
    /// Reports a new connection to an authenticated member, and the member's addresses for clients.
    func connected(_ member: Member, clientAddresses: [String])
    /// Reports that the last connection to a node was closed.
    func disconnected(_ id: NodeID)
    /// Reports that an attempt to connect to a node has failed.
    /// - Parameter reason: One line that names the address. Default: does nothing.
    func unreachable(_ id: NodeID, _ reason: String)
    /// Reports a message that could not be read because a newer release has written it (rule L13).
    func receivedFromTheFuture(_ id: NodeID, in term: Term, _ reason: String)
    /// Reports the address at which this node has reached another one. Default: does nothing.
    /// - Parameter address: Nil if none of the node's addresses leads to it, although it has connected to this node.
    func dialled(_ id: NodeID, at address: String?)
    /// Reports all namesakes that are connected, or that keep trying to connect, whenever that list changes. A new one
    /// is reported before any of its messages is delivered. Default: does nothing.
    func namesakesChanged(_ namesakes: [Namesake])

    /// The present run of this node, for the handshake (rule M10). Default: `unknown`.
    var processRun: ProcessRun { get }
    /// Returns why this run of `member` must not connect, because it was rolled back; nil if it may (rule M10).
    ///
    /// Called once for each handshake that is otherwise correct. If there is a rejection, the connection is rejected
    /// with this claim. Default: nil.
    func rejection(of member: Member, processRun: ProcessRun) -> AmnesiaClaim?
    /// Returns the last run of `member` that has answered at its address, also before this node's start. Default: nil.
    func lastSeen(of member: Member) -> ProcessRun?
    /// Reports the run of a member whose connection this node has accepted, before any of its messages. Default: does
    /// nothing.
    func accepted(_ member: Member, processRun: ProcessRun)
    /// Reports which run of a member answers at its address, before any of its messages.
    ///
    /// Called only for connections that this node has opened. A node that connects to this one may be wrong about its
    /// own identity, so its handshake is not remembered (rule N6). Default: does nothing.
    func reached(_ member: Member, processRun: ProcessRun)
    /// Reports that a node rejects this one, in reply to a connection that this node has opened (rule N6). Default:
    /// does nothing.
    func rejectedAsAmnesiac(by id: NodeID, _ claim: AmnesiaClaim)
}

extension TransportReceiver {
    package func received(one envelope: Envelope) { received([envelope]) }
    package func dialled(_ id: NodeID, at address: String?) {}
    package func namesakesChanged(_ namesakes: [Namesake]) {}
    package var processRun: ProcessRun { .unknown }
    package func rejection(of member: Member, processRun: ProcessRun) -> AmnesiaClaim? { nil }
    package func lastSeen(of member: Member) -> ProcessRun? { nil }
    package func accepted(_ member: Member, processRun: ProcessRun) {}
    package func reached(_ member: Member, processRun: ProcessRun) {}
    package func rejectedAsAmnesiac(by id: NodeID, _ claim: AmnesiaClaim) {}
    package func unreachable(_ id: NodeID, _ reason: String) {}
}

/// A node's claim, in a handshake, that the other end has lost data (rule M10).
package struct AmnesiaClaim: Hashable, Sendable {
    /// The evidence, in one line.
    package var reason: String
    /// Whether the sender has a leader, and the other voters are a quorum that can add the node again.
    package var canReadmit: Bool

    package init(_ reason: String, canReadmit: Bool = false) {
        self.reason = reason
        self.canReadmit = canReadmit
    }
}

/// The options that a transport is created with.
package struct TransportContext: Sendable {
    package var node: NodeID
    package var tracer: RaftTracer
    /// The size of the largest message in bytes, without its header. All members use the same value, whatever their
    /// settings (rule N5). A transport allocates memory for a message as its bytes arrive.
    package var maximumMessageBytes: Int
    /// The environment to run in. Nil if the transport creates its own.
    package var environment: (any RuntimeEnvironment)?

    package init(node: NodeID, tracer: RaftTracer, maximumMessageBytes: Int) {
        self.node = node
        self.tracer = tracer
        self.maximumMessageBytes = maximumMessageBytes
    }
}

/// The traffic of a transport since it was created.
public struct TransportStatistics: Hashable, Sendable {
    /// The number of messages that were written to a connection. Some may not have arrived.
    public var sent: Int
    /// The number of messages that were delivered to the node.
    public var received: Int
    /// The number of messages that could not be sent: there was no connection, the receiver was another member, or the
    /// queue was full.
    public var dropped: Int
    /// The number of writes to connections. Smaller than `sent` when several messages are coalesced.
    public var writes: Int
    /// The number of bytes that were written to connections, handshakes included.
    public var sentBytes: Int
    /// The number of bytes that were read from connections, handshakes included.
    public var receivedBytes: Int
    /// The number of open connections, inbound and outbound.
    public var connections: Int

    public init(
        sent: Int = 0, received: Int = 0, dropped: Int = 0, writes: Int = 0, sentBytes: Int = 0,
        receivedBytes: Int = 0, connections: Int = 0
    ) {
        self.sent = sent
        self.received = received
        self.dropped = dropped
        self.writes = writes
        self.sentBytes = sentBytes
        self.receivedBytes = receivedBytes
        self.connections = connections
    }
}

/// One run of a node's process, with the term that the node has reached and the versions that its release supports.
///
/// Members exchange it in the handshake. If a node's data was rolled back or copied, members that have seen a later
/// run, term or entry detect it (rule M10).
package struct ProcessRun: Hashable, Sendable {
    /// The number of times the node was started on its data; zero if unknown. Each number belongs to one run.
    package var startCounter: UInt64
    /// A random number, drawn at each start. It distinguishes two runs with the same start counter, one of which uses a
    /// copy of the data.
    package var nonce: UInt64
    /// The node's durable term.
    package var term: Term
    /// The versions that the program knows (rule C10).
    package var versions: Versions
    /// The identity of the node's data directory, which a copy of it does not have; zero if unknown (rule N6).
    package var directory: UInt64
    /// Whether the node was the only voter of its configuration at its start, and so elects itself without any peer.
    package var isSoleVoter = false
    /// The last entry of the node's log at its start, corrupt entries included; nil if its release does not say so.
    package var logEnd: LogIndex?

    package init(startCounter: UInt64, nonce: UInt64, term: Term, versions: Versions = .first, directory: UInt64 = 0) {
        self.startCounter = startCounter
        self.nonce = nonce
        self.term = term
        self.versions = versions
        self.directory = directory
    }

    /// A run about which nothing is known. It is always accepted.
    package static let unknown = ProcessRun(startCounter: 0, nonce: 0, term: .zero)
}
