package import RaftCore
package import RaftMembership
package import RaftTracing

/// A request from a client to a node.
package struct ClientRequest: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case propose([UInt8])
        case query([UInt8], ReadConsistency)
        indirect case call(EncodedCall)
        indirect case backupChunk(BackupID, offset: UInt64, count: UInt32)
        /// Reads committed entries for an archive. The response is the bytes of a `LogPage`.
        case entries(from: LogIndex)
        /// A request for a gateway. Only members may send it. The response is an output.
        indirect case gateway(GatewayRequest)
        /// Cancels the request with this number, which is still answered. The response is empty bytes.
        case cancel(UInt64)
        case openSession
        case proposeInSession([UInt8], SessionCall)
        case closeSession(SessionID)
        case proposeWithKey([UInt8], IdempotencyKey)
        case translate([UInt8], Translation)
        case logTime(ReadConsistency)
        case openStream([UInt8], ReadConsistency)
        case nextStreamPart(UInt64)
        /// Has a stream asked although nothing concerns it. Nil for all streams of the connection.
        case streamProgress(UInt64?)
        case closeStream(UInt64)
        /// A request of a kind that this release does not know. Only nodes receive it.
        case unsupported(UInt8)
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

    /// Makes a call of an operator. The response is its reply.
    package static func call(_ call: some OperatorCall) -> ClientRequest { ClientRequest(.call(EncodedCall(call))) }

    /// Reads a part of the body of a backup that a node has offered.
    package static func backupChunk(of backup: BackupID, at offset: UInt64, count: Int) -> ClientRequest {
        ClientRequest(.backupChunk(backup, offset: offset, count: UInt32(clamping: count)))
    }

    /// Opens a client session (D§6.3). The response is the session.
    package static let openSession = ClientRequest(.openSession)

    /// Proposes a command in a session. The response is the output of the first attempt that was applied.
    package static func propose(_ command: [UInt8], as call: SessionCall) -> ClientRequest {
        ClientRequest(.proposeInSession(command, call))
    }

    /// Closes a session. The response is an empty output.
    package static func close(_ session: SessionID) -> ClientRequest { ClientRequest(.closeSession(session)) }

    /// Translates bytes between JSON and the state machine's encoding. The response is bytes.
    package static func translate(_ bytes: [UInt8], _ translation: Translation) -> ClientRequest {
        ClientRequest(.translate(bytes, translation))
    }

    /// Whether the request is safe to retry.
    var isRepeatable: Bool {
        switch kind {
        case .call(let call): !call.policy.isChange && !call.policy.isSlow
        case .query, .translate, .logTime, .openStream, .entries: true
        // Only one connection has the stream, or the request.
        case .nextStreamPart, .streamProgress, .closeStream, .cancel: false
        // An unused session expires, and a command in a session or with a key is idempotent.
        case .openSession, .proposeInSession, .proposeWithKey, .closeSession: true
        case .propose, .gateway, .unsupported: false
        // Only this node has the snapshot. If the node is slow, waiting helps, and asking another one does not.
        case .backupChunk: false
        }
    }

    /// Whether the request may take effect without an answer.
    var isChange: Bool {
        switch kind {
        case .call(let call): call.policy.isChange
        case .query, .translate, .logTime, .openStream, .nextStreamPart, .streamProgress, .closeStream, .entries: false
        case .cancel, .backupChunk: false
        // Only the caller uses a session.
        case .openSession, .closeSession: false
        case .propose, .proposeInSession, .proposeWithKey, .gateway, .unsupported: true
        }
    }

    /// Whether a healthy node may need longer for the answer than the caller waits.
    var isSlow: Bool {
        switch kind {
        case .call(let call): call.policy.isSlow
        case .backupChunk: true
        default: false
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
        case .call(let call): call.policy.target != .anyNode
        case .propose, .openSession, .proposeInSession, .proposeWithKey, .closeSession, .backupChunk, .entries: true
        case .gateway: true
        case .query(_, let consistency): consistency.wantsLeader
        case .translate, .logTime, .openStream, .nextStreamPart, .streamProgress, .closeStream, .unsupported: false
        case .cancel: false
        }
    }

    /// The approximate size of the request's frame in bytes, never too small.
    package var estimatedSize: Int {
        let head = ClientProtocol.headSize + 16 + (trace == nil ? 0 : 25)
        switch kind {
        case .propose(let bytes), .query(let bytes, _), .translate(let bytes, _): return head + bytes.count
        case .proposeInSession(let bytes, _): return head + 32 + bytes.count
        case .proposeWithKey(let bytes, let key): return head + 1 + key.bytes.count + bytes.count
        case .openStream(let bytes, _): return head + 16 + bytes.count
        case .openSession, .closeSession, .logTime, .nextStreamPart, .streamProgress, .closeStream: return head + 16
        case .call(let call): return head + 2 + call.name.utf8.count + call.body.count
        case .gateway(let request): return head + 3 + request.gateway.utf8.count + request.body.count
        case .backupChunk, .entries, .cancel, .unsupported: return head + 32
        }
    }
}
