import RaftPlatform

extension DiscoveryRound {
    /// The limit for the listed addresses, and for the hosts behind them.
    static let maximumAddresses = 256
    /// The limit for concurrent lookups and probes, well below those of the transport.
    private static let concurrency = 32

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

/// Returns the result of `body`, or cancels it after `timeout`.
/// - Throws: The error of `body`, or `RaftError` of code `timedOut`.
private func withTimeout<Value: Sendable>(
    _ timeout: Duration, _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup(of: Value?.self) { group in
        group.addTask { try await body() }
        group.addTask {
            try await Task.sleep(for: timeout)
            return nil
        }
        defer { group.cancelAll() }
        guard case let value?? = try await group.next() else {
            throw RaftError(.timedOut, "there was no result within \(DurationText(timeout))")
        }
        return value
    }
}
