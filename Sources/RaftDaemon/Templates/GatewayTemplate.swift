extension PackageTemplate {
    /// Lines of text for the key-value state machine.
    var gateway: Parts {
        Parts(
            summary: "A gateway for clients that speak a protocol of their own",
            products: ["RaftDaemon", "RaftKeyValue"], testProducts: ["RaftTesting"],
            daemonProducts: ["RaftKeyValue"], usesNIO: true,
            source: """
                import NIOCore
                import RaftDaemon
                import RaftKeyValue

                /// Serves keys and values to programs that send lines of text: `SET KEY VALUE` and `GET KEY`.
                public struct \(type)Gateway: Gateway {
                    private let store: KeyValueStore

                    /// - Parameter node: The node, as the daemon gives it to its gateways.
                    public init(_ node: any RaftNode<KeyValueMachine>) { store = KeyValueStore(node) }

                    /// Sets up the connection of a new client.
                    public func configure(_ channel: any Channel, for client: GatewayClient) throws {
                        // A client may close its sending side, and still wait for answers.
                        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
                        let handler = LineHandler { line in await serve(line, for: client) }
                        try channel.pipeline.syncOperations.addHandler(handler)
                    }

                    /// Answers a line as one call in the node's metrics and traces.
                    private func serve(_ line: String, for client: GatewayClient) async -> String {
                        let call = client.meter.method(["SET", "GET"].first { line.hasPrefix($0) }).begin()
                        let reply = await call.withTrace { await answer(line, as: client.role) }
                        call.end(error: ["ERROR", "UNKNOWN"].first { reply.hasPrefix($0) })
                        return reply
                    }

                    /// Returns the answer to a line.
                    private func answer(_ line: String, as role: ClientRole) async -> String {
                        let words = line.split(separator: " ", maxSplits: 2).map(String.init)
                        do {
                            switch (words.first, words.count) {
                            case ("SET", 3):
                                guard role >= .write else { return "ERROR this needs the role write" }
                                try await store.put(words[1], words[2])
                                return "OK"
                            case ("GET", 2):
                                guard let item = try await store.get(words[1]) else { return "NONE" }
                                // Other clients can store any bytes, but an answer must be one line.
                                guard !item.value.contains(10) else { return "ERROR the value has several lines" }
                                return "VALUE " + String(decoding: item.value, as: UTF8.self)
                            default: return "ERROR write SET KEY VALUE or GET KEY"
                            }
                        } catch let error as RaftError where error.outcome == .unknown || error.code == .outputLost {
                            // The client must not repeat a command that may have been applied.
                            return "UNKNOWN \\(error.message)"
                        } catch {
                            return "ERROR \\(error)"
                        }
                    }
                }

                /// Answers the lines of one connection, one at a time.
                private final class LineHandler: ChannelDuplexHandler {
                    typealias InboundIn = ByteBuffer
                    typealias OutboundIn = ByteBuffer

                    private let answer: @Sendable (String) async -> String
                    private var received = ByteBuffer()
                    private var isAnswering = false
                    private var isEnding = false

                    init(answer: @escaping @Sendable (String) async -> String) { self.answer = answer }

                    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
                        received.writeImmutableBuffer(unwrapInboundIn(data))
                        answerNextLine(context)
                    }

                    /// Reads nothing while an answer is under way, so that a client cannot fill the memory.
                    func read(context: ChannelHandlerContext) {
                        if !isAnswering { context.read() }
                    }

                    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
                        let hasSentAll = event as? ChannelEvent == .inputClosed
                        guard event is ChannelShouldQuiesceEvent || hasSentAll else { return }
                        isEnding = true
                        answerNextLine(context)
                    }

                    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

                    private func answerNextLine(_ context: ChannelHandlerContext) {
                        guard !isAnswering, context.channel.isActive else { return }
                        guard let end = received.readableBytesView.firstIndex(of: UInt8(ascii: "\\n")) else {
                            received.discardReadBytes()
                            // No valid line is that long: the client speaks another protocol.
                            let isTooLong = received.readableBytes > 1 << 20
                            return isEnding || isTooLong ? context.close(promise: nil) : context.read()
                        }
                        let line = received.readString(length: end - received.readerIndex) ?? ""
                        received.moveReaderIndex(forwardBy: 1)
                        isAnswering = true
                        let task = Task { [answer] in await answer(line) }
                        // Without a quorum, a call can wait for a minute. Cancelled, it throws at once.
                        let timeout = context.eventLoop.scheduleTask(in: .seconds(7)) { task.cancel() }
                        context.eventLoop.makeFutureWithTask { await task.value }.assumeIsolated()
                            .flatMap { context.writeAndFlush(NIOAny(ByteBuffer(string: $0 + "\\n"))) }
                            .whenComplete { _ in
                                timeout.cancel()
                                self.isAnswering = false
                                self.answerNextLine(context)
                            }
                    }
                }

                """,
            test: """
                import NIOCore
                import NIOPosix
                import RaftDaemon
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
                        gateway: { endpoint, cluster, role in
                            let address = "tcp:127.0.0.1:\\(endpoint.port)"
                            return try GatewayServer(\(type)Gateway(cluster), listeningOn: address, role: role)
                        },
                        client: { endpoint, command in
                            guard case .put(let put) = command else { return .notDone }
                            let line = String(decoding: Array("SET ".utf8) + put.key + [32] + put.value, as: UTF8.self)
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
                import RaftKeyValue
                import RaftdModules
                import \(type)Plugin

                /// A `raftd` that can also serve its keys and values through a `\(type)Gateway`.
                @main struct \(type)Daemon: Daemon {
                    static let name = "raftd"
                    static let modules = RaftModule.raftd + [
                        .gateway("\(name)", machine: KeyValueMachine.self) { _, node in \(type)Gateway(node) }
                    ]
                }

                """,
            configuration: "gateways: { \(name): { listen: [\"unix:\(name).sock\"] } }\n",
            commands: "printf 'SET message hello\\nGET message\\n' | nc -q 1 -U \(name).sock",
            adoption: "Then add the section `gateways.\(name)` to the settings of each node, and restart it again.")
    }
}
