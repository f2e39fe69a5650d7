import RaftDaemon

// The examples of the guide "Running a node in a server". They need no import but that of RaftDaemon.

private struct Tally: StateMachine, Codable {
    func apply(_ amount: Int, at entry: EntryPosition) -> Int { amount }
}

private func serve(makeApplication: @escaping @Sendable (EmbeddedNode<Tally>) -> any Service) async {
    do {
        try await withRaft(Tally(), settings: .environment(prefix: "TALLY_RAFT")) { node in
            let application = makeApplication(node)
            try await ServiceGroup(services: [application], gracefulShutdownSignals: [.sigterm, .sigint]).run()
        }
    } catch {
        exitProcess(reporting: error)
    }
}

private func settingsOfTest(in folder: String) -> RaftSettings {
    let settings = RaftSettings(overrides: [
        "node.id": "1", "storage.module": "memory", "members": "1=unix:\(folder)/1.sock",
        "bootstrap": "true", "raft.bootstrapDelay": "0s",
    ])
    return settings
}

private func sendReport(fencedBy term: Term) async throws {}

private func makeReports(_ raft: some RaftNode<Tally>) -> any Service {
    let reports = raft.whileLeading { term in
        while true {
            try await sendReport(fencedBy: term)
            _ = try await raft.propose(1, ifTermIs: term)
            try await Task.sleep(for: .seconds(60))
        }
    }
    return reports
}

private func answerProbe(of node: EmbeddedNode<Tally>) -> (status: Int, body: String) {
    let probe = node.readiness
    return (status: probe.isPassing ? 200 : 503, body: probe.reason)
}

private func health(of node: EmbeddedNode<Tally>) async -> (answersReads: Bool, mayRestart: Bool) {
    let status = await node.status()
    let answersReads = status.standing.serves
    let mayRestart = status.assessment.canLose > 0
    return (answersReads, mayRestart)
}

private func replay() throws {
    typealias Stock = Tally
    try RaftArchive(at: "archive").replay(Stock())
}
