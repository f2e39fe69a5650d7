import Glibc
import RaftClient
import RaftCore
import RaftKeyValue
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Watches through faults of real processes", .slow)
    struct WatchStreamTests {
        private func watch(_ request: WatchRequest, with client: RaftClient) -> RaftStream<KeyValueAnswer> {
            client.machine(KeyValueMachine.self).stream(.watch(request))
        }

        /// Returns a running node that has an open stream.
        private func server(in cluster: ProcessCluster) async throws -> Int {
            try await poll("a node serves the watch") {
                for id in cluster.ids {
                    let metrics = try? await cluster.client([id], timeout: .seconds(1)).metricsText()
                    let line = metrics?.split(separator: "\n").first { $0.hasPrefix("raft_streams") }
                    if let line, !line.hasSuffix(" 0") { return id }
                }
                return nil
            }
        }

        @Test("A watch has each revision once while its nodes and the leaders are killed")
        func kills() async throws {
            let cluster = try await ProcessCluster.started([
                "raft.snapshotEntries": "40", "raft.logRetained": "5", "raft.logPinnedBytes": "0",
            ])
            let stream = watch(WatchRequest(.all, from: 1), with: try cluster.client())
            let last = Array("last".utf8)
            let reader = Task {
                var events: [KeyValueEvent] = []
                for try await case .watch(let update) in stream {
                    events += update.events
                    if events.last?.item.key == last { break }
                }
                return events
            }
            defer { reader.cancel() }
            let told = try await Writers.run((0..<4).map { _ in try cluster.client() }) { writers in
                for round in 1...(isProving ? 20 : 3) {
                    let victim = round % 3 == 0 ? try await cluster.leader() : try await server(in: cluster)
                    cluster.kill(victim)
                    try await writers.goOn()
                    try cluster.start(victim)
                }
            }
            let store = KeyValueStore(try cluster.client().machine(KeyValueMachine.self))
            try await store.put("last", "")
            let events = try await reader.value
            let revision = try await store.status().revision
            #expect(events.map(\.revision) == Array(2...revision))
            #expect(
                Set(events.map { String(decoding: $0.item.key, as: UTF8.self) }).isSuperset(of: told.acknowledged.keys))
        }

        @Test("An idle watch leaves a frozen node although its start is compacted, and fails when no leader is left")
        func frozenAndCutOff() async throws {
            let cluster = try await ProcessCluster.started()
            var options = RaftClientOptions()
            options.timeout = .seconds(isProving ? 20 : 4)
            options.attemptTimeout = .milliseconds(250)
            let request = WatchRequest(.key(Array("idle".utf8)), reportsProgress: true)
            let stream = watch(request, with: try cluster.client(options: options))
            #expect(try await stream.first { _ in true } == .watch(.created(at: 1)))

            let store = KeyValueStore(try cluster.client().machine(KeyValueMachine.self))
            for _ in 0..<5 { try await store.put("other", "") }
            try await store.compact(to: 6)
            #expect(try await stream.contains(.watch(.progress(through: 6))))
            let frozen = try await server(in: cluster)
            try cluster.process(frozen).signal(SIGSTOP)
            try await store.put("idle", "")
            for try await case .watch(let update) in stream where !update.events.isEmpty {
                #expect(update.events.map(\.revision) == [7])
                break
            }

            let alone = try await server(in: cluster)
            cluster.kill(cluster.ids.filter { $0 != alone })
            let error = await #expect(throws: RaftError.self) { for try await _ in stream {} }
            #expect(error?.outcome == .rejected && error?.code != .cancelled, "\(String(describing: error))")
        }
    }
}
