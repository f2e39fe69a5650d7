import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftSupervisor

@Suite("The comparison before a state is kept")
struct SparedStatesTests {
    /// A call of `verify --keep 1` on node 1, which leads five voters. Node 5 is quarantined.
    private struct Call {
        var leader = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "test", role: .leader, term: 1)
        private var keeping = StateKeeping(node: 1)

        init(sources: [NodeID] = []) throws {
            let ids: [NodeID] = [1, 2, 3, 4, 5]
            leader.membership = try Membership(
                members: ids.map { .init(member: Member(id: $0, incarnation: 1), addresses: []) }, voters: ids)
            var verdict = StateAudit.Verdict(on: 5, foundAt: 5)
            if !sources.isEmpty {
                verdict.beginRepair(from: sources, at: 5, time: 1)
            }
            leader.membership.audit.record(verdict)
            leader.lastIndex = 9
        }

        /// Returns the first step after a survey, or the error. The states are letters, with their digests at `index`.
        ///
        /// A member with `?` still computes its digest, one with `<` has not reached the entry, and one with `-` is
        /// offline. The digest of one with `!` has failed, and that of one with `~` is not reproducible.
        mutating func plan(_ states: String, at index: LogIndex = 10, seconds: Int = 0) -> String {
            var reports: [MemberReport] = []
            for (record, state) in zip(leader.membership.members, states) {
                var report = MemberReport(leader, state: .ready)
                report.status.member = record.member
                report.status.appliedIndex = state == "<" ? index.previous : index
                var digest = IndexedDigest(index: index, digest: .value(hash: UInt64(state.asciiValue ?? 0)))
                switch state {
                case "?": digest.digest = .pending(reason: "")
                case "!": digest.digest = .missing(reason: "")
                default:
                    digest.format = 0
                    digest.isReproducible = state != "~"
                }
                report.digests = state == "<" ? [] : [digest]
                if state == "-" {
                    reports[0].lost[record.member.id] = .seconds(60)
                } else {
                    reports.append(report)
                }
            }
            let view = ClusterView(own: reports[0], others: Array(reports.dropFirst()))
            do {
                return switch try keeping.plan(on: view, at: .init(monotonic: .seconds(seconds), timeOfDay: 1))[0] {
                case .submit(.compare): "compare"
                case .pause: "wait"
                case .changeAudit, .reply(.done): "keep"
                default: "other"
                }
            } catch {
                return error.message
            }
        }
    }

    @Test(
        "A state is kept only if no spared member differs, and no majority was left out of the comparison (H9)",
        arguments: [
            ("aaaab", "keep"), ("aaaa?", "keep"), ("aa--b", "keep"), ("aa~ab", "keep"), ("aa?ab", "wait"),
            ("?aaab", "wait"), ("aa<ab", "wait"), ("caaab", "differs from that of nodes 2, 3, 4"),
            ("aac?b", "differs from that of node 3"), ("a!--b", "cannot be compared"), ("!aaab", "cannot be compared"),
        ], [[], [1, 2]] as [[NodeID]])
    func decision(row: (states: String, result: String), sources: [NodeID]) throws {
        var call = try Call(sources: sources)
        let first = call.plan("aaaab", at: 5)
        #expect(first == "compare")
        let second = call.plan(row.states)
        #expect(second.contains(row.result))
    }

    @Test("Digests from before the call do not count (H9)")
    func oldDigests() throws {
        var call = try Call()
        let steps = [call.plan("aaaab", at: 5), call.plan("aaaab", at: 5)]
        #expect(steps == ["compare", "wait"])
    }

    @Test("A member that lags delays the choice for seconds, and one that computes for as long as it takes (H9)")
    func timeout() throws {
        for (states, result) in [("aa<ab", "keep"), ("aa?ab", "wait")] {
            var call = try Call()
            let steps = [call.plan("aaaab", at: 5), call.plan(states), call.plan(states, seconds: 600)]
            #expect(steps == ["compare", "wait", result])
        }
    }

    @Test("A difference is reported although it has cost the node its leadership, so that no client retries (H9)")
    func deposedLeader() throws {
        var call = try Call()
        _ = call.plan("aaaab", at: 5)
        call.leader.role = .follower
        let result = call.plan("caaab")
        #expect(result.contains("differs"))
    }
}
