import RaftCore
import RaftMembership
import RaftNetwork
import Testing

@Suite("The owner of a certificate")
struct CertifiedIdentityTests {
    static let owners: [(CertifiedIdentity, String)] = [
        (.member(3, cluster: "demo"), "raft://demo/members/3"),
        (.client(.read, cluster: "demo"), "raft://demo/clients/read"),
        (.client(.operate, cluster: "a b/ü%"), "raft://a%20b%2F%C3%BC%25/clients/operate"),
    ]

    @Test("It is written as a URI, and read from it", arguments: owners)
    func uri(owner: CertifiedIdentity, uri: String) {
        #expect("\(owner)" == uri)
        #expect(CertifiedIdentity(uri: uri) == owner)
    }

    @Test(
        "Any other URI names no owner, also one that is only written differently",
        arguments: [
            "", "raft://", "raft://demo", "raft://demo/members", "raft://demo/members/", "raft://demo/members/0",
            "raft://demo/members/03", "raft://demo/members/+3", "raft://demo/members/3/", "raft:///members/3",
            "https://demo/members/3", "raft://demo/clients/admin", "raft://demo/clients/Read",
            "raft://d%65mo/members/3",
            "raft://demo%/members/3", "raft://\(String(repeating: "a", count: 600))/members/3",
        ])
    func others(uri: String) {
        #expect(CertifiedIdentity(uri: uri) == nil)
    }

    @Test("Each role includes those before it, and a member has the highest one")
    func roles() {
        #expect(ClientRole.read < .write && .write < ClientRole.operate)
        #expect(CertifiedIdentity.member(1, cluster: "demo").role == .operate)
    }
}
