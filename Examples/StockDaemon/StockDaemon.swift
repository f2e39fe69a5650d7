import RaftDaemon

/// A daemon that can run each release of the state machine. The setting `machine.module` chooses one.
@main struct StockDaemon: Daemon {
    static let modules: [RaftModule] = [
        .machine("first") { _ in First.Stock() },
        .machine("second") { _ in Second.Stock() },
        .machine("third") { _ in Third.Stock() },
    ]
}
