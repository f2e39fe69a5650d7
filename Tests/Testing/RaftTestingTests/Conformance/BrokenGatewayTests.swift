import RaftCore
import RaftMembership
import RaftTesting
import TestHelpers
import Testing

@Suite("The conformance suite of gateways", .serialized)
struct BrokenGatewayTests {
    /// Each mistake, and the property that it breaks.
    static let table: [(GatewayFault, ConformanceProperty)] = [
        (.neverListens, .serves),
        (.endsAtOnce, .serves),
        (.signLost, .replies),
        (.amountReturned, .replies),
        (.refusedIsDone, .replies),
        (.replyShared, .parallelCalls),
        (.rejectedIsDone, .rejectedCommands),
        (.silentAfterFailure, .rejectedCommands),
        (.problemWithoutAdvice, .problems),
        (.unknownIsNotDone, .unknownOutcomes),
        (.unknownIsDone, .unknownOutcomes),
        (.unknownIsRepeated, .unknownOutcomes),
        (.roleIgnored, .roles),
        (.forbiddenIsDone, .roles),
        (.commandRoleIgnored, .commandRoles),
        (.shutdownIgnored, .gatewayShutdown),
        (.shutdownFails, .gatewayShutdown),
    ]

    private static func suite(_ fault: GatewayFault? = nil) -> GatewayConformance<Adder> {
        var suite = GatewayConformance(
            Adder(),
            command: { random in Int.random(in: -20...20, using: &random) },
            gateway: { endpoint, cluster, role in TextGateway(endpoint.name, cluster, role: role, fault: fault) },
            client: { endpoint, amount in
                let reply = try await TextGateway.send("\(amount)", to: endpoint.name)
                if reply == "not done" { return .notDone }
                if reply == "unknown" { return .unknown }
                return .done(Int(reply.dropFirst("done ".count)))
            })
        // The suite waits this long for a broken gateway.
        if fault != nil { suite.timeout = .seconds(1) }
        return suite
    }

    @Test("A correct gateway conforms (W1)")
    func conforms() async throws {
        let report = await Self.suite().check()
        try report.requireConformance()
        // What was not checked must not count as held.
        #expect(report.skipped.map { $0.prefix { $0 != ":" } } == ["metrics", "traces", "closed", "web-pages"])
    }

    @Test(
        "The report names the property that a mistake breaks, and no property before it (W1)", .slow, arguments: table)
    func broken(fault: GatewayFault, property: ConformanceProperty) async throws {
        let suite = Self.suite(fault)
        let report = await suite.check(only: suite.properties.names(through: property))
        #expect(report.failures.map(\.property) == [property], "\(report)")
        #expect(report.failures.allSatisfy { !$0.message.contains("unexpected error") }, "\(report)")
    }

    @Test("The table has every mistake, and one for every property that needs no GatewayServer")
    func completeness() {
        #expect(Set(Self.table.map(\.0)) == Set(GatewayFault.allCases))
        // `GatewayMeterTests` and `GatewayServerTests` plant the mistakes for these.
        let ofServers: Set<ConformanceProperty> = [.gatewayMetrics, .gatewayTraces, .closedGateway, .webPages]
        #expect(Set(Self.suite().properties).subtracting(Self.table.map(\.1)) == ofServers)
    }

    @Test("A test cluster applies commands, and fails with the error that it is given")
    func cluster() async throws {
        let cluster = TestCluster(Adder())
        #expect(try await cluster.propose(5) == 5)
        await #expect(throws: RaftError.self) { try await cluster.propose(7) }
        cluster.failure = RaftError(.notLeader, "there is no leader")
        await #expect(throws: RaftError.self) { try await cluster.propose(1) }
        #expect(cluster.machine.total == 5, "a rejected command is not applied")
        cluster.failure = RaftError(.unknown, "the leader was lost")
        await #expect(throws: RaftError.self) { try await cluster.propose(1) }
        #expect(cluster.machine.total == 6, "a command of unknown outcome may be applied")
    }

    @Test("A test cluster shows its status, and hands leadership over once")
    func status() async throws {
        let cluster = TestCluster(Adder())
        _ = try await cluster.propose(5)
        let before = cluster.status()
        #expect(before.role == .leader && before.appliedIndex == 1 && before.membership.voters == [1, 2])
        let stranger = #expect(throws: RaftError.self) { try cluster.transferLeadership(to: 3) }
        #expect(stranger?.code == .transferFailed)
        #expect(try cluster.transferLeadership() == 2)
        #expect(cluster.status().leader?.id == 2 && cluster.status().term > before.term)
        let again = #expect(throws: RaftError.self) { try cluster.transferLeadership() }
        #expect(again?.code == .notLeader)
    }
}
