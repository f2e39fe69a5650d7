extension PackageTemplate {
    /// Lines of text for the key-value state machine.
    var gateway: Parts {
        Parts(
            summary: "A gateway for clients that speak a protocol of their own",
            products: ["RaftDaemon", "RaftKeyValue"], testProducts: ["RaftTesting"],
            otherPackages: [".package(url: \"https://github.com/apple/swift-nio\", from: \"2.101.0\")"],
            otherProducts: [
                ".product(name: \"NIOCore\", package: \"swift-nio\")",
                ".product(name: \"NIOPosix\", package: \"swift-nio\")",
            ],
            source: """
                import NIOCore
                import NIOPosix
                import RaftDaemon
                import RaftKeyValue

                /// Serves the key-value state machine to programs on this host that send lines of text: `SET KEY VALUE`
                /// and `GET KEY`.
                public struct \(type)Gateway: Service {
                    private let machine: any Replicated<KeyValueMachine>
                    private let port: Int
                    private let maximumConnections: Int

                    /// - Parameters:
                    ///   - machine: The replicated state machine, as the daemon gives it to its gateways.
                    ///   - maximumConnections: The maximum number of clients at a time.
                    public init(_ machine: any Replicated<KeyValueMachine>, port: Int, maximumConnections: Int) {
                        self.machine = machine
                        self.port = port
                        self.maximumConnections = maximumConnections
                    }

                    /// Serves until the daemon is to stop.
                    public func run() async throws {
                        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton.next())
                            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                            .bind(host: "127.0.0.1", port: port) { channel in
                                channel.eventLoop.makeCompletedFuture {
                                    let connection = try NIOAsyncChannel<ByteBuffer, ByteBuffer>(
                                        wrappingChannelSynchronously: channel)
                                    // NIO needs each connection until it is closed, also if the server drops it.
                                    channel.closeFuture.whenComplete { _ in withExtendedLifetime(connection) {} }
                                    return connection
                                }
                            }
                        try await withGracefulShutdownHandler {
                            try await server.executeThenClose { connections in
                                try await withThrowingTaskGroup(of: Void.self) { group in
                                    var count = 0
                                    // A closed server still gives the accepted connections. Each must be served.
                                    for try await connection in connections {
                                        // At the limit, further clients wait until another one has left.
                                        if count < maximumConnections { count += 1 } else { _ = try await group.next() }
                                        // An error ends this connection only.
                                        group.addTask { try? await serve(connection) }
                                    }
                                }
                            }
                        } onGracefulShutdown: {
                            server.channel.close(promise: nil)
                        }
                    }

                    private func serve(_ connection: NIOAsyncChannel<ByteBuffer, ByteBuffer>) async throws {
                        try await connection.executeThenClose { input, output in
                            var received = ByteBuffer()
                            for try await bytes in input.cancelOnGracefulShutdown() {
                                // Frees the lines that were answered.
                                received.discardReadBytes()
                                received.writeImmutableBuffer(bytes)
                                while let end = received.readableBytesView.firstIndex(of: UInt8(ascii: "\\n")) {
                                    let line = received.readString(length: end - received.readerIndex) ?? ""
                                    received.moveReaderIndex(forwardBy: 1)
                                    try await output.write(ByteBuffer(string: await answer(line) + "\\n"))
                                }
                                // No valid line is that long: the client speaks another protocol.
                                guard received.readableBytes < 1 << 20 else { return }
                            }
                        }
                    }

                    /// Returns the answer to a line.
                    private func answer(_ line: String) async -> String {
                        let words = line.split(separator: " ", maxSplits: 2).map { Array($0.utf8) }
                        do throws(RaftError) {
                            switch (words.first, words.count) {
                            case (Array("SET".utf8), 3):
                                _ = try await machine.propose(.put(key: words[1], value: words[2]))
                                return "OK"
                            case (Array("GET".utf8), 2):
                                let answer = try await machine.query(.get(key: words[1]))
                                guard let value = answer.value else { return "NONE" }
                                return String(decoding: value, as: UTF8.self)
                            default: return "ERROR write SET KEY VALUE or GET KEY"
                            }
                        } catch {
                            // The client must not repeat a command that may have been applied.
                            return (error.outcome == .unknown ? "UNKNOWN " : "ERROR ") + error.message
                        }
                    }
                }

                """,
            test: """
                import NIOCore
                import NIOPosix
                import RaftKeyValue
                import RaftTesting
                import Testing
                import \(type)Plugin

                @Test("The gateway passes the conformance suite")
                func conformance() async throws {
                    let suite = GatewayConformance(
                        KeyValueMachine(),
                        command: { random in
                            let number = Int.random(in: 1...99, using: &random)
                            return .put(key: Array("key\\(number)".utf8), value: Array("value \\(number)".utf8))
                        },
                        gateway: { endpoint, cluster in
                            \(type)Gateway(cluster, port: Int(endpoint.port), maximumConnections: 10)
                        },
                        client: { endpoint, command in
                            guard case .put(let key, let value) = command else { return .notDone }
                            let line = String(decoding: Array("SET ".utf8) + key + [32] + value, as: UTF8.self)
                            let answer = try await send(line, port: Int(endpoint.port))
                            return answer == "OK" ? .done(nil) : answer.hasPrefix("UNKNOWN") ? .unknown : .notDone
                        })
                    try await suite.check().requireConformance()
                }

                /// Sends a line over a new connection, and returns the answer.
                private func send(_ line: String, port: Int) async throws -> String {
                    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                        .connect(host: "127.0.0.1", port: port).get()
                    let connection = try await channel.eventLoop.submit {
                        try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                    }.get()
                    return try await connection.executeThenClose { input, output in
                        try await output.write(ByteBuffer(string: line + "\\n"))
                        var answer = ""
                        for try await bytes in input {
                            answer += String(buffer: bytes)
                            if answer.hasSuffix("\\n") { return String(answer.dropLast()) }
                        }
                        throw ChannelError.eof
                    }
                }

                """,
            daemon: """
                import RaftDaemon
                import RaftKeyValue
                import \(type)Plugin

                /// A node of a cluster that keeps keys and values, and serves them through a `\(type)Gateway`.
                @main struct \(type)Daemon: Daemon {
                    static let port = ConfigurationKey(
                        "port", .integer(in: 1...65535), default: 7300, summary: "The TCP port on this host")

                    static let modules: [RaftModule] = [
                        .machine("keyvalue") { _ in KeyValueMachine() },
                        .gatewayService("\(name)", settings: [port], machine: KeyValueMachine.self) { context, machine in
                            \(type)Gateway(
                                machine, port: try context.integer("port"),
                                maximumConnections: context.maximumConnections)
                        },
                    ]
                }

                """,
            configuration: "gateways: { \(name): { port: 7300 } }\n",
            commands: "printf 'SET greeting hello\\nGET greeting\\n' | nc -q 1 127.0.0.1 7300")
    }
}
