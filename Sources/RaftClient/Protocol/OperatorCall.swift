package import RaftCore

/// A call of an operator. The frame `call` carries its name, and the value as JSON.
///
/// Each call has a file in the folder `Operations`. A node answers the calls that `OperatorCalls.serve` has named. The
/// names of the properties are part of the protocol, so a property that a later release adds must be optional.
package protocol OperatorCall: Codable, Sendable {
    associatedtype Reply: Codable, Sendable

    /// The name in the frame, in traces, and in the metric `raft_client_requests_total`.
    static var name: String { get }
    static var policy: CallPolicy { get }

    /// The node that a client asks for this value. Default: that of `policy`.
    var target: CallPolicy.Target { get }
    /// Whether the audit log gets this value as JSON. Default: if the call needs the role `operate`.
    var isAudited: Bool { get }
    /// Throws if a decoded value is not allowed, and the node does not check that anyway. Default: does nothing.
    func validate() throws(RaftError)
}

extension OperatorCall {
    package var target: CallPolicy.Target { Self.policy.target }
    package var isAudited: Bool { Self.policy.role == .operate }
    package func validate() throws(RaftError) {}
}

/// The rules by which clients and nodes treat a call.
package struct CallPolicy: Hashable, Sendable {
    /// The node that a client asks.
    package enum Target: Sendable {
        /// The first endpoint that answers.
        case anyNode
        /// The leader if the client knows it. Other nodes answer too.
        case leaderIfKnown
        /// The leader. Other nodes relay the call, or name the leader.
        case leader
    }

    /// The load that a call puts on a node.
    package enum Cost: Sendable {
        case low
        /// The node makes a report, so a connection has only 16 such calls in progress.
        case report
        /// The report is also large, so the call is rejected while clients have too many unread answers.
        case largeReport
    }

    /// The role that the owner of the client's certificate needs.
    package var role: ClientRole
    package var target: Target
    /// Whether the call may take effect without an answer. A client then reports the outcome *unknown*, and does not
    /// retry it. It retries all other calls, unless they are slow.
    package var isChange: Bool
    /// Whether the answer may take so long that silence does not mean a fault. A client then waits until its deadline.
    package var isSlow: Bool
    package var cost: Cost

    package init(
        role: ClientRole, target: Target = .anyNode, isChange: Bool = false, isSlow: Bool = false, cost: Cost = .low
    ) {
        self.role = role
        self.target = target
        self.isChange = isChange
        self.isSlow = isSlow
        self.cost = cost
    }
}

/// An `OperatorCall` as its frame has it.
package struct EncodedCall: Hashable, Sendable {
    package let name: String
    package let body: [UInt8]
    /// The policy, which is not in the frame. A node looks it up by the name, and does not trust the client.
    package var policy = CallPolicy(role: .operate, isChange: true)

    package init(name: String, body: [UInt8]) {
        self.name = name
        self.body = body
    }

    package init<Call: OperatorCall>(_ call: Call) {
        self.init(name: Call.name, body: WireJSON.encode(call))
        policy = Call.policy
        policy.target = call.target
    }

    /// Returns the call. This can take a millisecond, so do not call it on the driver's thread.
    /// - Throws: `RaftError` with the outcome *rejected* if the body is too large or not valid.
    package func decode<Call: OperatorCall>(as _: Call.Type) throws(RaftError) -> Call {
        let limit = ClientProtocol.maximumCallBytes
        guard body.count <= limit else {
            throw RaftError(.tooLarge, "the call '\(name)' has \(body.count) bytes, but at most \(limit) are allowed")
        }
        let call: Call
        do { call = try WireJSON.decode(Call.self, from: body) } catch {
            throw RaftError(.refused, "the call '\(name)' is not valid: \(error)", outcome: .rejected)
        }
        try call.validate()
        return call
    }

    /// Returns whether two calls have the same frame.
    package static func == (lhs: EncodedCall, rhs: EncodedCall) -> Bool { lhs.name == rhs.name && lhs.body == rhs.body }

    package func hash(into hasher: inout Hasher) { hasher.combine(name) }
}

extension RaftClient {
    /// Sends a call, and returns its reply.
    package func call<Call: OperatorCall>(_ call: Call) async throws(RaftError) -> Call.Reply {
        try await perform(.call(call)) { $0.reply(to: Call.self) }
    }
}
