/// One round of discovery: the listed addresses, and the answer of each.
struct DiscoveryRound: Sendable {
    typealias Answer = Result<DiscoveredNode, TransportError>

    /// The limit for the listed addresses, and for the hosts behind them.
    static let maximumAddresses = 256
    /// The limit for concurrent lookups and probes, well below those of the transport.
    private static let concurrency = 32

    /// The answer at the address of each host.
    var answers: [String: Answer] = [:]
    /// The reason why the list of addresses is missing or incomplete; nil if it is neither.
    var failure: String?

    var nodes: [DiscoveredNode] { answers.values.compactMap { try? $0.get() } }

    /// The addresses at which no node of this cluster's name has answered, in order, each with its reason.
    var unanswered: [String] {
        answers.sorted { $0.key < $1.key }.compactMap { address, answer in
            if case .failure(let error) = answer { "\(address): \(error)" } else { nil }
        }
    }

    /// Lists the addresses, resolves their names, and probes each host.
    /// - Parameter known: Answers that still hold, by address. These addresses are not probed.
    static func run(
        _ discovery: any Discovery, over transport: ChannelTransport, known: [String: DiscoveredNode] = [:]
    ) async -> DiscoveryRound {
        var round = DiscoveryRound()
        do {
            let listed = round.limited(try await withTimeout(.seconds(10)) { try await discovery.addresses() })
            let hosts = round.limited(await map(listed) { await transport.resolve($0) }.values.joined())
            round.answers = await map(hosts) { address in
                if let node = known[address] { .success(node) } else { await transport.probe(address) }
            }
        } catch {
            round.failure = "discovery failed: \(error)".onOneLine
        }
        return round
    }

    /// Returns the distinct addresses up to the limit, and records a failure if there are more.
    private mutating func limited(_ addresses: some Sequence<String>) -> [String] {
        let distinct = Set(addresses).sorted()
        if distinct.count > Self.maximumAddresses {
            failure = "discovery lists \(distinct.count) addresses, and only \(Self.maximumAddresses) are probed"
        }
        return Array(distinct.prefix(Self.maximumAddresses))
    }

    private static func map<Value: Sendable>(
        _ addresses: [String], _ body: @escaping @Sendable (String) async -> Value
    ) async -> [String: Value] {
        await withTaskGroup(of: (address: String, value: Value).self) { group in
            var values: [String: Value] = [:]
            for (position, address) in addresses.enumerated() {
                if position >= concurrency, let done = await group.next() { values[done.address] = done.value }
                group.addTask { (address, await body(address)) }
            }
            for await done in group { values[done.address] = done.value }
            return values
        }
    }
}
