import RaftMembership
import Testing

@testable import RaftCore
@testable import RaftSupervisor

/// The reports of a cluster whose node 1 leads, and records each decision at once.
struct AuditedCluster {
    /// The options of all nodes, which matter only for their mutation.
    let options: RaftOptions
    var membership: Membership
    var copiedAt: [NodeID: LogIndex] = [:]
    var executables: [NodeID: UInt32] = [:]
    var formats: [NodeID: Int] = [:]
    /// The digests of the states with these letters, if they must equal real ones.
    var hashes: [Character: UInt64] = [:]
    var probations: [NodeID: LogIndex] = [:]
    var inherited: Set<NodeID> = []
    var halted: Set<NodeID> = []
    var offline: Set<NodeID> = []
    /// The members that run, but have not applied the entry of any comparison.
    var hung: Set<NodeID> = []
    /// The members that have no snapshot. The others have one of all that they have applied.
    var withoutSnapshot: Set<NodeID> = []
    /// The configurations of the members that have yet to receive the current one.
    var outdated: [NodeID: Membership] = [:]
    var disputedEntry: LogIndex?
    var now = Duration.seconds(1)
    private(set) var index = LogIndex.zero
    private var digests: [NodeID: [IndexedDigest]] = [:]
    private var policies: [NodeID: AuditPolicy] = [:]

    var audit: StateAudit { membership.audit }

    /// In `roles`, `v` is a voter and `l` a learner.
    init(_ roles: String = "vvv", options: RaftOptions = RaftOptions()) throws {
        self.options = options
        let nodes = Array(zip((1...9).map { NodeID($0) }, roles))
        membership = try Membership(
            members: nodes.map { .init(member: Member(id: $0.0, incarnation: 1), addresses: []) },
            voters: nodes.filter { $1 != "l" }.map(\.0))
        membership.audit.establishedRelease = 1
    }

    /// Compares states, which are letters. A member with `-` has no digest, and one with `?` still computes it.
    /// The digest of one with `~` is not reproducible, and that of one with `!` has failed. A capital letter is the
    /// same state, but with a digest that was not tested.
    mutating func compare(_ states: String, isScrub: Bool = false, isRetest: Bool = false, isNew: Bool = true) {
        index = index + (isNew ? 10 : 0)
        for (record, state) in zip(membership.members, states) where state != "-" {
            let letter = Character(state.lowercased())
            let hash = hashes[letter] ?? UInt64(letter.asciiValue ?? 0)
            let kind: ComparisonKind = isRetest ? .retest : isScrub ? .scrub : .verify
            var result = IndexedDigest(index: index, digest: .value(hash: hash), kind: kind)
            if state == "?" {
                result.digest = .pending(reason: "")
                result.progress = Int(now.components.seconds)
            } else if state == "!" {
                result.digest = .missing(reason: "")
                result.microseconds = 1
            } else if state == "~" {
                result.digest = .value(hash: 1000 + UInt64(record.member.id.rawValue))
                result.format = 0
                result.isReproducible = false
            } else {
                result.isReproducible = state.isUppercase ? nil : true
                result.format = formats[record.member.id] ?? 0
            }
            digests[record.member.id]?.removeAll { $0.index == result.index }
            digests[record.member.id, default: []].append(result)
        }
        settle()
    }

    mutating func setDigests(_ results: [IndexedDigest], of node: NodeID) {
        digests[node] = results
        settle()
    }

    /// Records the leader's decisions until it has none.
    mutating func settle() {
        // A member that is released may then serve as a source, which is a second change.
        for _ in 0..<3 {
            guard case .record(let next) = decide() else { return }
            membership.audit = next
        }
        Issue.record("the same digests keep changing the audit")
    }

    /// Records that an operator keeps the state of a node.
    mutating func keep(_ node: NodeID, at index: LogIndex) {
        let members = membership
        membership.audit.keep(node, of: members, at: index, time: 1)
    }

    mutating func install(on node: NodeID) { copiedAt[node] = index + 5 }

    mutating func restart(_ node: NodeID) { digests[node] = nil }

    /// Restarts a node with another executable, and lets it catch up.
    mutating func upgrade(_ node: NodeID, to executable: UInt32) {
        executables[node] = executable
        digests[node] = nil
        inherited.insert(node)
        policies[node] = nil
        probations[node] = audit.isQuarantined(node) ? nil : index
    }

    mutating func decide(on node: NodeID = 1) -> AuditPolicy.Action? {
        let reports = membership.members.map { record in
            let id = record.member.id
            var status = RaftStatus(
                member: record.member, clusterName: "a", role: id == 1 ? .leader : .follower, term: 1)
            status.leader = LeaderHint(id: 1)
            status.membership = outdated[id] ?? membership
            status.isMembershipCommitted = true
            status.appliedIndex = hung.contains(id) ? .zero : index + 5
            status.snapshotIndex = withoutSnapshot.contains(id) ? .zero : status.appliedIndex
            status.copiedAt = copiedAt[id]
            status.executable = executables[id] ?? 1
            status.probationFrom = probations[id]
            status.hasInheritedState = inherited.contains(id) ? true : nil
            status.halt = halted.contains(id) ? RaftStatus.Halt(index: 1, reason: "") : nil
            status.standing.serves =
                status.halt == nil && probations[id] == nil && !status.isQuarantined && !hung.contains(id)
            return StateEvidence(status, digests: digests[id] ?? [], disputedEntry: disputedEntry)
        }
        let others = reports.filter { $0.node != node && !offline.contains($0.node) }
        return policies[node, default: AuditPolicy()].decide(
            reports[Int(node.rawValue) - 1], others: others, now: now, timeOfDay: UInt64(now.components.seconds) * 1000)
    }
}
