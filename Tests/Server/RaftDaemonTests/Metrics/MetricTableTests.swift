import FoundationEssentials
import RaftDaemon
import RaftMembership
import RaftMemory
import RaftTracing
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftService

@Suite("The table of metrics is complete")
struct MetricTableTests {
    @Test("Names follow the rules of Prometheus: a prefix, the unit, and _total for counters")
    func names() {
        #expect(Set(Metric.table.map(\.name)).count == Metric.table.count)
        for metric in Metric.table {
            #expect(metric.name.utf8.allSatisfy { (97...122).contains($0) || $0 == 95 }, "\(metric.name)")
            #expect(metric.name.hasPrefix("raft_") || metric.name.hasPrefix("process_"))
            #expect(metric.name.hasSuffix("_total") == (metric.kind == .counter), "\(metric.name)")
            let base = metric.kind == .counter ? String(metric.name.dropLast("_total".count)) : metric.name
            for unit in ["seconds", "bytes"] {
                #expect(base.hasSuffix("_" + unit) == (metric.unit == unit), "\(metric.name)")
            }
            #expect(
                !metric.meaning.isEmpty && !metric.meaning.hasSuffix(".") && metric.meaning.first?.isLowercase == false)
            #expect(!metric.labels.contains("le") && Set(metric.labels).count == metric.labels.count)
        }
    }

    @Test("Every metric of the table is published")
    func complete() async throws {
        var raft = try await Self.statistics()
        raft.transport = TransportStatistics()
        raft.status.peers = [RaftStatus.Peer(id: 2, matchIndex: 1, state: "snapshot")]
        raft.status.peers[0].lastContact = .milliseconds(3)
        raft.status.peers[0].snapshot = RaftStatus.Transfer(index: 6, bytes: 7, acknowledgedBytes: 8)
        raft.roundTrips = [RaftMetrics.RoundTrips(peer: 2, nanoseconds: .durations)]
        let published = MetricReport(raft).families.map(\.metric)
        #expect(published == Metric.table.filter { $0.source != .node })

        try await withTemporaryDirectory { directory in
            let configuration = try load(
                "node: { id: 1 }\nmembers: ['1=unix:\(directory)/s']\n"
                    + "storage: { module: memory }\ntracing: { sink: memory, spans: file, spansFile: \(directory)/t }",
                registry: try Self.registry())
            let node = try await DaemonNode.start(configuration: configuration, registry: try Self.registry())
            let names = Set(await node.metricsReport().families.map(\.metric.name))
            // The node has no peers, no gateways, no archiver and no certificates.
            let expected = Metric.table.filter {
                !["peer", "gateway"].contains($0.labels.first ?? "")
                    && ![.certificateExpiry, .archivedIndex, .archiverFailing].contains($0)
            }.map(\.name)
            // The state machine adds metrics of its own.
            #expect(names.filter { !$0.hasPrefix("keyvalue_") } == Set(expected))
            await node.shutdown()
        }
    }

    @Test("The documentation has the current table")
    func article() throws {
        try GeneratedText(section: "metrics", of: "Sources/RaftService/Documentation.docc/Metrics.md")
            .expect(DaemonNode.metricsTable)
    }

    @Test("A missing value is left out, and a lease without an end is +Inf")
    func absent() async throws {
        var raft = try await Self.statistics()
        raft.status.peers = [RaftStatus.Peer(id: 2, matchIndex: 0, state: "probe")]
        raft.status.lease = RaftStatus.endlessLease
        let text = PrometheusText.render(raft)
        #expect(!text.contains("raft_peer_last_contact_seconds") && !text.contains("raft_peer_snapshot_bytes"))
        #expect(text.contains("\nraft_peer_state{peer=\"2\",state=\"probe\"} 1\n"))
        #expect(text.contains("\nraft_peer_state{peer=\"2\",state=\"replicate\"} 0\n"))
        #expect(text.contains("\nraft_lease_seconds +Inf\n") && text.contains("\nraft_role{role=\"leader\"} 1\n"))
    }

    /// Returns the metrics of a cluster of one node.
    private static func statistics() async throws -> RaftMetrics {
        let raft = try await Raft.start(
            Register(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()))
        try await raft.bootstrap([1: "memory:1"])
        try await raft.wait(for: .role(.leader))
        let statistics = await raft.metrics()
        await raft.shutdown()
        return statistics
    }

    /// Returns modules with a sink that counts dropped records.
    private static func registry() throws -> ModuleRegistry {
        try builtins(.sink("memory") { _ in MemorySink() })
    }
}

/// A state machine that stores the last command.
struct Register: StateMachine, Codable {
    private(set) var value = 0
    var isInline: Bool { true }
    mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
        value = command
        return value
    }
}
