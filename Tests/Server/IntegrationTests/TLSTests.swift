#if TLS
import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Real processes over TLS")
    struct TLSTests {
        @Test("No call fails while the nodes get new certificates and the leader stops (N3, T1)")
        func renewal() async throws {
            let cluster = try ProcessCluster.make()
            func issue() throws -> TestCertificates {
                try TestCertificates(in: cluster.path("tls"), members: cluster.ids)
            }
            let certificates = try issue()
            var options = RaftClientOptions()
            options.timeout = .seconds(20)
            options.tls = TLSFiles(
                certificate: certificates.path("client-write.pem"), key: certificates.path("client-write.key"),
                authorities: certificates.path("authorities.pem"))

            var members: [String] = []
            var endpoints: [String] = []
            for _ in cluster.ids {
                members.append("tcp:127.0.0.1:\(try await freePort())")
                endpoints.append("tcp:127.0.0.1:\(try await freePort())")
            }
            for id in cluster.ids {
                cluster.set(
                    environment: [
                        "RAFTD_MEMBERS": zip(cluster.ids, members).map { "\($0)=\($1)" }.joined(separator: ","),
                        "RAFTD_TRANSPORT_LISTEN": members[id - 1],
                        "RAFTD_CLIENTS_LISTEN": endpoints[id - 1],
                        "RAFTD_TLS_CERTIFICATE": certificates.path("member-\(id).pem"),
                        "RAFTD_TLS_KEY": certificates.path("member-\(id).key"),
                        "RAFTD_TLS_AUTHORITIES": certificates.path("authorities.pem"),
                        "RAFTD_TLS_MAXIMUM_AGE": "10s",
                        // A busy host causes no elections.
                        "RAFTD_RAFT_ELECTION": "1s..2s",
                    ], of: [id])
            }
            try cluster.startAll()
            let client = RaftClient(endpoints: try endpoints.map { try RaftAddress($0) }, options: options)
            _ = try await client.put("key", "first")

            func connections(of id: Int) -> Int {
                cluster.log(of: id).components(separatedBy: "connected to node ").count - 1
            }

            let told = try await Writers.run([client]) { writers in
                try await writers.goOn()
                let before = cluster.ids.map(connections)
                _ = try issue()
                for id in cluster.ids { try cluster.process(id).signal(SIGHUP) }
                for (id, count) in zip(cluster.ids, before) {
                    try await waitUntil("node \(id) connects to both others with its new certificate") {
                        connections(of: id) >= count + 2
                    }
                }
                try await writers.goOn()
                try await cluster.stop(Int(try #require(try await client.status().leader).id.rawValue))
                try await writers.goOn()
            }
            try #require(told.failed.isEmpty)
        }
    }
}
#endif
