extension PackageTemplate {
    /// TCP without encryption.
    var transport: Parts {
        Parts(
            summary: "A transport between the members of a cluster",
            products: ["RaftCore", "RaftTransportUnix"], testProducts: ["RaftTesting"], usesNIO: true,
            source: """
                import NIOCore
                import NIOPosix
                import RaftCore
                import RaftTransportUnix

                /// Connects members over TCP, without encryption: any program that can connect can take part.
                public struct \(type)Transport: ChannelProvider {
                    public init() {}

                    public func listen(
                        on address: String, eventLoop: any EventLoop,
                        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
                    ) async throws -> any Channel {
                        try await ServerBootstrap(group: eventLoop)
                            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                            .childChannelInitializer(initializer)
                            .bind(to: target(address)).get()
                    }

                    public func connect(
                        to address: String, eventLoop: any EventLoop,
                        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
                        failed: @escaping @Sendable (any Error) -> Void
                    ) {
                        do {
                            try ClientBootstrap(group: eventLoop)
                                .channelOption(.tcpOption(.tcp_nodelay), value: 1)
                                .channelInitializer(initializer)
                                .connect(to: target(address)).whenFailure(failed)
                        } catch {
                            failed(error)
                        }
                    }

                    public func check(_ address: String) throws { _ = try target(address) }

                    private func target(_ text: String) throws -> SocketAddress {
                        let address = try RaftAddress(text)
                        guard let host = address.host, let port = address.port else {
                            throw TransportError("address \\(text) has no port: write tcp:IP-ADDRESS:PORT")
                        }
                        return try SocketAddress(ipAddress: host, port: port)
                    }
                }

                """,
            test: """
                import RaftCore
                import RaftTesting
                import RaftTransportUnix
                import Testing
                import \(type)Plugin

                @Test("The transport passes the conformance suite")
                func conforms() async throws {
                    try await TransportConformance { endpoint in
                        let address = "tcp:127.0.0.1:\\(endpoint.port)"
                        return TransportSite(.channels(\(type)Transport(), listeningOn: [address]), at: address)
                    }.check().requireConformance()
                }

                """,
            daemon: """
                import RaftdModules
                import \(type)Plugin

                /// A `raftd` that can also reach its peers with a `\(type)Transport`.
                @main struct \(type)Daemon: Daemon {
                    static let name = "raftd"
                    static let modules = RaftModule.raftd + [
                        .transport("\(name)") { context in .channels(\(type)Transport(), listeningOn: context.listen) }
                    ]
                }

                """,
            address: "tcp:127.0.0.1:7101",
            configuration: "transport: { module: \(name) }\n",
            commands: Self.keyValueCommands,
            adoption: "Members must reach each other, so set `transport.module: \(name)` on all of them, with TCP\n"
                + "addresses. Mask `raftd-peer@.socket`, because this transport uses no inherited socket.")
    }
}
