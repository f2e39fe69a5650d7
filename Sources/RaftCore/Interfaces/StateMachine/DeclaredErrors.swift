/// The error types of a state machine that are refusals, like ``CommandRefused`` (rule C7).
///
/// A refusal must be the same on every node, so only the state machine's author can say which errors are refusals. A
/// `Codable` type in the `throws` of `apply` or `answer` says so. That an error merely is `Codable` does not: a
/// library may throw such an error on one member alone. So may the database of a stored state machine, which
/// therefore declares none.
package struct DeclaredErrors: Sendable {
    private typealias RefusalType = any (Codable & Error).Type

    private var ofApply: RefusalType?
    private var ofAnswer: RefusalType?

    /// Creates the value for a state machine that declares no refusals.
    package init() {}

    fileprivate init<Machine: StateMachine>(of _: Machine.Type) {
        guard !(Machine.self is any StoredStateMachine.Type) else { return }
        ofApply = Self.refusalType(Machine._ApplyError.self)
        ofAnswer = Self.refusalType(Machine._AnswerError.self)
    }

    /// Returns an error of `apply` as a refusal; nil unless it has the declared type.
    package func refusal(ofCommand error: any Error) -> CommandRefused? { Self.refusal(error, as: ofApply) }

    /// Returns an error of `answer` as a refusal; nil unless it has the declared type.
    package func refusal(ofQuery error: any Error) -> CommandRefused? { Self.refusal(error, as: ofAnswer) }

    private static func refusalType(_ declared: any Error.Type) -> RefusalType? {
        // A program may add the conformance to `StorageError`, which remains local to one member.
        declared == StorageError.self ? nil : declared as? RefusalType
    }

    private static func refusal(_ error: any Error, as type: RefusalType?) -> CommandRefused? {
        func refusal<Value: Codable & Error>(as _: Value.Type) -> CommandRefused? {
            (error as? Value).map { CommandRefused($0) }
        }
        guard let type else { return nil }
        return refusal(as: type)
    }
}

extension StateMachine {
    /// The declared errors of the state machine itself, or of the one that it wraps.
    package var declaredErrors: DeclaredErrors {
        (self as? any StateMachineWrapper)?.wrappedErrors ?? DeclaredErrors(of: Self.self)
    }

    /// Returns the answer to a query, and throws a declared error as ``CommandRefused``.
    package func answerOrRefuse(_ query: Query) throws -> Answer {
        do { return try answer(query) } catch { throw declaredErrors.refusal(ofQuery: error) ?? error }
    }
}
