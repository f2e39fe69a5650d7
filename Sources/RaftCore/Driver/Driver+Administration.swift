import RaftMembership
import RaftTracing

extension Driver {
    /// Starts a call. Any thread may call this.
    /// - Returns: The identifier for `Input.callGivenUp`.
    @discardableResult
    package func submit(_ call: AdminCall, as id: CallID? = nil) -> CallID {
        let id = id ?? CallID(rawValue: mailbox.makeID())
        post(.call(id, call))
        return id
    }

    func begin(_ call: AdminCall, as id: CallID) {
        if let failure { return call.completion(.failure(failureForCalls(failure))) }
        guard calls.administration.count(where: { $0.call.code == call.code }) < 64 else {
            return call.completion(.failure(.tooManyCalls))
        }
        calls.administration.append((id, call))
        if let spans, let trace = call.trace { spans.changeBegan(id, trace) }
        let input = call.input(id)
        switch input {
        case .bootstrapRequested(_, let members) where directory.configured.isEmpty:
            let addresses = members.map { ($0.id, $0.addresses) }
            setMemberAddresses(Dictionary(addresses, uniquingKeysWith: { first, _ in first }))
        case .changeRequested(_, let request): if testAddresses(of: request, for: id) { return }
        case .snapshotRequested:
            // The caller relies on the snapshot that it gets, and a file may have been harmed since it was written.
            if let current = engine.currentSnapshot, storage.log.place != nil, let builder = snapshotWork.builder {
                return builder.verify(current, then: input)
            }
        default: break
        }
        step(input)
    }

    func callEnded(_ id: CallID, _ outcome: CallOutcome) {
        if id == Self.addressRepair { post(.peer(.addressesRecorded)) }
        guard let position = calls.administration.firstIndex(where: { $0.id == id }) else { return }
        let call = calls.administration.remove(at: position).call
        let failure: RaftError? =
            switch outcome {
            case .failed(let reason): RaftError(call.code, reason)
            case .rejected(let why): error(for: why)
            case .unknown(let reason): RaftError(.unknown, reason)
            case .formed, .changed, .transferred, .snapshotTaken: nil
            }
        spans?.changeEnded(id, failure?.message)
        call.completion(failure.map { .failure($0) } ?? .success(outcome))
    }
}
