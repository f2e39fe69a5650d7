import RaftDaemon
import RaftTracing
import Testing

@Suite("Environment variables that Kubernetes sets for a Service")
struct ServiceVariableTests {
    private static let base = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a', '2=unix:/b']\n"

    /// The variables that a pod gets for a Service called `raftd` with a port named `peer`.
    private static let variables = [
        "RAFTD_SERVICE_HOST": "10.96.1.7", "RAFTD_SERVICE_PORT": "7101", "RAFTD_SERVICE_PORT_PEER": "7101",
        "RAFTD_PORT": "tcp://10.96.1.7:7101", "RAFTD_PORT_7101_TCP": "tcp://10.96.1.7:7101",
        "RAFTD_PORT_7101_TCP_PROTO": "tcp", "RAFTD_PORT_7101_TCP_PORT": "7101",
        "RAFTD_PORT_7101_TCP_ADDR": "10.96.1.7",
    ]

    @Test(
        "Each of them is ignored, also for a Service whose name begins with the same word",
        arguments: ["", "CLIENTS_", "A_B_"])
    func each(rest: String) throws {
        for (name, value) in Self.variables {
            let name = "RAFTD_" + rest + name.dropFirst("RAFTD_".count)
            let hints = try load(Self.base, environment: [name: value]).hints
            #expect(hints.contains { $0.message.contains(name) && !$0.isIgnored }, "\(name)")
        }
    }

    @Test("All of them cause one notice, and settings beside them are used")
    func together() throws {
        let setting = ["RAFTD_TRACING_LEVEL": "debug"]
        let configuration = try load(Self.base, environment: Self.variables.merging(setting) { first, _ in first })
        #expect(configuration.traceLevel == .debug)
        #expect(configuration.hints.count { $0.message.contains("Kubernetes") } == 1)
        #expect(configuration.report.contains("# note: environment variables of a Kubernetes Service"))
    }

    @Test(
        "Any other unknown variable is a short error",
        arguments: [
            ("RAFTD_PORT", "7101"), ("RAFTD_PORT_PEER", "7101"), ("RAFTD_PORT_7101", "1"), ("RAFTD_SERVICE", "x"),
            ("RAFTD_SOMETHING_ELSE", "x"),
        ])
    func others(name: String, value: String) throws {
        let line = try problem(Self.base, environment: [name: value])
        #expect(line.hasPrefix("environment variable \(name): is not a setting"), "\(line)")
        #expect(line.count < 200, "\(line)")
    }
}
