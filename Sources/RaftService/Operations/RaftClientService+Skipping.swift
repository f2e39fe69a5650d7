import RaftClient
import RaftCore
import RaftMembership

// Runs `SkipPolicy` for an operator, on the leader (rule C22).
extension RaftClientService {
    /// The time that members have for their promises, in nanoseconds.
    private static var promiseTimeout: UInt64 { 5_000_000_000 }

    func skipEntry(_ call: SkipEntry) async throws -> SkipEntry.Reply {
        let first = await raft.status()
        guard first.role == .leader else { throw first.notLeaderError }
        guard call.goal != .cancel else {
            if let pending = first.membership.audit.skips.request?.index, pending != call.index {
                throw RaftError(.changeRejected, "the undecided skip is that of entry \(pending): name that one")
            }
            try await cancelSkip(of: call.index, in: first.term)
            return SkipEntry.Reply(needRestart: [])
        }
        let policy = SkipPolicy(for: call.index, acceptsLoss: call.acceptsLoss)
        var deadline = raft.now + Self.promiseTimeout
        var reply = SkipEntry.Reply(needRestart: [])
        while true {
            let view = try await reports.health.survey()
            let own = view.own.status
            switch policy.step(on: own, others: view.others.map(\.status), isOverdue: raft.now >= deadline) {
            case .request(let skips):
                try await requireCommand(at: call.index)
                try await record(skips, on: own)
                deadline = raft.now + Self.promiseTimeout
            case .wait: try await Task.sleep(for: .milliseconds(100))
            case .decide(let skips):
                let statuses = view.reports.map(\.status)
                reply.needRestart = statuses.filter { $0.skipAnswer?.needsRestart == true }.map(\.node).sorted()
                guard call.goal == .skip else { return reply }
                try await record(skips, on: own)
            case .done:
                // An earlier call may have appended the decision, which is then not known to be committed.
                guard !own.isMembershipCommitted else { return reply }
                try await record(own.membership.audit.skips, on: own)
            case .reject(let reason):
                try await cancelSkip(of: call.index, in: own.term)
                throw RaftError(.changeRejected, "entry \(call.index) is not skipped, because \(reason)")
            }
        }
    }

    private func requireCommand(at index: LogIndex) async throws(RaftError) {
        let page = try await entries(from: index)
        guard page.entries.isEmpty || page.entries.kind(at: 0) != .command else { return }
        throw RaftError(.changeRejected, "entry \(index) is not a committed command, so it cannot be skipped")
    }

    /// Commits `skips`, unless the skips or the members have changed since `seen`.
    private func record(_ skips: EntrySkips, on seen: RaftStatus) async throws(RaftError) {
        try await raft.changeAudit(in: seen.term) { audit, status in
            guard audit.skips == seen.membership.audit.skips, status.membership.members == seen.membership.members
            else { return }
            audit.skips = skips
        }
    }

    private func cancelSkip(of index: LogIndex, in term: Term) async throws(RaftError) {
        var isDecided = false
        try await raft.changeAudit(in: term) { audit, _ in
            isDecided = audit.skips.decided.contains(index)
            guard audit.skips.request?.index == index else { return }
            audit.skips.request = nil
        }
        guard isDecided else { return }
        throw RaftError(.changeRejected, "entry \(index) is skipped already: propose its command again instead")
    }
}
