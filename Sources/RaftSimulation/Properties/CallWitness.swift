/// Fails the run if a living process releases the callback of a call without having called it (rules W1, R3).
///
/// The callback captures the witness. So a dropped caller shows at once, wherever it has waited, and before a crash
/// could excuse it.
///
/// Unchecked, because a simulation is confined to one thread.
final class CallWitness: @unchecked Sendable {
    private let process: SimulatedProcess
    private let invoked: UInt64
    private var isAnswered = false

    init(at process: SimulatedProcess) {
        self.process = process
        invoked = process.cluster.elapsed
    }

    deinit {
        guard !isAnswered, !process.isDead else { return }
        process.cluster.world.fail(
            "W1", "node \(process.node.id) drops a call made at \(invoked / 1_000_000) ms without an answer")
    }

    func recordAnswer() { isAnswered = true }
}
