import RaftCore

extension StateMachine {
    /// The output of a command, or its refusal.
    typealias Outcome = Result<Output, CommandRefused>

    /// Applies a command and returns a refusal as a value.
    /// - Throws: any other error of the state machine.
    mutating func outcome(of command: Command, at entry: EntryPosition) throws -> Outcome {
        do {
            return .success(try apply(command, at: entry))
        } catch {
            return .failure(try refusal(for: error))
        }
    }

    /// Returns an error of `apply` as a refusal (rule C7).
    /// - Throws: the error itself, if a node would halt.
    func refusal(for error: any Error) throws -> CommandRefused {
        guard let refusal = error as? CommandRefused ?? declaredErrors.refusal(ofCommand: error) else { throw error }
        return refusal
    }

    /// Compares outcomes. Outputs that are not `Equatable` are compared by their encodings.
    static func areEqual(_ one: Outcome, _ other: Outcome) -> Bool {
        switch (one, other) {
        case (.success(let one), .success(let other)):
            func isSame<Value: Equatable>(_ one: Value) -> Bool { one == other as? Value }
            if let one = one as? any Equatable { return isSame(one) }
            return (try? encoded(output: one)) == (try? encoded(output: other))
        case (.failure(let one), .failure(let other)): return one == other
        default: return false
        }
    }
}
