package import RaftMembership
package import RaftTracing

/// An administrative call: bootstrap, membership change, leadership transfer or snapshot.
///
/// Its completion runs once, usually on the driver's queue, and must not block.
package struct AdminCall: Sendable {
    package typealias Completion<Value> = @Sendable (Result<Value, RaftError>) -> Void

    /// The error code of a failed call. It also tells the kinds of calls apart.
    let code: RaftError.Code
    /// The trace that the call belongs to; nil if it is not traced.
    let trace: TraceContext?
    /// Returns the input that asks the engine.
    let input: @Sendable (CallID) -> Input
    let completion: Completion<CallOutcome>

    /// - Parameter value: Returns the result in the outcome of a call that has succeeded.
    private init<Value>(
        _ code: RaftError.Code, trace: TraceContext? = nil, input: @escaping @Sendable (CallID) -> Input,
        completion: @escaping Completion<Value>, value: @escaping @Sendable (CallOutcome) -> Value?
    ) {
        self.code = code
        self.trace = trace
        self.input = input
        self.completion = { result in
            completion(
                result.map { outcome in
                    guard let value = value(outcome) else {
                        preconditionFailure("\(outcome) ends another kind of call")
                    }
                    return value
                })
        }
    }

    static func bootstrap(_ members: [NodeID: [String]], _ completion: @escaping Completion<ClusterID>) -> Self {
        let members = members.map { FormationMember(id: $0.key, addresses: $0.value) }.sorted { $0.id < $1.id }
        return Self(.formation, input: { .bootstrapRequested($0, members) }, completion: completion) {
            if case .formed(let cluster) = $0 { cluster } else { nil }
        }
    }

    package static func change(
        _ request: ChangeRequest, trace: TraceContext? = nil, _ completion: @escaping Completion<LoggedMembership>
    ) -> Self {
        Self(.changeRejected, trace: trace, input: { .changeRequested($0, request) }, completion: completion) {
            if case .changed(let logged) = $0 { logged } else { nil }
        }
    }

    package static func transfer(to target: NodeID?, givesUp: Bool, _ completion: @escaping Completion<NodeID>) -> Self
    {
        Self(.transferFailed, input: { .transferRequested($0, to: target, givesUp: givesUp) }, completion: completion) {
            if case .transferred(let leader) = $0 { leader.id } else { nil }
        }
    }

    package static func snapshot(
        compacts: Bool, notAfter: LogIndex? = nil,
        _ completion: @escaping Completion<(snapshot: Snapshot, purged: LogIndex)>
    ) -> Self {
        let input = { @Sendable id in Input.snapshotRequested(id, compacts: compacts, notAfter: notAfter) }
        return Self(.snapshotFailed, input: input, completion: completion) {
            if case .snapshotTaken(let snapshot, let purged) = $0 { (snapshot, purged) } else { nil }
        }
    }

    /// Whether the call may still take effect on other nodes after this one has stopped.
    var outlivesNode: Bool { code == .changeRejected || code == .transferFailed }
}
