/// An operation of any kind with the times of its call and return.
public struct TimedOperation<Operation> {
    /// The call with its result.
    public var operation: Operation
    /// The time of the call, from any clock or counter that all callers share.
    public var invoked: UInt64
    /// The time of the return, or `nil` if the outcome is unknown: the operation may take effect at any time after
    /// ``invoked``, or never.
    public var returned: UInt64?

    /// An operation and its two times. One that returned before it was called is taken as returned when it was called.
    public init(_ operation: Operation, invoked: UInt64, returned: UInt64?) {
        self.operation = operation
        self.invoked = invoked
        self.returned = returned.map { max($0, invoked) }
    }
}

extension TimedOperation: Sendable where Operation: Sendable {}
