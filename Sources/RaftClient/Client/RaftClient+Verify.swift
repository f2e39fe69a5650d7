public import RaftCore
import RaftMembership

extension RaftClient {
    /// Compares the states of all members, to find a state machine that is not deterministic, or a changed database
    /// (rule C16).
    ///
    /// The leader appends one entry. Each member computes a digest of its state there, while it goes on with its work.
    /// A member whose state differs records `raft.state.differs`, and sets the metric `raft_state_differs`. One
    /// endpoint is enough, because members relay the requests. With TLS the client needs the role *operate*.
    ///
    /// - Parameter timeout: The longest wait for members that still apply entries or compute their digests.
    /// - Throws: `RaftError` if the entry cannot be committed, or `cancelled`. A member that fails is not compared.
    public func verify(timeout: Duration = .seconds(300)) async throws(RaftError) -> StateComparison {
        let (index, membership) = try await perform(ClientRequest(.verify)) { $0.verifying }
        let deadline = ContinuousClock.now + timeout
        let digests = await withTaskGroup(of: (NodeID, StateDigest).self) { group in
            for node in membership.members.filter({ !$0.isWitness }).map(\.member.id) {
                group.addTask { (node, await self.digest(DigestRequest(node: node, index: index), until: deadline)) }
            }
            return await group.reduce(into: [NodeID: StateDigest]()) { $0[$1.0] = $1.1 }
        }
        let reports = (try? await clusterView())?.reports ?? []
        guard !Task.isCancelled else { throw RaftError(.cancelled, "the comparison was cancelled") }
        let comparison = StateComparison(index: index, membership: membership, digests: digests, reports: reports)
        await withDiscardingTaskGroup { group in
            for (node, verdict) in comparison.verdicts {
                group.addTask { _ = await self.digest(DigestRequest(node: node, index: index, verdict: verdict)) }
            }
        }
        return comparison
    }

    private func digest(_ request: DigestRequest, until deadline: ContinuousClock.Instant) async -> StateDigest {
        var pause = Duration.milliseconds(5)
        while true {
            let digest = await digest(request)
            guard case .pending = digest, .now < deadline, (try? await Task.sleep(for: pause)) != nil else {
                return digest
            }
            pause = min(pause * 2, .milliseconds(500))
        }
    }

    private func digest(_ request: DigestRequest) async -> StateDigest {
        do {
            // A member answers at once. One that is down must not use up a timeout that was meant for long calls.
            let timeout = min(options.timeout, .seconds(5))
            return try await perform(ClientRequest(.digest(request)), timeout: timeout) { $0.digest }
        } catch {
            return .missing("it has not answered: \(error.message)")
        }
    }
}
