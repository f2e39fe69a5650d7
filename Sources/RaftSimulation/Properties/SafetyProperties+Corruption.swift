import RaftCore
import RaftMembership

// Nodes with corrupt or lost data (rules M10, D3).
extension SafetyProperties {
    /// Returns whether the node is still this member, with all the data that it ever had as that member.
    func isIntact(_ member: Member) -> Bool {
        guard let node = node(of: member), node.corruption == nil, node.disk.database.synced.corruption == nil else {
            return false
        }
        return node.disk.image.hardState?.member == member && !node.disk.isFormer(member) && !node.isRollbackPending
    }

    /// Checks that a recovered log is one that a leader had: each entry follows the one behind which it was written
    /// (§5.3, rule D3).
    func recovered(_ found: RecoveredLog, on node: SimulatedNode) {
        var before = found.terms.base.term
        for run in found.terms.runs {
            let first = LogID(term: run.term, index: run.firstIndex)
            if let entry = known[first], entry.previousTerm != before {
                fail(
                    "log matching",
                    "\(node.id) recovers \(first) after an entry of term \(before), which no leader's log had")
                return
            }
            before = run.term
        }
    }

    func recordCorruption(_ input: Input) {
        if case .snapshotCorrupt = input { world.coverage.add(.rottenBodySent) }
    }

    /// Checks that a node with corrupt entries takes part but does not campaign (rule D3).
    func checkCorruptLog(_ node: SimulatedNode, _ message: Message) {
        guard let first = node.disk.image.firstCorruption, node.process?.rotsUnnoticed != true else { return }
        switch message {
        // A leader has sent all entries, and they are being written. A candidate's last entries may be among them.
        case .voteRequest where node.process?.driver?.engine.log.corruption == nil: break
        case .voteRequest(let request):
            fail("D3", "\(node.id) campaigns for term \(request.term), but its log is corrupt from entry \(first) on")
        case .appendReply(let reply):
            if case .matched(let index) = reply.outcome, index >= first {
                acknowledgesCorruption(node, index, corruptFrom: first)
            }
        case .heartbeatReply(let reply):
            if reply.hasMatch, reply.matched >= first {
                acknowledgesCorruption(node, reply.matched, corruptFrom: first)
            }
        case .installSnapshotReply(let reply):
            if case .installed(let index) = reply.outcome, index >= first {
                acknowledgesCorruption(node, index, corruptFrom: first)
            }
        default: break
        }
    }

    private func acknowledgesCorruption(_ node: SimulatedNode, _ index: LogIndex, corruptFrom first: LogIndex) {
        fail("D3", "\(node.id) acknowledges entry \(index), but its log is corrupt from entry \(first) on")
    }

    /// Checks that a node with no data that is called to form the cluster forms no other one (rule M9).
    func checkBootstrapResult(_ node: SimulatedNode, _ result: Result<ClusterID, RaftError>) {
        switch result {
        case .success(let cluster) where clusters != [cluster]:
            fail("M9", "node \(node.id), which lost its data, forms or joins the wrong cluster \(cluster)")
        case .success: break
        case .failure(let error) where error.code == .formation: world.coverage.add(.rejectedFormation)
        case .failure: break
        }
    }
}
