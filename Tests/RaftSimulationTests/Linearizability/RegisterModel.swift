import RaftSimulation

/// A register as a specification for the plain search, to verify the faster one of `LinearizabilityChecker`.
struct RegisterModel: SequentialModel {
    /// Returns the result of the plain search for the operations on one key.
    static func search(_ operations: [HistoryOperation], initial: String? = nil) -> SearchOutcome {
        LinearizabilitySearch(RegisterModel(initialState: initial.map { Array($0.utf8) }))
            .run(operations.map { TimedOperation($0, invoked: $0.invoked, returned: $0.returned) })
    }

    /// The bytes of the value before the first operation; `nil` when there is none.
    let initialState: [UInt8]?

    func apply(_ operation: HistoryOperation, to state: [UInt8]?) -> [UInt8]?? {
        switch operation.action {
        case .read(let value):
            return operation.returned == nil || bytes(value) == state ? .some(state) : .none
        case .write(let value):
            return .some(bytes(value))
        case .compareAndSet(let expected, let new, let succeeded):
            let matches = bytes(expected) == state
            guard operation.returned == nil || matches == succeeded else { return .none }
            return .some(matches ? bytes(new) : state)
        }
    }

    func isReadOnly(_ operation: HistoryOperation) -> Bool {
        switch operation.action {
        case .read: true
        case .write: false
        case .compareAndSet(_, _, let succeeded): !succeeded && operation.returned != nil
        }
    }

    private func bytes(_ value: String?) -> [UInt8]? { value.map { Array($0.utf8) } }
}
