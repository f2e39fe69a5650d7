#if Etcd
import NIOCore
import NIOEmbedded
import RaftCore
import RaftMembership
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("The gateway etcd on a member that cannot serve")
struct EtcdSickMemberTests {
    @Test("While it is closed, HTTP/2 gets no frame")
    func http2() throws {
        try EmbeddedGateway.run { gateway, _ in
            gateway.isClosed = true
            let client = try gateway.connect(http2: false)
            #expect(client.send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n") == "")
            #expect(!client.socket.isActive)
        }
    }

    @Test(
        "While it is closed, calls get 503, and probes get their answer",
        arguments: [
            ("POST /v3/kv/put", 503), ("POST /v3/watch", 503), ("GET /v3/kv/range", 503), ("GET /readyz", 503),
            ("GET /health", 503), ("GET /health?serializable=true", 200), ("GET /livez", 200), ("GET /version", 200),
        ])
    func http1(request: String, status: Int) throws {
        try EmbeddedGateway.run { gateway, _ in
            gateway.isClosed = true
            let client = try gateway.connect(http2: false)
            let reply = client.send("\(request) HTTP/1.1\r\nContent-Length: 14\r\n\r\n" + #"{"key":"YQ=="}"#)
            #expect(reply.hasPrefix("HTTP/1.1 \(status) ") && reply.contains("connection: close"), "\(reply)")
            #expect(gateway.cluster.status().appliedIndex == .zero)
        }
    }

    /// Returns a stream whose renewal waits, on a node that has applied entry 1.
    private func renew(_ gateway: EmbeddedGateway, _ client: Client) throws -> ClientStream {
        try client.grant(1)
        let stream = try client.open("Lease/LeaseKeepAlive", headers: ["hasleader": "true"])
        try stream.send(PBLease.with { $0.id = 1 })
        gateway.cluster.failure = RaftError(.notLeader, "this node cannot apply commands")
        return stream
    }

    @Test(
        "A renewal that waits for a second is sent away only if another member has applied more", arguments: [0, 1, 2])
    func stuck(others: UInt64) throws {
        try EmbeddedGateway.run(with: { $0.highestPeerAppliedIndex = { LogIndex(others) } }) { gateway, client in
            let idle = try client.open("Lease/LeaseKeepAlive")
            let stream = try renew(gateway, client)
            gateway.advance(by: .milliseconds(900))
            #expect(stream.failure == nil)
            gateway.advance(by: .milliseconds(400))
            #expect(stream.failure == (others > 1 ? EtcdError.cannotServe : nil))
            #expect(idle.failure == nil)
        }
    }

    @Test("A renewal waits for an election, but not for a lost quorum", arguments: [true, false])
    func election(findsLeader: Bool) throws {
        try EmbeddedGateway.run { gateway, client in
            try client.grant(1)
            let led = gateway.cluster.status()
            var status = led
            status.leader = nil
            gateway.server.node.handleStatus(status)
            gateway.cluster.failure = RaftError(.notLeader, "there is no leader")
            let stream = try client.open("Lease/LeaseKeepAlive", headers: ["hasleader": "true"])
            try stream.send(PBLease.with { $0.id = 1 })
            gateway.advance(by: .seconds(2))
            #expect(stream.failure == nil)
            if findsLeader {
                gateway.cluster.failure = nil
                gateway.server.node.handleStatus(led)
            }
            gateway.advance(by: .seconds(2))
            #expect(try stream.replies(as: PBLeaseReply.self).map(\.ttl) == (findsLeader ? [10] : []))
            #expect(stream.failure == (findsLeader ? nil : EtcdError.noLeader))
        }
    }

    @Test("A member that is behind, but applies entries, keeps its renewals")
    func slow() throws {
        try EmbeddedGateway.run(with: { $0.highestPeerAppliedIndex = { LogIndex(1_000_000) } }) { gateway, client in
            let stream = try renew(gateway, client)
            // Each attempt is applied, and is repeated because its outcome is unknown.
            gateway.cluster.failure = RaftError(.unknown, "the reply was lost")
            gateway.advance(by: .seconds(3))
            gateway.cluster.failure = nil
            gateway.advance(by: .seconds(3))
            #expect(try stream.replies(as: PBLeaseReply.self).map(\.ttl) == [10])
            #expect(stream.failure == nil)
        }
    }
}
#endif
