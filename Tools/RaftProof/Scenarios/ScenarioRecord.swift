package import RaftSimulation

/// One operation of a scenario's history. Times are nanoseconds of the cluster's clock.
package struct ScenarioRecord: Hashable, Sendable {
    /// The client. It has one operation in progress at a time.
    package var process: Int
    package var operation: ScenarioOperation
    package var outcome: ScenarioOutcome
    /// The time of the call, before any effect.
    package var invoked: UInt64
    /// The time when the client got the outcome.
    package var returned: UInt64

    package init(
        process: Int, operation: ScenarioOperation, outcome: ScenarioOutcome, invoked: UInt64, returned: UInt64
    ) {
        self.process = process
        self.operation = operation
        self.outcome = outcome
        self.invoked = invoked
        self.returned = returned
    }

    /// The operation for the linearizability checker. Nil for a write that was rejected and for a read without an
    /// answer, because they prove nothing.
    package var historyOperation: HistoryOperation? {
        let action: HistoryOperation.Action
        switch (operation, outcome) {
        case (_, .rejected), (.get, .unknown), (.get, .done), (.get, .refused): return nil
        case (.get, .value(let value)): action = .read(value)
        case (.put(_, let value), _): action = .write(value)
        case (.delete, _): action = .write(nil)
        case (.compareAndSet(_, let expected, let new), let outcome):
            action = .compareAndSet(expected: expected, new: new, succeeded: outcome != .refused)
        }
        return HistoryOperation(
            process: process, key: operation.key, action: action, invoked: invoked,
            returned: outcome.isAnswer ? returned : nil)
    }
}
