import Synchronization

/// A load whose clients run in tasks of their own, for clusters in real time. A started load must be stopped.
package final class RunningLoad: Sendable {
    /// Tells clients to stop after their current operation.
    private let end = StopSign()
    private let tasks: [Task<Void, Never>]

    /// - Parameters:
    ///   - load: the operations of the clients.
    ///   - clients: each client with the function that performs an operation for it and records it.
    package init(
        _ load: ScenarioLoad,
        _ clients: [(plan: LoadClient, perform: @Sendable (ScenarioOperation) async -> ScenarioOutcome)]
    ) {
        let end = end
        tasks = clients.map { client in
            Task {
                var plan = client.plan
                while !end.isSet {
                    let operation = plan.next()
                    plan.ended(operation, await client.perform(operation))
                    try? await Task.sleep(nanoseconds: load.pause)
                }
            }
        }
    }

    /// Returns when every client has ended its operation.
    package func stop() async {
        end.set()
        for task in tasks { await task.value }
    }
}

private final class StopSign: Sendable {
    private let flag = Atomic<Bool>(false)
    var isSet: Bool { flag.load(ordering: .acquiring) }
    func set() { flag.store(true, ordering: .releasing) }
}
