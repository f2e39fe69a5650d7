import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform

extension RaftClientService {
    func serveCalls(in calls: inout OperatorCalls) {
        calls.serve(GetStatus.self) { _ in await self.reports.status.get() }
        calls.serve(GetMembers.self) { _ in await self.reports.status.get().membership }
        calls.serve(GetMetrics.self) { _ in await self.reports.texts.get() }
        calls.serve(GetClusterView.self) { _ in try await self.supervisor.survey() }
        calls.serve(Bootstrap.self) {
            try await self.founders.bootstrap(self.raft, with: self.supervisor, named: $0.addresses)
        }
        calls.serve(ChangeMembership.self) {
            try await self.raft.changeAwaitingOutcome($0.changes, ifMembershipIs: $0.expected)
        }
        calls.serveToCompletion(TransferLeadership.self) { try await self.raft.transferLeadership(to: $0.node) }
        calls.serveToCompletion(TakeSnapshot.self) { call in
            let status = await self.raft.status()
            if call.needsLeader, status.role != .leader { throw status.notLeaderError }
            // An archiver asks only a few times a second, so it always lacks the latest entries.
            let archived = self.supervisor.archive.storedIndex
            return .init(try await self.raft.takeSnapshot(compacting: call.compacts, notAfter: archived))
        }
        calls.serve(BeginBackup.self) { try await self.offerBackup(isStale: $0.isStale) }
        calls.serve(ReportArchive.self) { report in
            let status = await self.raft.status()
            guard status.role == .leader else { throw status.notLeaderError }
            guard report.cluster == status.cluster else {
                throw RaftError(.refused, "the archive belongs to cluster \(report.cluster)", outcome: .rejected)
            }
            self.supervisor.archive.record(
                report, term: status.term, commitIndex: status.commitIndex,
                timeOfDay: WallClock.nanoseconds() / 1_000_000)
            return .init()
        }
        calls.serveToCompletion(RequestDigests.self) { request in
            .init(
                index: try await self.raft.requestDigests(isRetest: request.isRetest == true),
                membership: await self.raft.status().membership)
        }
        calls.serve(KeepState.self) { call in
            guard case .askNewLeader = try await self.callOnLeader(.keepState(of: call.node)) else {
                return .init(isKept: true)
            }
            return .init(isKept: false)
        }
        calls.serve(ClearDivergence.self) { _ in
            _ = try await self.callOnLeader(.clearDivergence)
            return .init()
        }
        calls.serve(SkipEntry.self) { call in
            let reply = try await self.callOnLeader(.skipEntry(call.index, call.goal, acceptsLoss: call.acceptsLoss))
            guard case .skipped(let needRestart) = reply else { preconditionFailure("a skip names its restarts") }
            return .init(needRestart: needRestart)
        }
        calls.serveToCompletion(SwitchLibrary.self) {
            try await self.raft.changeLibrary(to: $0.library)
            return .init()
        }
    }

    /// Carries out a procedure. Any other node than the leader redirects the client first, and spares it a survey.
    private func callOnLeader(_ call: Supervisor.Call) async throws(RaftError) -> Supervisor.Reply {
        let status = await raft.status()
        guard status.role == .leader else { throw status.notLeaderError }
        return try await supervisor.call(call)
    }
}
