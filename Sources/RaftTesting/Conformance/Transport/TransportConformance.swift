public import RaftCore

/// Tests a transport: messages that must arrive, messages that must not, connections that come and go, and shutdown.
///
/// ```swift
/// let suite = TransportConformance { endpoint in
///     TransportSite(.mine(listeningOn: "mine:\(endpoint.port)"), at: "mine:\(endpoint.port)")
/// }
/// try await suite.check().requireConformance()
/// ```
///
/// The suite runs small clusters in the test process, with a transport for each node.
public struct TransportConformance: Sendable {
    /// The limits of the transport, and how thoroughly the suite tests it.
    public var options: TransportConformanceOptions
    let make: @Sendable (TestEndpoint) throws -> TransportSite

    /// Creates the suite for a transport.
    ///
    /// - Parameter make: Makes the transport of a node. Called again with the same endpoint when the node restarts.
    public init(
        options: TransportConformanceOptions = TransportConformanceOptions(),
        make: @escaping @Sendable (_ endpoint: TestEndpoint) throws -> TransportSite
    ) {
        self.options = options
        self.make = make
    }

    /// All properties, in the order in which they are checked.
    package var properties: [ConformanceProperty] { Self.checks.map(\.property) }

    /// Checks every property, the simple ones first, and continues after a failure.
    /// - Parameter names: The names of the properties to check; nil for all.
    public func check(only names: [String]? = nil) async -> ConformanceReport {
        await ConformanceReport(
            of: "transport", seed: options.seed, properties, only: names
        ) { property in
            guard let check = Self.checks.first(where: { $0.property == property }) else { return }
            let trial = try TransportTrial(property, options: options, make: make)
            do {
                try await check.run(trial)
            } catch {
                await trial.stopAll()
                throw error
            }
            await trial.stopAll()
        }
    }

    private static let checks: [(property: ConformanceProperty, run: @Sendable (TransportTrial) async throws -> Void)] =
        [
            (.connectReported, { try await $0.connectReported() }),
            (.replyPath, { try await $0.replyPath() }),
            (.intact, { try await $0.intact() }),
            (.inOrder, { try await $0.inOrder() }),
            (.bothDirections, { try await $0.bothDirections() }),
            (.largeMessages, { try await $0.largeMessages() }),
            (.flush, { try await $0.flush() }),
            (.addressee, { try await $0.addressee() }),
            (.sender, { try await $0.sender() }),
            (.clusterName, { try await $0.clusterName() }),
            (.clusterIdentity, { try await $0.clusterIdentity() }),
            (.formationOnly, { try await $0.formationOnly() }),
            (.rejectedHandshakes, { try await $0.rejectedHandshakes() }),
            (.disconnectReported, { try await $0.disconnectReported() }),
            (.reconnects, { try await $0.reconnects() }),
            (.offlinePeers, { try await $0.offlinePeers() }),
            (.updatePeers, { try await $0.updatePeers() }),
            (.updateIdentity, { try await $0.updateIdentity() }),
            (.addressInUse, { try await $0.addressInUse() }),
            (.shutdown, { try await $0.shutdown() }),
        ]
}

/// The options of a ``TransportConformance``, with the limits of the transport.
public struct TransportConformanceOptions: Sendable {
    /// The seed of all random choices.
    public var seed: UInt64 = 1
    /// The size of the largest message's entries, in bytes.
    public var maximumMessageBytes = 4 << 20
    /// The number of bytes that the transport may queue for an offline peer.
    public var queueBytes = 64 << 20
    /// The maximum time that the suite waits for an expected event.
    public var timeout = Duration.seconds(20)
    /// The number of messages in the checks of order and loss.
    package var messages = 2000

    public init() {}
}

/// The transport of a node in the conformance suite, and its addresses.
public struct TransportSite: Sendable {
    let provider: TransportProvider
    let addresses: [String]

    /// Pairs a transport with its addresses.
    ///
    /// - Parameter addresses: The addresses at which other nodes reach this one.
    public init(_ provider: TransportProvider, at addresses: String...) {
        self.provider = provider
        self.addresses = addresses
    }
}
