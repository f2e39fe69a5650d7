package import RaftCore
package import RaftMembership
package import RaftTracing

/// A request from a client to a node.
package struct ClientRequest: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case propose([UInt8])
        case query([UInt8], ReadConsistency)
        case status
        case members
        /// Asks for the node's `ClusterView`. The response is bytes.
        case cluster
        case bootstrap([Founder])
        case change([MembershipChange], expected: LogID?)
        case transfer(to: NodeID?)
        case snapshot(compacts: Bool)
        case backup(ReadConsistency)
        case backupChunk(SnapshotID, offset: UInt64, count: UInt32)
        case metrics(MetricsFormat)
        case openSession
        case proposeInSession([UInt8], SessionCall)
        case closeSession(SessionID)
        /// Changes trace levels. A nil level only reads them.
        case traceLevel(TraceLevel?, module: String)
        case recording(from: UInt64)
        case translate([UInt8], Translation)
        case logTime(ReadConsistency)
        case openStream([UInt8], ReadConsistency)
        case nextStreamPart(UInt64)
        /// Has a stream asked although nothing concerns it. Nil for all streams of the connection.
        case streamProgress(UInt64?)
        case closeStream(UInt64)
        /// Has every member compute a digest of its state.
        case verify
        case digest(DigestRequest)
        /// Begins the switch to a library, or cancels it if that is nil. The response is an empty output.
        case switchLibrary(String?)
        /// A request of a kind that this release does not know. Only nodes receive it.
        case unsupported(UInt8)
    }

    /// An initial member of a cluster.
    package struct Founder: Hashable, Sendable {
        package var id: NodeID
        /// The addresses where its peers reach it, best first.
        package var addresses: [String]

        package init(id: NodeID, addresses: [String]) {
            self.id = id
            self.addresses = addresses
        }
    }

    /// A translation between JSON and the state machine's own encoding. Only the node knows the state machine's types.
    package enum Translation: UInt8, Hashable, Sendable {
        /// Translates a command from JSON.
        case command = 1
        /// Translates an output to JSON.
        case output = 2
        /// Translates a query from JSON.
        case query = 3
        /// Translates an answer to JSON.
        case answer = 4
    }

    /// A text format for metrics.
    package struct MetricsFormat: RawRepresentable, Hashable, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Prometheus' text format, version 0.0.4.
        package static let prometheus = MetricsFormat(rawValue: 1)
    }

    package let kind: Kind
    /// The trace that the request belongs to, sampled or not. Nil if unknown.
    package var trace: TraceContext?

    package init(_ kind: Kind, trace: TraceContext? = nil) {
        self.kind = kind
        self.trace = trace
    }

    /// Proposes an encoded command. The response is its output.
    package static func propose(_ command: [UInt8]) -> ClientRequest { ClientRequest(.propose(command)) }

    /// Sends an encoded query. The response is the encoded answer.
    package static func query(_ query: [UInt8], _ guarantee: ReadGuarantee = .linearizable) -> ClientRequest {
        ClientRequest(.query(query, ReadConsistency(guarantee)))
    }

    /// Requests the log's time, from a node whose state is as fresh as `guarantee` says.
    package static func logTime(_ guarantee: ReadGuarantee) -> ClientRequest {
        ClientRequest(.logTime(ReadConsistency(guarantee)))
    }

    /// Requests the node's status.
    package static let status = ClientRequest(.status)

    /// Requests the configuration that the node knows.
    package static let members = ClientRequest(.members)

    /// Forms a cluster from exactly these members (rule M9). The response is the cluster's identity.
    package static func bootstrap(_ members: [NodeID: [String]]) -> ClientRequest {
        ClientRequest(
            .bootstrap(members.sorted { $0.key < $1.key }.map { Founder(id: $0.key, addresses: $0.value) }))
    }

    /// Changes the membership in one step (§6). The response is the new configuration.
    ///
    /// - Parameter expected: The position of the configuration that the change is based on, or nil for any.
    package static func change(_ changes: [MembershipChange], ifMembershipIs expected: LogID? = nil) -> ClientRequest {
        ClientRequest(.change(changes, expected: expected))
    }

    /// Hands leadership over to the given voter, or to the best one (D§3.10). The response is the new leader.
    package static func transferLeadership(to target: NodeID? = nil) -> ClientRequest {
        ClientRequest(.transfer(to: target))
    }

    /// Takes a snapshot of everything that the node has applied (§7), and compacts its log. With `compacting`, no
    /// entries are kept before the snapshot.
    package static func snapshot(compacting: Bool = false) -> ClientRequest {
        ClientRequest(.snapshot(compacts: compacting))
    }

    /// Takes a snapshot to be read as a backup. It contains everything acknowledged before the call, or if `stale`,
    /// what the node has applied.
    package static func backup(stale: Bool = false) -> ClientRequest {
        ClientRequest(.backup(stale ? .stale : .linearizable))
    }

    /// Reads a part of the body of a snapshot that a node has offered as a backup.
    package static func backupChunk(of snapshot: SnapshotID, at offset: UInt64, count: Int) -> ClientRequest {
        ClientRequest(.backupChunk(snapshot, offset: offset, count: UInt32(clamping: count)))
    }

    /// Requests the node's metrics in Prometheus' text format, version 0.0.4. The response is UTF-8.
    package static let metrics = ClientRequest(.metrics(.prometheus))

    /// Opens a client session (D§6.3). The response is the session.
    package static let openSession = ClientRequest(.openSession)

    /// Proposes a command in a session. The response is the output of the first attempt that was applied.
    package static func propose(_ command: [UInt8], as call: SessionCall) -> ClientRequest {
        ClientRequest(.proposeInSession(command, call))
    }

    /// Closes a session. The response is an empty output.
    package static func close(_ session: SessionID) -> ClientRequest { ClientRequest(.closeSession(session)) }

    /// Requests the levels of the node's trace records.
    package static let traceLevels = ClientRequest(.traceLevel(nil, module: ""))

    /// Changes the trace levels of one module or of all. The response is the new levels.
    package static func setTraceLevel(_ level: TraceLevel, of module: String? = nil) -> ClientRequest {
        ClientRequest(.traceLevel(level, module: module ?? ""))
    }

    /// Requests a part of the node's flight recorder, from the event with this number on.
    package static func recording(from first: UInt64 = 1) -> ClientRequest { ClientRequest(.recording(from: first)) }

    /// Translates bytes between JSON and the state machine's encoding. The response is bytes.
    package static func translate(_ bytes: [UInt8], _ translation: Translation) -> ClientRequest {
        ClientRequest(.translate(bytes, translation))
    }

    /// Whether the request may safely be sent again.
    var isRepeatable: Bool {
        switch kind {
        case .query, .status, .members, .metrics, .traceLevel, .recording, .translate, .logTime, .openStream: true
        case .cluster: true
        // Another entry only costs another digest.
        case .verify, .digest: true
        // Only one connection has the stream.
        case .nextStreamPart, .streamProgress, .closeStream: false
        // An unused session expires, and a command of a session is applied once even if it is sent several times.
        case .openSession, .proposeInSession, .closeSession: true
        // A snapshot of a large state takes long, and another request would only take another one.
        case .propose, .bootstrap, .change, .transfer, .snapshot, .backup, .unsupported: false
        case .switchLibrary: false
        // Only this node has the snapshot. If the node is slow, waiting helps, and asking another one does not.
        case .backupChunk: false
        }
    }

    /// Whether the request may take effect without an answer.
    var isChange: Bool {
        switch kind {
        case .query, .status, .members, .metrics, .traceLevel, .recording, .translate: false
        case .logTime, .openStream, .nextStreamPart, .streamProgress, .closeStream: false
        case .verify, .digest, .cluster: false
        // Only the caller uses a session.
        case .openSession, .closeSession: false
        case .proposeInSession, .switchLibrary: true
        case .propose, .bootstrap, .change, .transfer, .snapshot, .backup, .backupChunk, .unsupported: true
        }
    }

    /// Whether the node passes the request to its state machine, which may crash at it.
    package var isQuery: Bool {
        switch kind {
        case .query, .openStream: true
        default: false
        }
    }

    /// Whether to send the request to the leader if possible.
    var wantsLeader: Bool {
        switch kind {
        case .propose, .change, .transfer, .snapshot, .backupChunk, .verify, .switchLibrary: true
        case .openSession, .proposeInSession, .closeSession: true
        case .query(_, let consistency), .backup(let consistency): consistency.wantsLeader
        case .status, .members, .metrics, .bootstrap, .traceLevel, .recording, .translate, .unsupported: false
        case .logTime, .openStream, .nextStreamPart, .streamProgress, .closeStream, .digest, .cluster: false
        }
    }

    /// The approximate size of the request's frame in bytes, never too small.
    package var estimatedSize: Int {
        let head = ClientProtocol.headSize + 16 + (trace == nil ? 0 : 25)
        switch kind {
        case .propose(let bytes), .query(let bytes, _), .translate(let bytes, _): return head + bytes.count
        case .proposeInSession(let bytes, _): return head + 32 + bytes.count
        case .openStream(let bytes, _): return head + 16 + bytes.count
        case .openSession, .closeSession, .logTime, .nextStreamPart, .streamProgress, .closeStream: return head + 16
        case .status, .members, .metrics, .transfer, .snapshot, .backup, .recording, .unsupported: return head
        case .traceLevel(_, let module): return head + 8 + module.utf8.count
        case .switchLibrary(let library): return head + 8 + (library?.utf8.count ?? 0)
        case .backupChunk, .verify, .digest, .cluster: return head + 40
        case .change(let changes, _): return head + 256 * changes.count
        case .bootstrap(let founders):
            return head + founders.reduce(0) { $0 + 9 + $1.addresses.reduce(0) { $0 + 2 + $1.utf8.count } }
        }
    }
}
