#if Etcd
import NIOCore
import NIOEmbedded
import RaftCore
import RaftTesting
import SwiftProtobuf
import Synchronization
import Testing

@testable import RaftEtcd

@Suite("The metrics and probes of etcd's API")
struct EtcdMonitoringTests {
    @Test("Series get etcd's names and labels, and no value is invented")
    func translation() {
        let page = EtcdMetrics(
            of: """
                # TYPE raft_leader_id gauge
                raft_info{cluster="a node=7",cluster_id="",node="26",incarnation="1"} 1
                raft_leader_id 3
                keyvalue_puts_total 8
                raft_role{role="learner"} 0
                raft_role{role="follower"} 1
                raft_role{role="leader"} 0
                raft_proposals_rejected_total 2
                raft_proposals_unknown_total 3
                raft_peer_round_trip_seconds_bucket{peer="26",le="+Inf"} 4
                raft_gateway_watches{gateway="other"} 9
                raft_gateway_calls_total{gateway="etcd",method="/health"} 9
                raft_gateway_calls_total{gateway="etcd",method="etcdserverpb.Watch/Watch"} 7
                raft_gateway_errors_total{gateway="etcd",method="etcdserverpb.Watch/Watch",code="NOT_FOUND"} 2
                """
        ).page
        let watch = #"grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream""#
        let expected = """
            etcd_mvcc_put_total 8
            etcd_network_peer_round_trip_time_seconds_bucket{To="1a",le="+Inf"} 4
            etcd_server_has_leader 1
            etcd_server_is_leader 0
            etcd_server_is_learner 0
            etcd_server_id{server_id="1a"} 1
            etcd_server_version{server_version="3.6.0"} 1
            etcd_server_proposals_failed_total 5
            grpc_server_handled_total{grpc_code="OK",\(watch)} 5
            grpc_server_handled_total{grpc_code="NotFound",\(watch)} 2
            """
        #expect(page.split(separator: "\n").filter { $0.first != "#" }.joined(separator: "\n") == expected)
    }

    @Test(
        "Pages need no user, and a closed gateway fails only the checks that need the cluster",
        arguments: [
            ("/metrics", 200, 200, "etcd_server_has_leader 0"), ("/livez/serializable_read", 200, 200, "ok"),
            ("/readyz/linearizable_read", 200, 503, "[-]linearizable_read failed"),
            ("/readyz", 200, 503, "[+]serializable_read ok"), ("/readyz/non_learner", 200, 200, "ok"),
            ("/readyz?exclude=linearizable_read&verbose", 200, 200, "[+]non_learner ok\nok"),
            ("/readyz/data_corruption", 503, 503, "raftctl verify"), ("/livez/non_learner", 404, 503, "message"),
        ])
    func pages(path: String, open: Int, closed: Int, text: String) throws {
        let metrics = EtcdMetrics(of: "raft_leader_id 0\nraft_state_diverged 1")
        try EmbeddedGateway.run(with: { $0.metrics = { metrics } }) { gateway, _ in
            try gateway.addUsers()
            let get = { try gateway.connect(as: .read, http2: false).send("GET \(path) HTTP/1.1\r\n\r\n") }
            #expect(try get().hasPrefix("HTTP/1.1 \(open)"))
            gateway.isClosed = true
            let answer = try get()
            #expect(answer.hasPrefix("HTTP/1.1 \(closed)") && answer.contains(text), "\(answer)")
        }
    }

    @Test("A client of API v2 learns that it must use v3", arguments: ["/v2/machines", "/v2/keys/a?wait=true", "/v2"])
    func oldAPI(path: String) throws {
        try EmbeddedGateway.run { gateway, _ in
            let reply = try gateway.connect(http2: false).send("GET \(path) HTTP/1.1\r\n\r\n")
            #expect(reply.hasPrefix("HTTP/1.1 404 "))
            #expect(reply.contains("no API v2: set the client to API v3"))
        }
    }

