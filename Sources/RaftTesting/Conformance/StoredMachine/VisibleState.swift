import RaftCore

/// Everything that can be seen of a stored state machine between two transactions.
struct VisibleState: Sendable {
    /// The state that a reader sees, and then the answer to each query.
    var reads: [ReadResult]
    /// The deadline and the encoded command of the next timer.
    var timer: ReadResult
    var digest: [UInt8]

    /// Returns the first difference in words; nil if there is none.
    func difference(from expected: VisibleState) -> String? {
        if let difference = reads.difference(from: expected.reads) { return difference }
        if timer != expected.timer { return "the timer is \(timer) instead of \(expected.timer)" }
        return digest == expected.digest ? nil : "`writeForDigest` writes other bytes for the same state"
    }
}

/// The result of a read or a query. All errors count as equal, because their texts may name files.
struct ReadResult: Equatable, Sendable, CustomStringConvertible {
    private let value: (any Equatable & Sendable)?
    private let shown: any Sendable

    /// - Parameter read: Returns the value to compare, and the one for messages.
    init(_ read: () throws -> (value: any Equatable & Sendable, shown: any Sendable)) {
        do {
            let result = try read()
            value = result.value
            shown = result.shown
        } catch {
            value = nil
            shown = "the error “\(error)”"
        }
    }

    var isError: Bool { value == nil }
    var description: String { String("\(shown)".prefix(500)) }

    static func == (one: ReadResult, other: ReadResult) -> Bool {
        guard let first = one.value, let second = other.value else { return one.isError == other.isError }
        func isSame<Value: Equatable>(_ first: Value) -> Bool { first == second as? Value }
        return isSame(first)
    }
}

extension [ReadResult] {
    /// Returns the first difference in words; nil if there is none.
    func difference(from expected: [ReadResult]) -> String? {
        guard let place = indices.first(where: { self[$0] != expected[$0] }) else { return nil }
        return "\(Self.name(of: place)) is \(self[place]) instead of \(expected[place])"
    }

    static func name(of place: Int) -> String { place == 0 ? "the state" : "the answer to query \(place)" }
}

extension StoredStateMachineConformance {
    /// Returns the state that `reader` shows.
    func read(from reader: Machine.Reader) -> ReadResult {
        ReadResult {
            let state = try state(reader)
            return (state, state)
        }
    }

    /// Reads the state, and asks each query. Any thread may call this.
    func reads(of machine: Machine) -> [ReadResult] {
        let seen = ReadResult {
            let state = try machine.withReader(state)
            return (state, state)
        }
        return [seen]
            + queries.map { query in
                ReadResult {
                    let answer = try machine.answer(query)
                    var bytes: [UInt8] = []
                    try Machine.encodeAnswer(answer, into: &bytes)
                    return (bytes, answer)
                }
            }
    }
}
