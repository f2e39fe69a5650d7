import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

/// Tests the values of the metrics of real nodes. `Tests/EndToEnd/check-metrics.sh` checks their format.
extension RealProcesses {
    @Suite("Metrics of real processes", .slow)
    struct MetricsTests {
        /// Returns the values of every node by series, such as `raft_role{role="leader"}`, once all have the whole log.
        private func scrape(_ cluster: ProcessCluster) async throws -> [[String: Double]] {
            try await cluster.settledLeader()
            var all: [[String: Double]] = []
            for id in cluster.ids {
                let lines = try await cluster.client([id], followsLeader: false).metricsText().split(separator: "\n")
                let samples = lines.map { $0.split(separator: " ") }.filter { $0.count == 2 }
                all.append(Dictionary(uniqueKeysWithValues: samples.map { (String($0[0]), Double($0[1]) ?? .nan) }))
            }
            return all
        }

        private func sum(_ all: [[String: Double]], _ series: String) -> Double {
            all.reduce(0) { $0 + ($1[series] ?? .nan) }
        }

        @Test("Every operation is counted and measured once, and counters never decrease")
        func operations() async throws {
            // No pulse may be in flight during a scrape.
            let cluster = try await ProcessCluster.started(["raft.healthLimit": "24h"])
            let client = try cluster.client()
            for number in 0..<30 { _ = try await client.put("key-\(number)", "value") }
            for number in 0..<7 { #expect(try await client.get("key-\(number)") == "value") }
            #expect(try await client.get("key-1", consistency: .stale) == "value")
            let before = try await scrape(cluster)

            // The count excludes proposals that another node refused because it was not the leader.
            #expect(sum(before, "raft_proposals_accepted_total") == 30)
            #expect(sum(before, "raft_proposals_unknown_total") == 0)
            #expect(sum(before, "raft_propose_to_commit_seconds_count") == 30)
            #expect(sum(before, #"raft_client_requests_total{request="propose",outcome="done"}"#) == 30)
            #expect(sum(before, #"raft_reads_total{guarantee="stale"}"#) == 1)
            #expect(sum(before, #"raft_reads_total{guarantee="linearizable"}"#) >= 7)
            #expect(sum(before, #"raft_client_requests_total{request="query",outcome="done"}"#) == 8)
            #expect(sum(before, #"raft_role{role="leader"}"#) == 1)
            #expect(sum(before, "raft_elections_won_total") >= 1)
            for node in before {
                // The state changed only through the log.
                #expect(node["raft_entries_applied_total"] == node["raft_applied_index"])
                #expect(node["raft_commit_to_apply_seconds_count"] == node["raft_applied_index"])
                #expect(node["raft_batch_entries_sum"] == node["raft_last_index"])
                #expect(try #require(node["raft_storage_commit_seconds_count"]) > 0)
                #expect(try #require(node["raft_storage_commit_seconds_sum"]) > 0)
                #expect(try #require(node["raft_transport_received_bytes_total"]) > 0)
                #expect(node["raft_disk_full"] == 0 && node["raft_failed"] == 0)
            }
            let leader = try #require(before.first { $0[#"raft_role{role="leader"}"#] == 1 })
            let own = try #require(leader["raft_leader_id"])
            for peer in 1...3 where Double(peer) != own {
                let label = #"{peer="\#(peer)"}"#
                #expect(leader["raft_peer_match_index" + label] == leader["raft_last_index"])
                #expect(leader["raft_peer_lag_entries" + label] == 0)
                #expect(try #require(leader["raft_peer_round_trip_seconds_count" + label]) > 0)
            }

            for number in 0..<5 { _ = try await client.put("key-\(number)", "other") }
            let after = try await scrape(cluster)
            #expect(sum(after, "raft_proposals_accepted_total") == 35)
            #expect(sum(after, "raft_propose_to_commit_seconds_count") == 35)
            for (earlier, later) in zip(before, after) {
                for (series, value) in earlier where series.contains(/_(total|bucket|sum|count)\b/) {
                    #expect(try #require(later[series]) >= value, "\(series)")
                }
            }
        }

        @Test("raftctl prints the metrics of the given node, even if it does not lead")
        func byHand() async throws {
            let cluster = try await ProcessCluster.started()
            for id in 1...3 {
                // The command uses the first endpoint.
                let ran = try await cluster.raftctl(["metrics"], at: [id, id % 3 + 1])
                let info = ran.output.split(separator: "\n").first { $0.hasPrefix("raft_info{") }
                #expect(ran.code == 0 && info?.contains(#"node="\#(id)""#) == true, "\(ran)")
            }
            let json = try await cluster.raftctl(["--output", "json", "metrics"])
            #expect(json.code == 0 && json.output.hasPrefix("{\"format\":\"prometheus-0.0.4\",\"text\":\"# HELP "))
            cluster.kill(1)
            let gone = try await cluster.raftctl(["--timeout", "300ms", "metrics"])
            #expect(gone.code == 3 && gone.output.isEmpty, "the metrics of another node must not be printed")
        }
    }
}
