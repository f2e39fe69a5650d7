import Logging
import NIOCore
import RaftClient
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("Whether a gateway is open")
struct GatewayAvailabilityTests {
    private let availability = GatewayAvailability(name: "a")

    private static func report(_ state: MemberState, role: RaftRole = .follower, open: [String]? = ["a"])
        -> MemberReport
    {
        let status = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "test", role: role, term: 1)
        var report = MemberReport(status, state: state)
        report.openGateways = open
        return report
    }

    /// Records the same view at each time, and returns whether the gateway was open after it.
    private func isOpen(
        _ state: MemberState, role: RaftRole = .follower, others: [MemberReport] = [report(.ready)],
        at seconds: Double...
    ) -> [Bool] {
        seconds.map { time in
            let wasOpen = availability.isOpen
            let view = ClusterView(own: Self.report(state, role: role), others: others)
            let hasChanged = availability.record(view, at: .seconds(time))
            #expect(hasChanged == (wasOpen != availability.isOpen))
            return availability.isOpen
        }
    }

    @Test(
        "It closes after two seconds in which only another member serves, and opens after five of being ready",
        arguments: [MemberState.diskFull, .diskStalled, .halted, .lagging, .snapshot, .noLeader])
    func delays(_ state: MemberState) {
        #expect(isOpen(state, at: 0, 1.9) == [true, true])
        #expect(isOpen(.ready, at: 2) == [true])
        #expect(isOpen(state, at: 3, 4.9, 5) == [true, true, false])
        #expect(isOpen(.ready, at: 6, 10.9) == [false, false])
        #expect(isOpen(state, at: 11) == [false])
        #expect(isOpen(.ready, at: 12, 16.9, 17) == [false, false, true])
    }

    @Test("If no other member serves, it stays open, or opens at once", arguments: [MemberState.ready, .diskFull])
    func alone(_ state: MemberState) {
        let cases = [
            [], [Self.report(.diskFull)], [Self.report(.ready, open: nil)], [Self.report(.ready, open: ["b"])],
        ]
        for (index, others) in cases.enumerated() {
            let start = Double(100 * index)
            #expect(isOpen(.diskFull, at: start, start + 2) == [true, false])
            #expect(isOpen(state, others: others, at: start + 3, start + 60) == [true, true])
        }
    }

    @Test("After a long election, it does not close because another member is ready first")
    func election() {
        #expect(isOpen(.noLeader, others: [Self.report(.noLeader)], at: 0, 30) == [true, true])
        #expect(isOpen(.lagging, at: 31, 32) == [true, true])
    }

    @Test("That of a removed member closes at once, and stays closed without any report")
    func removed() {
        #expect(isOpen(.notMember, role: .removed, at: 0) == [false])
        #expect(isOpen(.notMember, role: .removed, others: [], at: 1, 60) == [false, false])
    }
}

@Suite("Gateways of members that cannot serve", .timeLimit(.minutes(2)))
struct SickMemberTests {
    private struct Echo: Gateway {
        func configure(_ channel: any Channel, for client: GatewayClient) throws {
            try channel.pipeline.syncOperations.addHandler(EchoHandler(banner: "hello"))
        }
    }

    /// A state machine that halts at its first command, which it cannot decode.
    private struct Halting: StateMachine, Codable {
        struct Command: Codable, Sendable {
            init(from decoder: any Decoder) throws { throw CancellationError() }
        }

        static var name: String { Register.name }

        mutating func apply(_ command: Command, at entry: EntryPosition) -> Int { 0 }
    }

    private let directory: TemporaryDirectory
    private let sink = MemorySink()

    init() throws { directory = try TemporaryDirectory() }

    private func address(_ id: Int) -> String { "unix:\(directory.path)/\(id).sock" }

    private func connect() async throws -> LineConnection {
        try await LineConnection(to: SocketAddress(unixDomainSocketPath: "\(directory.path)/echo-2.sock"))
    }

    /// Runs a node during `body`, which also gets the context of its gateway.
    private func run<Machine: StateMachine>(
        _ id: Int, _ machine: Machine, body: (DaemonNode, ModuleContext) async throws -> Void
    ) async throws {
        let contexts = AsyncStream.makeStream(of: ModuleContext.self)
        let registry = try ModuleRegistry(modules: [
            .machine("register") { _ in machine },
            .gateway("echo", machine: Machine.self) { context, _ in
                contexts.continuation.yield(context)
                return Echo()
            },
        ])
        let configuration = try load(
            """
            node: { id: \(id) }
            storage: { module: memory }
            transport: { listen: ["\(address(id))"] }
            clients: { drain: 1ms }
            gateways: { echo: { listen: ["unix:\(directory.path)/echo-\(id).sock"] } }
            """, registry: registry)
        let node = try await DaemonNode.start(
            configuration: configuration, registry: registry, tracer: RaftTracer(sink: sink, level: .notice))
        let group = ServiceGroup(configuration: .init(services: node.services, logger: .init(label: "test")))
        async let running: Void = group.run()
        for await context in contexts.stream.prefix(1) { try await body(node, context) }
        await group.triggerGracefulShutdown()
        try await running
    }

    /// Runs node 1 during `body`, as the leader of a cluster with the learner 2.
    private func lead(_ two: DaemonNode, _ body: (DaemonNode) async throws -> Void) async throws {
        try await run(1, Register()) { one, _ in
            try await one.raft.bootstrap([1: address(1)])
            try await one.raft.wait(for: .role(.leader))
            try await one.raft.change([.add(2, addresses: [address(2)], as: .learner)])
            try await until { two.service.readiness.isPassing }
            try await body(one)
        }
    }

    @Test("A halted member ends its connections while another one serves, and opens when that one stops", .slow)
    func halted() async throws {
        try await run(2, Halting()) { two, context in
            let client = try await connect()
            #expect(await client.next() == "hello")
            try await lead(two) { one in
                _ = try await one.raft.machine(Register.self).propose(1)
                #expect(await client.next() == "goodbye")
                // The handler never closes, so the daemon has done it.
                #expect(await client.next() == nil)
                let applied = await two.raft.status().appliedIndex
                try await until { context.highestPeerAppliedIndex > applied && !context.gatewayIsOpen }
            }
            #expect(try await eventually { try await connect().next() == "hello" })
        }
    }

    @Test("A removed member answers HTTP/1 with 503, and HTTP/2 with no byte", .slow)
    func removed() async throws {
        try await run(2, Register()) { two, _ in
            try await lead(two) { one in
                try await one.raft.change([.remove(2)])
                try await two.raft.wait(for: .role(.removed))
                try await until { !sink.events(of: .gatewayClosed).isEmpty }
            }
            let isRefused = try await eventually {
                let client = try await connect()
                client.send("POST /a HTTP/1.1\r\n\r")
                return await client.next() == "HTTP/1.1 503 Service Unavailable\r"
            }
            #expect(isRefused)
            let client = try await connect()
            client.send("PRI * HTTP/2.0\r\n\r")
            #expect(await client.next() == nil)
        }
    }
}
