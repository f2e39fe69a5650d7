public import RaftCore
public import ServiceLifecycle

/// Tests a gateway: a service that speaks a client protocol for a replicated state machine.
///
/// ```swift
/// let suite = GatewayConformance(
///     Counter(), command: { random in Int.random(in: 1...9, using: &random) },
///     gateway: { endpoint, cluster, role in
///         try GatewayServer(CounterGateway(cluster), listeningOn: "tcp:127.0.0.1:\(endpoint.port)", role: role)
///     },
///     client: { endpoint, amount in try await add(amount, port: endpoint.port) })
/// try await suite.check().requireConformance()
/// ```
///
/// The gateway gets a ``TestCluster``, which can reject commands and leave their outcome unknown. `GatewayServer`
/// of `RaftDaemon` makes a service of a `Gateway`.
public struct GatewayConformance<Machine: StateMachine>: Sendable {
    /// The seed of all random choices.
    public var seed: UInt64 = 1
    /// The number of commands for each property.
    public var commands = 100
    /// The maximum time that the suite waits for an expected event.
    public var timeout = Duration.seconds(20)
    /// The W3C header of a sampled trace that your client sends with each command; nil if the protocol has none.
    public var traceparent: String?

    let machine: @Sendable () throws -> Machine
    let command: @Sendable (inout SeededRandom) -> Machine.Command
    let gateway: @Sendable (TestEndpoint, TestCluster<Machine>, ClientRole) async throws -> any Service
    /// Whether the gateway knows the roles of clients.
    private var hasRoles = true
    let client: @Sendable (TestEndpoint, Machine.Command) async throws -> GatewayReply<Machine.Output>

    /// Creates the suite for a gateway whose clients have roles.
    /// - Parameters:
    ///   - machine: A state machine to which nothing was applied. The expression is evaluated for each property, so
    ///     create a stored state machine within it. That one may find the files of the property before.
    ///   - command: Makes a command that the gateway's protocol can express, from the given random number generator.
    ///   - gateway: Makes the gateway, which must listen at the endpoint, and give all clients the role.
    ///   - client: Connects to the endpoint, sends a command in the gateway's protocol, and returns the reply. Throws
    ///     if there is none, because the connection fails or closes.
    public init(
        _ machine: @autoclosure @escaping @Sendable () throws -> Machine,
        command: @escaping @Sendable (inout SeededRandom) -> Machine.Command,
        gateway: @escaping @Sendable (TestEndpoint, TestCluster<Machine>, ClientRole) async throws -> any Service,
        client: @escaping @Sendable (TestEndpoint, Machine.Command) async throws -> GatewayReply<Machine.Output>
    ) {
        self.machine = machine
        self.command = command
        self.gateway = gateway
        self.client = client
    }

    /// Creates the suite for a service that knows no roles, such as an application of a web framework.
    public init(
        _ machine: @autoclosure @escaping @Sendable () throws -> Machine,
        command: @escaping @Sendable (inout SeededRandom) -> Machine.Command,
        gateway: @escaping @Sendable (TestEndpoint, TestCluster<Machine>) async throws -> any Service,
        client: @escaping @Sendable (TestEndpoint, Machine.Command) async throws -> GatewayReply<Machine.Output>
    ) {
        self.init(
            try machine(), command: command, gateway: { endpoint, cluster, _ in try await gateway(endpoint, cluster) },
            client: client)
        hasRoles = false
    }

    /// All properties, in the order in which they are checked.
    package var properties: [ConformanceProperty] {
        Self.checks.map(\.property).filter { hasRoles || ![.roles, .commandRoles, .webPages].contains($0) }
    }

    /// Checks every property, and continues after a failure.
    /// - Parameter names: The names of the properties to check; nil for all.
    public func check(only names: [String]? = nil) async -> ConformanceReport {
        let checks = Self.checks
        return await ConformanceReport(of: "gateway", seed: seed, properties, only: names) { property in
            guard let check = checks.first(where: { $0.property == property }) else { return }
            let trial = try await GatewayTrial(self, property)
            do {
                try await trial.waitForFirstReply()
                try await check.run(trial)
            } catch {
                await trial.stop()
                throw error
            }
            await trial.stop()
        }
    }

    private static var checks:
        [(property: ConformanceProperty, run: @Sendable (GatewayTrial<Machine>) async throws -> Void)]
    {
        [
            (.serves, { _ in }),
            (.replies, { try await $0.replies() }),
            (.parallelCalls, { try await $0.parallelCalls() }),
            (.gatewayMetrics, { try await $0.countsCalls() }),
            (.gatewayTraces, { try await $0.tracesCalls() }),
            (.rejectedCommands, { try await $0.failures([.notLeader, .overloaded, .diskFull, .stopped]) }),
            (.problems, { try await $0.problems() }),
            (.unknownOutcomes, { try await $0.failures([.unknown]) }),
            (.closedGateway, { try await $0.rejectsWhileClosed() }),
            (.roles, { try await $0.rejectsReader() }),
            (.commandRoles, { try await $0.limitsWriter() }),
            (.webPages, { try await $0.rejectsWebPages() }),
            (.gatewayShutdown, { try await $0.shutdown() }),
        ]
    }
}

/// The reply of a gateway, as a client of its protocol understands it.
public enum GatewayReply<Output: Sendable>: Sendable {
    /// The command was applied, with this output. Nil if the protocol does not return the output.
    case done(Output?)
    /// The command was not applied, so the client may retry it.
    case notDone
    /// The command may have been applied, or not.
    case unknown
}
