import RaftDaemon

// The example of `withRaft` in the README and in the guide "Embedding".

private struct Counter: StateMachine, Codable {
    func apply(_ amount: Int, at entry: EntryPosition) -> Int { amount }
}

private func startFromSettings() async throws {
    try await withRaft(Counter(), settings: .environment(prefix: "COUNTER")) { node in
        print(try await node.propose(5))
    }
}
