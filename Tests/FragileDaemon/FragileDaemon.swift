import RaftDaemon

/// The state machine of `CounterDaemon` with a mistake: it crashes when the total becomes too large.
struct Counter: StateMachine, Codable {
    private(set) var total = 0

    mutating func apply(_ amount: Int) throws -> Int {
        total += amount
        return total
    }
}

@main struct FragileDaemon: Daemon {
    static let modules: [RaftModule] = [.machine("counter") { _ in Counter() }]
}
