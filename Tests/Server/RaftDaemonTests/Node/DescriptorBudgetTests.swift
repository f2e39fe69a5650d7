import RaftTracing
import Testing

@testable import RaftDaemon

@Suite("File descriptors of a node")
struct DescriptorBudgetTests {
    @Test(
        "The limits for clients and peers leave enough descriptors for the node",
        arguments: [256, 1024, 4096, 65_536, 1 << 30, .max])
    func parts(limit: Int) {
        let budget = DescriptorBudget(limit: limit)
        #expect(limit - budget.peerSockets - budget.clientSockets >= 192)
        #expect(budget.peerSockets >= 16)
        // There are reserves for refusing clients, and for operators.
        #expect(budget.clients >= 32 && budget.clients + 8 <= budget.clientSockets)
    }

    @Test("Gateways share the connections of clients, so that the node keeps its own files", arguments: 0...4)
    func gateways(count: Int) {
        let budget = DescriptorBudget(limit: 1024, gateways: count)
        #expect(1024 - budget.peerSockets - (1 + count) * budget.clientSockets >= 192 + 256)
        #expect(budget.clients >= 90)
    }

    @Test("Threads of gateways that would use up the descriptors are refused")
    func threads() throws {
        try DescriptorBudget(limit: 1024, gateways: 1, gatewayThreads: 64).checkThreads()
        #expect(throws: SettingsError.self) {
            try DescriptorBudget(limit: 200, gateways: 1, gatewayThreads: 64).checkThreads()
        }
    }

    @Test("Even with a very low limit, some clients and peers can connect", arguments: [0, 20, 64, 200])
    func tooLow(limit: Int) {
        let budget = DescriptorBudget(limit: limit)
        #expect(budget.clients > 0 && budget.peerSockets > 0)
    }

    @Test("A notice reports that fewer clients are allowed than configured, but only if that is so")
    func notice() throws {
        let configuration = try load("node: { id: 1, data: /d }\nmembers: ['1=unix:/a']")
        #expect(configuration.clientsMaximumConnections == 4096)
        let sink = MemorySink()
        let tracer = RaftTracer(sink: sink, level: .notice)
        let large = DescriptorBudget(limit: 65_536)
        #expect(DaemonNode.maximumClients(configuration, tracer: tracer, budget: large) == 4096)
        #expect(sink.events.isEmpty)
        let budget = DescriptorBudget(limit: 4096)
        #expect(DaemonNode.maximumClients(configuration, tracer: tracer, budget: budget) == budget.clients)
        let said = sink.events(of: .settingsHint)
        #expect(said.count == 1)
        let beginning = "clients.maximumConnections: is 4096, but only \(budget.clients) clients can connect: "
        #expect(said.first?.message.hasPrefix(beginning) == true)
    }
}
