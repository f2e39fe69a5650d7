import RaftCore
import RaftMembership
import RaftPlatform

// The values of a report, from those of the core.
extension InspectionReport {
    static func position(_ id: LogID) -> Position {
        Position(index: id.index.rawValue, term: id.term.rawValue)
    }

    static func snapshot(_ snapshot: RaftCore.Snapshot, isIntact: Bool) -> Snapshot {
        Snapshot(
            last: position(snapshot.last), membershipAt: position(snapshot.configuration.id), size: snapshot.size,
            checksum: hexadecimal(snapshot.checksum), isIntact: isIntact)
    }

    static func hardState(_ state: RaftCore.HardState) -> HardState {
        HardState(
            cluster: state.cluster?.description, member: state.member.description, startCounter: state.startCounter,
            term: state.term.rawValue, votedFor: state.votedFor?.description, commitHint: state.commitHint.rawValue,
            provenThrough: state.provenThrough > .zero ? state.provenThrough.rawValue : nil)
    }

    private static func role(of record: Membership.Record, in membership: Membership) -> String {
        if membership.voters.contains(record.member.id) { return "voter" }
        return membership.isVoter(record.member.id) ? "outgoing voter" : "learner"
    }

    static func members(_ membership: Membership) -> [Member] {
        membership.members.map { record in
            let id = record.member.id
            return Member(
                id: id.rawValue, role: role(of: record, in: membership),
                incarnation: record.member.incarnation.description,
                addresses: record.addresses)
        }
    }
}
