import NIOCore
import NIOEmbedded
import RaftCore
import RaftMembership
import RaftNetwork
import Synchronization
import Testing

@testable import ClientTestHelpers
@testable import RaftClient

@Suite("A client connection pipelines requests, and knows which were sent")
struct ClientConnectionTests {
    /// A client connection without a socket. The test acts as the node.
    private final class Harness {
        let channel = EmbeddedChannel()
        private(set) var connection: ClientConnection?
        private(set) var failure: RaftError?
        private(set) var results: [(id: Int, result: Result<ClientResponse, RaftError>)] = []

        init(_ options: ClientConnectionOptions = ClientConnectionOptions()) throws {
            let handler = ClientChannelHandler(address: "unix:@test", options: options) {
                [unowned self] in
                switch $0 {
                case .success(let connection): self.connection = connection
                case .failure(let error): failure = error
                }
            }
            try channel.pipeline.syncOperations.addHandler(handler)
            try channel.connect(to: SocketAddress(unixDomainSocketPath: "/test")).wait()
            _ = try channel.readOutbound(as: ByteBuffer.self)
        }

        func performHandshake(maximumFrameLength: Int = 1 << 20) throws -> ClientConnection {
            try receive {
                ClientFrameEncoder.append(
                    ServerHello(
                        maximumFrameLength: maximumFrameLength, clusterName: "demo", machine: "keyvalue", node: 1,
                        cluster: nil),
                    to: &$0)
            }
            return try #require(connection)
        }

        func receive(_ body: (inout ByteBuffer) -> Void) throws {
            try channel.writeInbound(ByteBuffer(bytes: Samples.bytes(body)))
        }

        func call(_ id: Int, _ request: ClientRequest) {
            connection?.call(request) { [unowned self] in results.append((id, $0)) }
        }

