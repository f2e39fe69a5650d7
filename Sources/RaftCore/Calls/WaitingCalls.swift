/// Calls of one kind that wait for the engine's answer, by number. The list is bounded. A call is removed when it is
/// answered, so that it is answered only once.
struct WaitingCalls<Value> {
    typealias Completion = @Sendable (Result<Value, RaftError>) -> Void

    private static var limit: Int { 64 }

    private var waiting: [UInt64: Completion] = [:]
    private var last: UInt64 = 0

    /// Adds a call and returns its number; nil if too many calls are waiting.
    mutating func add(_ completion: @escaping Completion) -> CallID? {
        guard waiting.count < Self.limit else { return nil }
        last += 1
        waiting[last] = completion
        return CallID(rawValue: last)
    }

    mutating func take(_ id: CallID) -> Completion? { waiting.removeValue(forKey: id.rawValue) }

    /// Removes and returns all calls, in the order of their arrival.
    mutating func takeAll() -> [Completion] {
        defer { waiting = [:] }
        return waiting.sorted { $0.key < $1.key }.map(\.value)
    }
}
