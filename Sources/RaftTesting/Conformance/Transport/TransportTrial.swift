import RaftCore
import RaftMembership
import RaftTracing
import Synchronization

/// One check of a transport with a few nodes.
final class TransportTrial: Sendable {
    let property: ConformanceProperty
    let options: TransportConformanceOptions
    private let make: @Sendable (TestEndpoint) throws -> TransportSite
    private let scratch: ScratchDirectory
    private let state = Mutex(State())

    private struct State {
        var endpoints: [NodeID: TestEndpoint] = [:]
        var running: [TransportNode] = []
        var number: UInt64 = 1_000_000
        var history: [String] = []
    }

    static let cluster = ClusterID(high: 0x1122_3344_5566_7788, low: 0x99AA_BBCC_DDEE_FF00)
    static let otherCluster = ClusterID(high: 1, low: 2)

    init(
        _ property: ConformanceProperty, options: TransportConformanceOptions,
        make: @escaping @Sendable (TestEndpoint) throws -> TransportSite
    ) throws {
        self.property = property
        self.options = options
        self.make = make
        scratch = try ScratchDirectory("net")
    }

    func failure(_ message: String) -> ConformanceFailure {
        ConformanceFailure(property, message, history: state.withLock { $0.history })
    }

    /// Adds an operation in words. Repeated attempts are listed once.
    private func addToHistory(_ operation: String) {
        state.withLock { state in
            if !state.history.contains(operation) { state.history.append(operation) }
        }
    }

    // MARK: Nodes

    /// Starts a node. A node that was there before has the same endpoint again.
    func start(
        _ id: NodeID, incarnation: Incarnation = 1, name: String = "demo", cluster: ClusterID? = TransportTrial.cluster
    ) async throws -> TransportNode {
        let node = try prepare(id, incarnation: incarnation)
        do {
            try await node.start(name, cluster)
        } catch {
            await node.stop()
            throw failure("node \(id) cannot start: \(error)")
        }
        state.withLock { $0.running.append(node) }
        return node
    }

    /// Makes a node without starting it.
    func prepare(_ id: NodeID, incarnation: Incarnation = 1) throws -> TransportNode {
        let endpoint = try endpoint(of: id)
        do {
            let site = try make(endpoint)
            let context = TransportContext(
                node: id, tracer: .silent, maximumMessageBytes: options.maximumMessageBytes)
            let (transport, environment) = try site.provider.make(context)
            return TransportNode(
                Member(id: id, incarnation: incarnation), addresses: site.addresses, transport: transport,
                environment: environment,
                run: ProcessRun(
                    startCounter: 3, nonce: id.rawValue * 77, term: Term(incarnation.rawValue),
                    versions: Versions(machine: Int(id.rawValue), features: 5)),
                addToHistory: { self.addToHistory($0) })
        } catch {
            throw failure("the transport of node \(id) cannot be created: \(error)")
        }
    }

    private func endpoint(of id: NodeID) throws -> TestEndpoint {
        if let known = state.withLock({ $0.endpoints[id] }) { return known }
        let endpoint = try TestEndpoint(node: id, in: scratch)
        state.withLock { $0.endpoints[id] = endpoint }
        return endpoint
    }

    func stop(_ node: TransportNode) async {
        state.withLock { state in state.running.removeAll { $0 === node } }
        await node.stop()
    }

    func stopAll() async {
        let running = state.withLock { state in
            defer { state.running = [] }
            return state.running
        }
        for node in running { await node.stop() }
    }

    // MARK: Waiting

    /// Waits until `condition` holds.
    /// - Parameter event: what is waited for, as in "a message from node 1".
    func wait(for event: @autoclosure () -> String, _ condition: () async -> Bool) async throws {
        guard await RaftTesting.wait(atMost: options.timeout, for: condition) else {
            throw failure("timed out after \(options.timeout) waiting for \(event())")
        }
    }

    func waitForConnection(_ one: TransportNode, _ other: TransportNode) async throws {
        try await wait(for: "a report at node \(one.member.id) of the connection with node \(other.member.id)") {
            one.listener.now.connected.contains { $0.member == other.member }
                && one.listener.now.present.contains(other.member.id)
        }
    }

    /// Starts two nodes and lets the first one connect. There is no other connection, so messages stay in order.
    func pair(cluster: ClusterID? = TransportTrial.cluster) async throws -> (TransportNode, TransportNode) {
        let one = try await start(1, cluster: cluster)
        let two = try await start(2, cluster: cluster)
        await one.meet(two)
        try await waitForConnection(one, two)
        try await waitForConnection(two, one)
        return (one, two)
    }

    /// Returns a number that no other message of this check has.
    private func newNumber() -> UInt64 {
        state.withLock { state in
            state.number += 1
            return state.number
        }
    }

    /// Sends messages until one arrives. Every earlier message on the same connection has arrived by then, or never
    /// will.
    func flushThrough(
        from one: TransportNode, to other: TransportNode,
        _ message: (EnvelopeSamples, UInt64) -> Envelope = { $0.heartbeat($1) }
    ) async throws {
        let first = newNumber()
        try await wait(for: "a message from node \(one.member.id) at node \(other.member.id)") {
            let samples = EnvelopeSamples(from: one.member, to: other.member)
            await one.send([message(samples, newNumber())])
            return other.listener.numbers.contains { $0 > first }
        }
    }

    /// Checks that none of `envelopes` arrived at `node`.
    func expectNone(of envelopes: [Envelope], at node: TransportNode, _ what: String) throws {
        let found = node.listener.now.envelopes
        if let wrong = envelopes.first(where: { found.contains($0) }) {
            throw failure(
                "\(what) was delivered: \(wrong.message.name) from \(wrong.from) to \(wrong.to), at \(node.member)")
        }
    }
}
