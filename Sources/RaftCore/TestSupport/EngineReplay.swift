/// A second engine that gets only the arguments, inputs and times of a node's engine, and must have the same effects.
///
/// It diverges if anything else changes the node's engine, or if the engine depends on anything else.
package struct EngineReplay {
    private var engine: RaftEngine
    /// The numbers of effects that the node's engine had after its last step. Each list may be drained by now.
    private var pending = (orders: 0, messages: 0, writes: 0)

    package init(_ arguments: EngineArguments) { engine = RaftEngine(arguments) }

    /// Repeats the step that `original` has just made. Returns how the results diverge; nil if they are equal.
    package mutating func divergence(from original: RaftEngine, after input: Input) -> String? {
        engine.step(input, at: original.now)
        let actual = original.effects
        defer {
            pending = (actual.orders.count, actual.messages.count, actual.writes.count)
            engine.effects.removeAll()
        }
        guard engine.nextDeadline == original.nextDeadline, engine.leaseEnd == original.leaseEnd else {
            return "the replay has another deadline or lease"
        }
        return Self.compare(actual.orders, engine.effects.orders, pending: pending.orders)
            ?? Self.compare(actual.messages, engine.effects.messages, pending: pending.messages)
            ?? Self.compare(actual.writes, engine.effects.writes, pending: pending.writes)
    }

    private static func compare<Item: Equatable>(_ actual: [Item], _ replayed: [Item], pending: Int) -> String? {
        let earlier = actual.count - replayed.count
        if earlier == 0 || earlier == pending, actual.dropFirst(earlier).elementsEqual(replayed) { return nil }
        return "the engine has \(actual), but its replay \(replayed)"
    }
}
