import FoundationEssentials
import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftMembership
import TestHelpers
import Testing

@testable import RaftService

/// `Tests/EndToEnd/packaging/check.sh` checks these files with their real tools, but only before a release.
@Suite("The files that people deploy")
struct PackagingTests {
    @Test("Every metric that they name exists, with its labels")
    func metrics() throws {
        // Prometheus adds the first two, and a node that reports through swift-metrics the third.
        let common = ["job", "instance", "cluster"]
        var labels: [String: [String]] = [:]
        for metric in Metric.table {
            for suffix in metric.kind == .histogram ? ["_bucket", "_count", "_sum"] : [""] {
                labels[metric.name + suffix] = metric.labels + (suffix == "_bucket" ? ["le"] : []) + common
            }
        }
        for metric in KeyValueMachine().metrics { labels[metric.name] = common }
        let values = ["role": MetricReport.roles.map(\.rawValue), "state": MetricReport.peerStates]

        var count = 0
        for file in try FileManager.default.subpathsOfDirectory(atPath: packageDirectory + "/packaging") {
            // The catalogue is generated, and long.
            guard file != "raftd.catalog", let text = try? Article("packaging/" + file).text else { continue }
            for match in text.matches(of: #/((?:raft|keyvalue|process)_[a-z_]+)(\{[^}]*\})?/#) {
                count += 1
                let known = try #require(labels[String(match.1)], "\(file): \(match.1) is not a metric")
                for label in (match.2 ?? "").matches(of: #/(\w+)!?="([^"]*)"/#) {
                    #expect(known.contains(String(label.1)), "\(file): \(match.0)")
                    #expect(values[String(label.1)]?.contains(String(label.2)) != false, "\(file): \(match.0)")
                }
            }
        }
        #expect(count > 10)
    }

    @Test("The settings for Compose are accepted, with the node's id from the environment")
    func compose() throws {
        // The real gateway needs a trait.
        let registry = try builtins(
            .gateway("etcd", machine: KeyValueMachine.self) { _, _ in throw CancellationError() })
        let configuration = try load(
            Article("packaging/compose/node.yaml").text, environment: ["RAFTD_NODE_ID": "2"], registry: registry)
        #expect(configuration.id == 2 && configuration.members.count == 3)
    }
}