        /// Returns the numbers of the sent requests, for each write.
        func written() throws -> [[UInt64]] {
            var writes: [[UInt64]] = []
            while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
                var decoder = ClientFrameDecoder()
                decoder.maximumLength = 1 << 20
                decoder.append(bytes)
                var ids: [UInt64] = []
                while case .request(let id, _)? = try decoder.nextFromClient() { ids.append(id) }
                writes.append(ids)
            }
            return writes
        }
    }

    @Test("An HTTP port is called that", arguments: ["HTTP/1.1 400 Bad Request\r\n\r\n", "\0\0\0\u{4}\0\0\0\0\0"])
    func httpPort(answer: String) throws {
        let harness = try Harness()
        try harness.receive { $0.writeString(answer) }
        #expect(harness.failure?.code == .protocolBroken)
        #expect(harness.failure?.message.hasPrefix("unix:@test is an HTTP port") == true)
    }

    @Test("Requests of one tick are sent in one write, and answers are matched to calls in any order")
    func pipelining() throws {
        let harness = try Harness()
        _ = try harness.performHandshake()
        for id in 1...3 { harness.call(id, .propose([UInt8(id)])) }
        #expect(try harness.written() == [])
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.written() == [[1, 2, 3]])
        try harness.receive { buffer in
            for id in [3, 1, 2] as [UInt64] {
                ClientFrameEncoder.append(ClientResponse(.output([UInt8(id)], 9)), id: id, to: &buffer)
            }
        }
        #expect(harness.results.map(\.id) == [3, 1, 2])
        #expect(try harness.results.map { try $0.result.get().bytes } == [[3], [1], [2]])
        #expect(try harness.results.first?.result.get().index == 9)
    }

    @Test("A request that is made in a completion handler is sent at the end of the same read")
    func closedLoop() throws {
        let harness = try Harness()
        let connection = try harness.performHandshake()
        connection.call(.propose([1])) { _ in connection.call(.propose([2])) { _ in } }
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.written() == [[1]])
        try harness.receive { ClientFrameEncoder.append(ClientResponse(.output([], 1)), id: 1, to: &$0) }
        #expect(try harness.written() == [[2]])
    }

    @Test("If the connection is lost, sent requests end as unknown and others as rejected (W1)")
    func lost() throws {
        let harness = try Harness()
        _ = try harness.performHandshake()
        harness.call(1, .propose([1]))
        harness.channel.embeddedEventLoop.run()
        harness.call(2, .propose([2]))
        try harness.channel.close().wait()
        let outcomes = harness.results.map { result -> RaftError.Outcome? in
            if case .failure(let error) = result.result { error.outcome } else { nil }
        }
        #expect(harness.results.map(\.id) == [1, 2])
        #expect(outcomes == [.unknown, .rejected])
        harness.call(3, .propose([3]))
        guard case .failure(let error)? = harness.results.last?.result else {
            Issue.record("a call on a lost connection succeeded")
            return
        }
        #expect(error.code == .connectionLost && error.outcome == .rejected)
    }

    @Test("A peer with another protocol is detected, and calls in progress end")
    func otherProtocol() throws {
        let harness = try Harness()
        try harness.channel.writeInbound(ByteBuffer(string: "220 mail.example.org ESMTP\r\n"))
        #expect(harness.failure?.code == .protocolBroken)
        let second = try Harness()
        _ = try second.performHandshake()
        second.call(1, .query([1]))
        second.channel.embeddedEventLoop.run()
        try second.channel.writeInbound(ByteBuffer(bytes: [0xFF, 0xFF, 0xFF, 0xFF]))
        #expect(second.results.count == 1)
        #expect(second.connection?.isOpen == false)
    }

    @Test("If the node expects TLS and the client has no certificate, the error says so")
    func withoutCertificate() throws {
        let harness = try Harness()
        // TLS answers a frame with this alert.
        try harness.channel.writeInbound(ByteBuffer(bytes: [0x15, 3, 1, 0, 2, 2, 0x46]))
        #expect(harness.failure?.code == .protocolBroken)
        #expect(harness.failure?.message.contains("expects TLS: give this client a certificate") == true)
    }

    @Test("If TLS fails, the error has its reason")
    func failedTLS() throws {
        let harness = try Harness()
        harness.channel.pipeline.fireErrorCaught(TransportError("10.0.0.1 has no certificate"))
        #expect(harness.failure?.code == .unreachable)
        #expect(harness.failure?.message == "unix:@test cannot be reached: 10.0.0.1 has no certificate")
    }

    @Test("After its certificates were replaced, a connection is not used for further calls, and ends with the last")
    func replacedCertificates() throws {
        let harness = try Harness()
        let connection = try harness.performHandshake()
        harness.call(1, .propose([1]))
        harness.channel.embeddedEventLoop.run()
        harness.channel.pipeline.syncOperations.fireUserInboundEventTriggered(
            CertificateEvent.replaced(closesIn: .seconds(1800)))
        #expect(!connection.isOpen && harness.channel.isActive)
        try harness.receive { ClientFrameEncoder.append(ClientResponse(.output([1], 9)), id: 1, to: &$0) }
        #expect(throws: Never.self) { try harness.results[0].result.get() }
        #expect(!harness.channel.isActive)
    }

    @Test("The client gives up on a node that accepts the connection but does not answer")
    func silent() throws {
        let harness = try Harness()
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(999))
        #expect(harness.failure == nil)
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        #expect(harness.failure?.code == .unreachable)
    }

    @Test(
        "A request that crosses a goodbye is rejected if the node stops, and else unknown (W1)",
        arguments: [(Goodbye.Reason.stopping, RaftError.Outcome.rejected), (.overloaded, .unknown)])
    func crossing(_ reason: Goodbye.Reason, _ outcome: RaftError.Outcome) throws {
        let harness = try Harness()
        _ = try harness.performHandshake()
        for id in 1...2 { harness.call(id, .propose([UInt8(id)])) }
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.written() == [[1, 2]])
        try harness.receive {
            ClientFrameEncoder.append(ClientResponse(.output([1], 9)), id: 1, to: &$0)
            ClientFrameEncoder.append(Goodbye(reason, "bye"), to: &$0)
        }
        #expect(harness.results.map(\.id) == [1, 2])
        #expect(throws: Never.self) { try harness.results[0].result.get() }
        let error = #expect(throws: RaftError.self) { try harness.results[1].result.get() }
        #expect(error?.outcome == outcome && error?.code == .connectionLost)
    }

    @Test("If a node answers the hello with a goodbye, the error has its reason")
    func countRejectedConnection() throws {
        let harness = try Harness()
        try harness.receive { ClientFrameEncoder.append(Goodbye(.overloaded, "full"), to: &$0) }
        #expect(harness.failure?.code == .overloaded)
        #expect(harness.failure?.message.contains("full") == true)
    }

    @Test("A request above the node's limit or the client's own limit is rejected without sending it")
    func bounds() throws {
        var options = ClientConnectionOptions()
        options.maximumInFlight = 1
        let harness = try Harness(options)
        _ = try harness.performHandshake(maximumFrameLength: 4096)
        harness.call(1, .propose([UInt8](repeating: 0, count: 5000)))
        harness.call(2, .propose([1]))
        harness.call(3, .propose([1]))
        let codes = harness.results.map { result -> RaftError.Code? in
            if case .failure(let error) = result.result { error.code } else { nil }
        }
        #expect(codes == [.tooLarge, .overloaded])
    }

    @Test("An abandoned call is not completed, and the caller learns whether it was sent")
    func forget() throws {
        let harness = try Harness()
        let connection = try harness.performHandshake()
        let first = try #require(connection.call(.propose([1])) { _ in Issue.record("completed") })
        #expect(!connection.forget(first))
        let second = try #require(connection.call(.propose([2])) { _ in Issue.record("completed") })
        harness.channel.embeddedEventLoop.run()
        #expect(connection.forget(second))
        // A *rejected* command may be proposed again, so the first attempt must not be sent later (W1).
        #expect(try harness.written() == [[second]])
        try harness.receive { ClientFrameEncoder.append(ClientResponse(.bytes([])), id: second, to: &$0) }
        #expect(connection.isOpen)
    }

    @Test("A request that is abandoned while the socket is blocked is never sent, and frees its space (W1)")
    func forgetQueued() throws {
        var options = ClientConnectionOptions()
        options.maximumQueuedBytes = 1000
        let harness = try Harness(options)
        let connection = try harness.performHandshake()
        harness.channel.isWritable = false
        let first = try #require(connection.call(.propose([UInt8](repeating: 1, count: 2000))) { _ in })
        harness.channel.embeddedEventLoop.run()
        harness.call(2, .propose([2]))
        #expect(harness.results.map(\.id) == [2], "the queue must have a limit")
        #expect(!connection.forget(first))
        harness.call(3, .propose([3]))
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.written() == [])
        harness.channel.isWritable = true
        harness.channel.pipeline.fireChannelWritabilityChanged()
        #expect(try harness.written() == [[2]])
    }

    @Test("Each request is sent once, even if the socket reports completion during the write (W1)")
    func writability() throws {
        let harness = try Harness()
        _ = try harness.performHandshake()
        try harness.channel.pipeline.syncOperations.addHandler(EagerSocket(), position: .first)
        for id in 1...2 { harness.call(id, .propose([UInt8(id)])) }
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.written() == [[1, 2]])
    }

    @Test("If several sockets are tried for a name, the end of an unused one ends no call")
    func manySockets() throws {
        let harness = try Harness()
        let handler = try harness.channel.pipeline.syncOperations.handler(type: ClientChannelHandler.self)
        let other = EmbeddedChannel()
        try other.pipeline.syncOperations.addHandler(handler)
        _ = try harness.performHandshake()
        try other.close().wait()
        harness.call(1, .propose([1]))
        harness.channel.embeddedEventLoop.run()
        #expect(try harness.written() == [[1]])
        // A connection that opens too late is closed.
        let late = EmbeddedChannel()
        try late.pipeline.syncOperations.addHandler(handler)
        try late.connect(to: SocketAddress(unixDomainSocketPath: "/test")).wait()
        #expect(!late.isActive)
        #expect(harness.connection?.isOpen == true)
    }
}
