public import RaftCore
public import RaftTesting

/// The operations of clients on a simulated cluster, and a check of what they saw.
///
/// Write one for a state machine of your own: see <doc:Simulating>.
public protocol Workload<Machine>: SendableMetatype {
    associatedtype Machine: StateMachine
    /// An operation that a client requests.
    associatedtype Operation: Sendable
    /// The answer to an operation.
    associatedtype Answer: Sendable

    /// Returns the state machine before any command. It must keep its state in memory.
    func makeMachine() -> Machine

    /// Starts actors and observers, before the first operation. Default: does nothing.
    ///
    /// A workload that shares state with them is best a class.
    mutating func start(in world: SimulatedWorld<Machine>)

    /// Returns the next operation of a client. Use only `random` for random choices.
    mutating func nextOperation(of client: Int, using random: inout SeededRandom) -> Operation

    /// Returns the command to propose, or nil if the operation only reads.
    func command(for operation: Operation) -> Machine.Command?

    /// Returns the client's answer from the state machine's output.
    func answer(to operation: Operation, output: Machine.Output) -> Answer

    /// Returns the client's answer if the state machine has refused the command. Default: nil, for no answer.
    func answer(to operation: Operation, refusal: RaftError) -> Answer?

    /// Returns the answer to an operation that only reads.
    func answer(to operation: Operation, reading machine: Machine) -> Answer

    /// Checks what all clients saw. Rejected operations are left out, because they never took effect.
    /// - Throws: a one-line description of the violation.
    func check(_ history: [WorkloadRecord<Operation, Answer>]) throws
}

extension Workload {
    public mutating func start(in world: SimulatedWorld<Machine>) {}
    public func answer(to operation: Operation, refusal: RaftError) -> Answer? { nil }
}

/// One operation of one client.
public struct WorkloadRecord<Operation: Sendable, Answer: Sendable>: Sendable {
    public var client: Int
    public var operation: Operation
    /// The answer; nil if the client never got one. The operation may have taken effect, may still do so, or may
    /// never.
    public var answer: Answer?
    /// The time of the call, in simulated nanoseconds.
    public var invoked: UInt64
    /// The time of the answer, in simulated nanoseconds; nil if there is none.
    public var returned: UInt64?

    /// Returns the record with another type of answer, for a workload that passes it on to another one.
    package func mapAnswer<Other>(_ transform: (Answer) -> Other) -> WorkloadRecord<Operation, Other> {
        WorkloadRecord<Operation, Other>(
            client: client, operation: operation, answer: answer.map(transform), invoked: invoked, returned: returned)
    }
}
