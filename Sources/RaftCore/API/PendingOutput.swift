/// The outcome of a command that was submitted, and may still be in flight. See ``Replicated/submit(_:)``.
///
/// ```swift
/// var pending: [PendingOutput<Int>] = []
/// for amount in amounts {
///     pending.append(try await counter.submit(amount))
/// }
/// for output in pending {
///     print(try await output.value)
/// }
/// ```
///
/// Dropping it does not cancel the command.
public struct PendingOutput<Output: Sendable>: Sendable {
    @usableFromInline
    enum Source: Sendable {
        case node(SubmittedProposal<Output>)
        /// It is indirect, so that the whole value is one reference.
        indirect case other(@Sendable () async throws(RaftError) -> Output)
    }

    @usableFromInline let source: Source

    /// Creates the outcome of a command of your own ``Replicated`` type.
    /// - Parameter value: Waits for the outcome. It is called for each use of ``value``.
    public init(_ value: @escaping @Sendable () async throws(RaftError) -> Output) { source = .other(value) }

    @inlinable
    init(of proposal: SubmittedProposal<Output>) { source = .node(proposal) }

    /// The output of the command, once it is applied. Any number of tasks may wait for it.
    ///
    /// If the task is cancelled before the outcome is known, it throws `cancelled`, and the command continues.
    /// - Throws: `RaftError`, as ``Replicated/propose(_:)`` does.
    @inlinable
    public var value: Output {
        get async throws(RaftError) {
            switch source {
            case .other(let value): return try await value()
            case .node(let proposal):
                if !proposal.isCompleted {
                    try await proposal.wait()
                }
                try proposal.checkSuccess()
                return proposal.output
            }
        }
    }
}
