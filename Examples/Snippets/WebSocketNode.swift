import RaftDaemon
import RaftDaemonWebSocket

// The example of `withRaft` in the guide "Members behind an HTTP proxy".

private struct Orders: StateMachine, Codable {
    func apply(_ amount: Int, at entry: EntryPosition) -> Int { amount }
}

private func startBehindProxy(serve: @escaping @Sendable (EmbeddedNode<Orders>) async throws -> Void) async throws {
    try await withRaft(Orders(), settings: .file("/etc/orders/raft.yaml"), modules: [.webSocket]) { node in
        try await serve(node)
    }
}
