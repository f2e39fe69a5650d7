import RaftService

// The examples of the guide "Running a node in a server". They need no import but that of RaftService.

private struct Tally: StateMachine, Codable {
    func apply(_ amount: Int) -> Int { amount }
}

private func serve(_ id: NodeID, of members: [NodeID: String], at address: String, application: any Service)
    async throws
{
    let raft = try await Raft.start(
        Tally(), as: id, storage: .lmdb(at: "data"), transport: .unix(listeningOn: address))
    let services: [any Service] = [RaftService(raft, bootstrap: members, admin: "unix:admin.sock"), application]
    try await ServiceGroup(services: services, gracefulShutdownSignals: [.sigterm, .sigint]).run()
}

private func sendReport(fencedBy term: Term) async throws {}

private func makeReports(_ raft: Raft<Tally>) -> any Service {
    let reports = raft.whileLeading { term in
        while true {
            try await sendReport(fencedBy: term)
            _ = try await raft.propose(1, ifTermIs: term)
            try await Task.sleep(for: .seconds(60))
        }
    }
    return reports
}

private func answerProbe(of service: RaftService<Tally>) -> (status: Int, body: String) {
    let probe = service.readiness
    return (status: probe.isPassing ? 200 : 503, body: probe.reason)
}

private func health(of raft: Raft<Tally>) async -> (answersReads: Bool, mayRestart: Bool) {
    let status = await raft.status()
    let answersReads = status.standing.serves
    let mayRestart = status.assessment.canLose > 0
    return (answersReads, mayRestart)
}

private func underSystemd(_ raft: Raft<Tally>, members: [NodeID: String]) -> any Service {
    var options = RaftServiceOptions()
    options.usesSystemd = true
    let service = RaftService(raft, bootstrap: members, options: options)
    return service
}

private func replay() throws {
    typealias Stock = Tally
    try RaftArchive(at: "archive").replay(Stock())
}
