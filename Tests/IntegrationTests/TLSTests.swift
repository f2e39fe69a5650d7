#if TLS
    import Foundation
    import RaftClient
    import RaftCore
    import RaftMembership
    import Synchronization
    import TestHelpers
    import Testing

    extension RealProcesses {
        @Suite("Real processes over TLS", .serialized)
        struct TLSTests {
            private final class Calls: Sendable {
                let succeeded = Atomic(0)
                let isStopped = Atomic(false)
            }

            @Test("No call fails while the nodes get new certificates and the leader stops (N3, T1)")
            func renewal() async throws {
                let cluster = try ProcessCluster()
                var isGood = false
                defer { cluster.tearDown(keepFiles: !isGood) }
                func issue() throws -> TestCertificates {
                    try TestCertificates(in: cluster.path("tls").path, members: cluster.ids)
                }
                let certificates = try issue()
                var options = RaftClientOptions()
                options.timeout = .seconds(20)
                options.tls = TLSFiles(
                    certificate: certificates.path("client-write.pem"), key: certificates.path("client-write.key"),
                    authorities: certificates.path("authorities.pem"))

                var (members, endpoints): ([String], [String]) = ([], [])
                for _ in cluster.ids {
                    members.append("tcp:127.0.0.1:\(try await freePort())")
                    endpoints.append("tcp:127.0.0.1:\(try await freePort())")
                }
                for id in cluster.ids {
                    cluster.environment[id] = [
                        "RAFTD_MEMBERS": zip(cluster.ids, members).map { "\($0)=\($1)" }.joined(separator: ","),
                        "RAFTD_TRANSPORT_LISTEN": members[id - 1],
                        "RAFTD_CLIENTS_LISTEN": endpoints[id - 1],
                        "RAFTD_TLS_CERTIFICATE": certificates.path("member-\(id).pem"),
                        "RAFTD_TLS_KEY": certificates.path("member-\(id).key"),
                        "RAFTD_TLS_AUTHORITIES": certificates.path("authorities.pem"),
                        "RAFTD_TLS_MAXIMUM_AGE": "10s",
                        // A busy host causes no elections.
                        "RAFTD_RAFT_ELECTION": "1s..2s",
                    ]
                }
                try cluster.startAll()
                let client = RaftClient(endpoints: try endpoints.map { try RaftAddress($0) }, options: options)
                _ = try await client.put("key", "first")

                let calls = Calls()
                async let load: Void = {
                    while !calls.isStopped.load(ordering: .relaxed), !Task.isCancelled {
                        do {
                            _ = try await client.put("key", "value")
                            calls.succeeded.add(1, ordering: .relaxed)
                        } catch {
                            Issue.record("call \(calls.succeeded.load(ordering: .relaxed) + 1) failed: \(error)")
                            return
                        }
                    }
                }()
                func goesOn() async throws {
                    let mark = calls.succeeded.load(ordering: .relaxed)
                    _ = try await poll("calls succeed") {
                        calls.succeeded.load(ordering: .relaxed) > mark + 50 ? true : nil
                    }
                }
                func connections(of id: Int) -> Int {
                    cluster.log(of: id).components(separatedBy: "connected to node ").count - 1
                }

                try await goesOn()
                let before = cluster.ids.map(connections)
                _ = try issue()
                for id in cluster.ids { try #require(cluster.nodes[id]).signal(SIGHUP) }
                for (id, count) in zip(cluster.ids, before) {
                    _ = try await poll("node \(id) connects to both others with its new certificate") {
                        connections(of: id) >= count + 2 ? true : nil
                    }
                }
                try await goesOn()

                let leader = Int(try #require(try await client.status().leader).id.rawValue)
                let process = try #require(cluster.nodes[leader])
                process.signal(SIGTERM)
                #expect(await process.waitForExit() == 0)
                try await goesOn()
                calls.isStopped.store(true, ordering: .relaxed)
                await load
                await client.close()
                isGood = true
            }
        }
    }
#endif