    @Test(
        "A health check passes with each method and form of target in HTTP/1",
        arguments: ["GET", "HEAD", "OPTIONS"], ["/health", "http://a:1/health", "http://a/readyz?verbose"])
    func healthCheck(method: String, target: String) throws {
        try EmbeddedGateway.run { gateway, _ in
            for version in ["HTTP/1.0", "HTTP/1.1"] {
                let reply = try gateway.connect(http2: false).send("\(method) \(target) \(version)\r\n\r\n")
                #expect(reply.hasPrefix("\(version) 200 "))
                #expect(reply.hasSuffix("\r\n\r\n") == (method == "HEAD"))
            }
        }
    }

    @Test(
        "A response in HTTP/2 has a body unless the method is HEAD",
        arguments: ["GET", "HEAD", "OPTIONS"], [("/health", "200"), ("/metrics", "200"), ("/other", "404")])
    func healthCheckInHTTP2(method: String, page: (path: String, status: String)) throws {
        let metrics = EtcdMetrics(of: "raft_leader_id 1")
        try EmbeddedGateway.run(with: { $0.metrics = { metrics } }) { gateway, client in
            let stream = try client.open(
                "", headers: [":method": method, ":path": page.path, "content-type": "text/plain"])
            stream.send(bytes: ByteBuffer(), isLast: true)
            gateway.settle()
            #expect(client.frames.last { $0.kind == .headers }?.headers[":status"] == page.status)
            #expect(stream.hasEnded)
            #expect((stream.bodyBytes == 0) == (method == "HEAD"))
            #expect(gateway.server.totals.unsentBytes.used == 0)
        }
    }

    @Test(
        "After a client has closed its sending side, a health check is still answered, and other calls are cancelled",
        arguments: [false, true])
    func halfClosure(isFollowedByWatch: Bool) throws {
        try EmbeddedGateway.run { gateway, _ in
            let client = try gateway.connect(http2: false)
            let watch = isFollowedByWatch ? "POST /v3/watch HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}" : ""
            client.socket.pipeline.fireChannelRead(ByteBuffer(string: "GET /health HTTP/1.1\r\n\r\n" + watch))
            #expect(try client.socket.syncOptions?.getOption(.allowRemoteHalfClosure) == true)
            client.socket.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
            gateway.settle()
            #expect(client.text.hasPrefix("HTTP/1.1 200 ") == !isFollowedByWatch)
            #expect(!client.socket.isActive)
        }
    }

    @Test("/health and the health service of gRPC follow the node's readiness (H6)")
    func readiness() throws {
        final class Node: Sendable { let isReady = Mutex(false) }
        let node = Node()
        try EmbeddedGateway.run(with: { $0.isReady = { node.isReady.withLock { $0 } } }) { gateway, client in
            let reply = try gateway.connect(http2: false).send("GET /health HTTP/1.1\r\n\r\n")
            #expect(reply.hasPrefix("HTTP/1.1 503 "))
            let watch = try client.open("", PBName(), headers: [":path": "/grpc.health.v1.Health/Watch"])
            gateway.settle()
            node.isReady.withLock { $0 = true }
            gateway.advance(by: .seconds(3))
            #expect(try watch.replies(as: PBHealthReply.self).map(\.status) == [.notServing, .serving])
        }
    }

    @Test("The health service of gRPC needs no user, and tells when the gateway closes")
    func health() throws {
        try EmbeddedGateway.run { gateway, client in
            try gateway.addUsers()
            func open(_ method: String, service: String = "") throws -> ClientStream {
                let headers = [":path": "/grpc.health.v1.Health/" + method]
                return try client.open("", PBName.with { $0.name = service }, headers: headers)
            }
            func states(of stream: ClientStream) throws -> [PBHealthReply.Status] {
                try stream.replies(as: PBHealthReply.self).map(\.status)
            }
            #expect(try states(of: open("Check")) == [.serving])
            #expect(try open("Check", service: "x").failure?.code == .notFound)
            #expect(try states(of: open("Watch", service: "x")) == [.serviceUnknown])
            let watch = try open("Watch")
            gateway.advance(by: .seconds(60))
            #expect(try states(of: watch) == [.serving] && !watch.hasEnded)
            client.socket.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            #expect(try states(of: watch) == [.notServing])
        }
    }
}
#endif
