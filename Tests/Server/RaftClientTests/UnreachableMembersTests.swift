import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("A status names members that cannot be reached at their recorded address, and outdated members")
struct UnreachableMembersTests {
    private var status: RaftStatus {
        var status = Samples.status
        status.unreachableMembers = [2]
        status.outdatedMembers = [1, 2]
        return status
    }

    @Test("The status that clients get has these members")
    func codec() throws {
        #expect(try WireJSON.decode(RaftStatus.self, from: WireJSON.encode(status)) == status)
    }

    @Test("raftctl names the wrong address and the command that corrects it, and the outdated members (C10)")
    func text() throws {
        let text = Diagnosis(ClusterView(own: MemberReport(status, state: .ready), others: [])).text(isVerbose: false)
        #expect(text.contains("node 1 cannot reach node 2 at its recorded address, unix:2, tcp:a:1\n"))
        #expect(text.contains("    raftctl member address 2=ADDRESS\n"))
        #expect(
            text.contains(
                "the cluster uses version 2 of the state machine until these nodes are upgraded and connected: 1, 2\n"))
        let json = try JSON.text(JSON.status(status))
        #expect(json.contains(#""unreachableMembers":[2]"#) && json.contains(#""outdatedMembers":[1,2]"#))
    }
}
