import NIOCore
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Nodes with the same cluster name and another identity")
struct NamesakeTests {
    @Test("An empty node has a namesake for as long as that is connected (M9)")
    func emptyNode() async throws {
        let directory = try TemporaryDirectory()
        let empty = try await TestNode.start(1, on: directory.socket("1"), cluster: nil)
        let survivor = try await TestNode.start(4, on: directory.socket("4"), peers: [1: directory.socket("1")])
        #expect(await empty.isConnected(to: survivor))
        #expect(empty.recorder.namesakes == [Namesake(member: survivor.member, cluster: .sample)])
        #expect(survivor.recorder.namesakes.isEmpty)
        await survivor.stop()
        #expect(await eventually { empty.recorder.namesakes.isEmpty })
        await empty.stop()
    }

    @Test("A rejected handshake or a probe shows each end its namesake (M9, M12)", arguments: [false, true])
    func rejected(isProbe: Bool) async throws {
        let directory = try TemporaryDirectory()
        let one = try await TestNode.start(1, on: directory.socket("1"))
        let two = try await TestNode.start(2, on: directory.socket("2"), cluster: .other)
        var identity = two.identity(cluster: .other)
        identity.restoredFiles = "/data and /mark"
        try await two.onLoop { [identity] in $0.updateIdentity(identity) }
        if isProbe {
            _ = one.transport.identifyNode(at: directory.socket("2"), expecting: 2) { _ in }
        } else {
            one.meet([2: directory.socket("2")])
        }
        let restored = Namesake(member: two.member, cluster: .other, restoredFiles: "/data and /mark")
        #expect(await eventually { one.recorder.namesakes == [restored] })
        #expect(two.recorder.namesakes == [Namesake(member: one.member, cluster: .sample)])
        #expect(one.recorder.connected.isEmpty && two.recorder.connected.isEmpty)
        await one.stop()
        await two.stop()
    }

    @Test("A rejected handshake expires, and nodes with another name or the same identity never count (M9)")
    func expiry() {
        func node(_ id: NodeID, _ name: String, in cluster: ClusterID) -> NodeIdentity {
            NodeIdentity(clusterName: name, cluster: cluster, member: Member(id: id, incarnation: 1))
        }
        let own = node(1, "demo", in: .sample)
        let start = NIODeadline.uptimeNanoseconds(1)
        var contacts = NamesakeContacts()
        for other in [node(2, "demo", in: .other), node(3, "test", in: .other), node(4, "demo", in: .sample)] {
            contacts.recordRejected(other, at: start)
        }
        #expect(contacts.changes(of: own, connected: [], at: start)?.map(\.member.id) == [2])
        #expect(contacts.changes(of: own, connected: [], at: start + .seconds(4)) == nil)
        #expect(contacts.changes(of: own, connected: [], at: start + NamesakeContacts.timeout) == [])
    }
}
