#if Etcd
import Foundation
import Logging
import NIOCore
import NIOPosix
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftTesting
import ServiceLifecycle
import SwiftProtobuf
import TestHelpers
import Synchronization
import Testing

@testable import RaftDaemon
@testable import RaftEtcd

@Suite("The gateway etcd on sockets", .timeLimit(.minutes(2)))
struct EtcdSocketTests {
    private static let traceparent = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01"

    /// Sends a request in JSON over a new connection, and returns the body of the reply.
    private static func post(_ path: String, _ request: some SwiftProtobuf.Message, port: Int) async throws
        -> String
    {
        let connection = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: "127.0.0.1", port: port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        let body = try request.jsonString()
        return try await connection.executeThenClose { input, output in
            let head =
                "POST /v3/\(path) HTTP/1.0\r\nTraceparent: \(traceparent)\r\n"
                + "Content-Length: \(body.utf8.count)\r\n\r\n"
            try await output.write(ByteBuffer(string: head + body))
            var reply = ByteBuffer()
            for try await bytes in input { reply.writeImmutableBuffer(bytes) }
            guard reply.readableBytes > 0 else { throw ChannelError.eof }
            return String(decoding: reply.readableBytesView.drop { $0 != UInt8(ascii: "{") }, as: UTF8.self)
        }
    }

    @Test("The gateway passes the conformance suite (W1)")
    func conformance() async throws {
        var suite = GatewayConformance(
            KeyValueMachine(),
            command: { random in
                .checked(.put(key: [UInt8.random(in: 1...99, using: &random)], value: [1]), caller: .anonymous)
            },
            gateway: { endpoint, cluster, role in
                var options = EtcdGateway.Options()
                options.limits.timeout = .milliseconds(200)
                return try GatewayServer(
                    EtcdGateway(cluster, options), listeningOn: "tcp:127.0.0.1:\(endpoint.port)", role: role)
            },
            client: { endpoint, command in
                guard case .checked(.put(let put), _) = command else { return .notDone }
                let request = PBPut.with {
                    $0.key = Data(put.key)
                    $0.value = Data(put.value)
                }
                let reply = try await Self.post("kv/put", request, port: Int(endpoint.port))
                guard let done = try? PBPutReply(jsonString: reply) else {
                    return reply.contains("timed out") ? .unknown : .notDone
                }
                return .done(.put(PutResult(revision: done.header.revision)))
            })
        suite.commands = 20
        suite.traceparent = Self.traceparent
        try await suite.check().requireConformance()
    }

    @Test("Ranges, reading transactions and deletes return more than a page or an output can hold")
    func largeReplies() async throws {
        let cluster = TestCluster(KeyValueMachine())
        for key: UInt8 in 1...4 {
            _ = try await cluster.propose(.put(key: [key], value: .init(repeating: key, count: 800_000)))
        }
        let port = try await freePort()
        let server = try GatewayServer(EtcdGateway(cluster), listeningOn: "tcp:127.0.0.1:\(port)")
        try await server.listen()
        let running = Task { try await server.run() }
        defer { running.cancel() }

        let range = PBRange.with {
            $0.key = Data([0])
            $0.rangeEnd = Data([0])
        }
        let txn = PBTxn.with { $0.success = [.with { $0.requestRange = range }] }
        let delete = PBDelete.with {
            $0.key = Data([0])
            $0.rangeEnd = Data([0])
            $0.prevKv = true
        }
        for (path, request) in [("range", range), ("txn", txn), ("deleterange", delete)]
            as [(String, any SwiftProtobuf.Message)]
        {
            let size = try await Self.post("kv/\(path)", request, port: port).utf8.count
            #expect(size > 4 * 800_000 * 4 / 3, "\(path)")
        }
        #expect(cluster.machine.count == 0)
    }

    @Test(
        "Clients on four threads hold a lock or an office one at a time, and pass it on when their lease ends",
        arguments: ["lock/lock", "election/campaign"])
    func threads(path: String) async throws {
        let cluster = TestCluster(KeyValueMachine())
        var options = EtcdGateway.Options()
        // Each candidate fills the window, so that the threads wait for each other.
        options.limits.commandWeight = 1 << 20
        options.limits.timeout = .minutes(1)
        let port = try await freePort()
        let server = try GatewayServer(EtcdGateway(cluster, options), listeningOn: "tcp:127.0.0.1:\(port)")
        try await server.listen()
        let running = Task { try await server.run() }
        defer { running.cancel() }

        // Each request has a new connection, and so goes to the next thread.
        @Sendable func addMark(lease: Int64) async throws {
            let grant = PBGrant.with {
                $0.id = lease
                $0.ttl = 600
            }
            let candidate = PBCandidate.with {
                $0.name = data("name")
                $0.lease = lease
            }
            _ = try await Self.post("lease/grant", grant, port: port)
            _ = try await Self.post(path, candidate, port: port)
            let read = try await Self.post("kv/range", PBRange.with { $0.key = data("marks") }, port: port)
            let count = try PBRangeReply(jsonString: read).kvs.first?.value.count ?? 0
            _ = try await Self.post("kv/put", PBPut("marks", String(repeating: "x", count: count + 1)), port: port)
            _ = try await Self.post("lease/revoke", PBLease.with { $0.id = lease }, port: port)
        }
        try await withThrowingDiscardingTaskGroup { group in
            for lease: Int64 in 1...24 { group.addTask { try await addMark(lease: lease) } }
        }
        #expect(try cluster.machine.range(RangeRequest(.all)).items.map(\.value.count) == [24])
        #expect(server.callCounts == (5 * 24, 0))
    }

    @Test("The gateway publishes its addresses without a revision, and removes those of former members")
    func addresses() async throws {
        let cluster = TestCluster(KeyValueMachine())
        let others = [
            GatewayAddresses(node: 2, addresses: ["http://b:1"]),
            GatewayAddresses(node: 3, addresses: ["http://c:1"]),
        ]
        for other in others { _ = try await cluster.propose(.publish(other)) }
        var options = EtcdGateway.Options()
        let urls = Mutex([try RaftAddress("tcp:[::1]:2379").url(usingTLS: true)])
        options.clientURLs = { urls.withLock { $0 } }
        let outputs = cluster.outputs
        let running = Task { [options] in await EtcdGateway(cluster, options).run() }
        defer { running.cancel() }
        for await _ in outputs.prefix(2) {}
        #expect(
            cluster.machine.gateways == [GatewayAddresses(node: 1, addresses: ["https://[::1]:2379"]), others[0]])
        #expect(cluster.machine.revision == 1)

        let later = cluster.outputs
        urls.withLock { $0 = ["http://discovered:1"] }
        for await _ in later.prefix(1) {}
        #expect(cluster.machine.gateways.first?.addresses == ["http://discovered:1"])
    }
}
#endif
