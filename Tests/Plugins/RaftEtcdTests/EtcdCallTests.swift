#if Etcd
import Foundation
import NIOCore
import NIOEmbedded
import RaftCore
import RaftKeyValue
import RaftTesting
import SwiftProtobuf
import Testing

@testable import RaftEtcd

@Suite("Calls of etcd's API, and their bounds")
struct EtcdCallTests {
    private func post(_ path: String, _ body: String) -> String {
        "POST \(path) HTTP/1.1\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
    }

    @Test("A rejected command is repeated until its timeout, and one with an unknown outcome never (W1)")
    func repetition() throws {
        try EmbeddedGateway.run { gateway, client in
            gateway.cluster.failure = RaftError(.notLeader, "test")
            let patient = try client.open("KV/Put", PBPut("a"))
            let hasty = try client.open("KV/Put", PBPut("b"), headers: ["grpc-timeout": "1S"])
            gateway.advance(by: .seconds(2))
            #expect(hasty.failure == .noLeader && !patient.hasEnded)
            gateway.cluster.failure = RaftError(.unknown, "test")
            gateway.advance(by: .seconds(2))
            #expect(patient.failure == .timedOut && gateway.cluster.machine.revision == 2)
        }
    }

    @Test(
        "A request that waits for the cluster times out, also in a stream or a lock",
        arguments: [
            "KV/Put", "Lease/LeaseKeepAlive", "Lock/Lock", "Election/Campaign", "Election/Observe",
            "Maintenance/Snapshot",
        ])
    func stalledCluster(name: String) throws {
        try EmbeddedGateway.run { gateway, client in
            try client.grant(1)
            gateway.stall.begin()
            let call = try client.open(name)
            switch name {
            case "KV/Put": try call.send(PBPut("a"), isLast: true)
            case "Lease/LeaseKeepAlive": try call.send(PBLease.with { $0.id = 1 })
            case "Maintenance/Snapshot": try call.send(PBEmpty(), isLast: true)
            default: try call.send(PBCandidate.with { $0.name = data("a") }, isLast: true)
            }
            gateway.advance(by: .seconds(6))
            #expect(call.failure == nil)
            gateway.advance(by: .seconds(3))
            #expect(call.failure == .timedOut)
        }
    }

    @Test("A stream whose renewals are answered, and a call that waits for a lock, outlast the timeout")
    func endlessCalls() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.grant(1)
            let renewals = try client.open("Lease/LeaseKeepAlive")
            try renewals.send(PBLease.with { $0.id = 1 })
            let request = PBCandidate.with { $0.name = data("a") }
            try client.call("Lock/Lock", request, as: PBLockReply.self)
            let second = try client.open("Lock/Lock", request)
            gateway.settle()
            gateway.stall.begin()
            gateway.advance(by: .seconds(20))
            #expect(!renewals.hasEnded)
            #expect(!second.hasEnded)
        }
    }

    @Test("A member from which the leader takes no commands rejects a put at once, with the reason (W9)")
    func unlinked() throws {
        try EmbeddedGateway.run { gateway, client in
            gateway.cluster.failure = RaftError(.unlinked, "the reason")
            let put = try client.open("KV/Put", PBPut("a"))
            #expect(put.failure == EtcdError(.unavailable, "the reason"))
        }
    }

    @Test("A member that has not caught up is unavailable for reads, says so in its status, and is alive (R8)")
    func notCaughtUp() throws {
        try EmbeddedGateway.run { gateway, client in
            gateway.cluster.failure = RaftError(.tooStale, "test")
            let range = PBRange.with {
                $0.key = data("a")
                $0.serializable = true
            }
            let calls = [
                try client.open("KV/Range", range), try client.open("Cluster/MemberList", PBMemberList()),
                try client.open("Maintenance/Alarm", PBAlarm()),
            ]
            #expect(calls.allSatisfy { $0.failure == .notCaughtUp })
            let status = try client.call("Maintenance/Status", PBEmpty(), as: PBStatusReply.self)
            #expect(status.errors.contains(EtcdError.notCaughtUp.message))
            #expect(try gateway.connect(http2: false).send("GET /livez HTTP/1.1\r\n\r\n").contains(" 200 "))
        }
    }

    @Test("A role allows only its calls (N3)")
    func roles() throws {
        try EmbeddedGateway.run { gateway, _ in
            let reader = try gateway.connect(as: .read)
            let writer = try gateway.connect(as: .write)
            let read = PBTxn.with { $0.success = [.with { $0.requestRange.key = data("a") }] }
            let write = PBTxn.with { $0.failure = [.with { $0.requestPut = PBPut("a") }] }
            try reader.call("KV/Txn", read)
            try reader.call("Maintenance/Alarm", PBAlarm())
            try writer.call("KV/Txn", write)
            let refused = [
                try reader.open("KV/Txn", write), try reader.open("Lease/LeaseKeepAlive"),
                try reader.open("Lock/Lock", PBCandidate()), try writer.open("Maintenance/Snapshot", PBEmpty()),
                try writer.open("Maintenance/Alarm", PBAlarm.with { $0.action = .deactivate }),
            ]
            #expect(refused.allSatisfy { $0.failure?.code == .permissionDenied })
            #expect(try writer.open("Cluster/MemberAdd", PBEmpty()).failure?.message.contains("raftctl") == true)
        }
    }

    @Test("A request with an Origin is rejected, and any Host is served (N3)")
    func webPages() throws {
        try EmbeddedGateway.run { gateway, _ in
            let browser = try gateway.connect(http2: false)
            #expect(browser.send("GET /version HTTP/1.1\r\nHost: proxy.example\r\n\r\n").hasPrefix("HTTP/1.1 200"))
            let put = "POST /v3/kv/put HTTP/1.1\r\nOrigin: null\r\nContent-Length: 14\r\n\r\n{\"key\":\"YQ==\"}"
            #expect(browser.send(put).hasPrefix("HTTP/1.1 403"))
            let call = try gateway.connect().open("KV/Put", PBPut("a"), headers: ["origin": "null"])
            #expect(call.failure == EtcdError.webPage)
            #expect(gateway.cluster.machine.revision == 1)
        }
    }

    @Test("The largest value is stored, and a larger request is refused from its first bytes")
    func size() throws {
        try EmbeddedGateway.run { _, client in
            try client.put("a", String(repeating: "v", count: (3 << 19) - 10))
            let stream = try client.open("KV/Put")
            stream.send(bytes: ByteBuffer(bytes: [0, 0, 0x18, 0, 1]))
            #expect(stream.failure == .tooLarge)
        }
    }

    @Test("A raised limit of the store holds at once, and so does a lowered one", arguments: [true, false])
    func storeLimits(isGRPC: Bool) throws {
        let put = PBPut("a", String(repeating: "v", count: 20_000))
        let txn = PBTxn.with { $0.success = (0..<1100).map { number in .with { $0.requestPut = PBPut("\(number)") } } }
        let cases: [(String, any SwiftProtobuf.Message, KeyValueLimits, EtcdError)] = [
            ("Put", put, KeyValueLimits(requestBytes: 4096), .tooLarge),
            ("Txn", txn, KeyValueLimits(), .tooManyOperations),
        ]
        for (name, request, low, error) in cases {
            try EmbeddedGateway.run { gateway, client in
                for limits in [low, .highest, low] {
                    gateway.advance(by: .seconds(1))
                    try gateway.apply([.setLimits(limits)])
                    let body = try request.jsonString()
                    let head = "POST /v3/kv/\(name.lowercased()) HTTP/1.1\r\nContent-Length: \(body.utf8.count)\r\n\r\n"
                    let answer =
                        try isGRPC
                        ? client.open("KV/" + name, request).failure?.message ?? ""
                        : gateway.connect(http2: false).send(head + body)
                    #expect(answer.contains(error.message) == (limits == low))
                }
                #expect(gateway.cluster.machine.revision == 2)
            }
        }
    }

    @Test("The gateway learns of raised limits without a large request, because they decide the weight of commands")
    func weightOfLargeValues() throws {
        try EmbeddedGateway.run { gateway, _ in
            try gateway.apply([.setLimits(.highest)])
            gateway.advance(by: .seconds(1))
            let put = KeyValueCommand.put(PutRequest(key: [1], value: [], returnsPrevious: true))
            let cost = CommandWindow.Cost(of: put, requestBytes: 0, within: gateway.server.node.storeLimits)
            #expect(cost.weight > 10 << 20)
        }
    }

    @Test("A request for a watch is refused at its limit, before it is complete")
    func watchSize() throws {
        try EmbeddedGateway.run { gateway, client in
            let stream = try client.open("Watch/Watch")
            stream.send(bytes: ByteBuffer(bytes: [0, 0, 1, 0x80, 1]))
            #expect(stream.failure == .tooLarge)
            let json = try gateway.connect(http2: false)
            let head = "POST /v3/watch HTTP/1.1\r\nContent-Length: 200000\r\n\r\n"
            #expect(json.send(head + " {" + String(repeating: " ", count: (96 << 10) - 2)).isEmpty)
            #expect(json.send(" ").contains(EtcdError.tooLarge.message))
        }
    }

    @Test("Deep and wide requests are refused before they are decoded")
    func shape() throws {
        var deep = PBTxn()
        for _ in 0..<40 { deep = PBTxn.with { [deep] in $0.success = [.with { $0.requestTxn = deep }] } }
        // The end is not valid, so only a check before decoding gives this error.
        let wide = [UInt8]((0..<5000).flatMap { _ in [0x12, 0] }) + [0x12, 9]
        let cases: [(Format, [UInt8])] = [
            (.grpc, try deep.serializedBytes()), (.json, try deep.jsonUTF8Bytes()), (.grpc, wide),
            (.json, [UInt8](("{\"success\":[" + String(repeating: "{},", count: 5000)).utf8)),
        ]
        for (format, bytes) in cases {
            #expect(throws: EtcdError.tooManyOperations) { try format.decode(bytes, within: KeyValueLimits()) as PBTxn }
        }
    }

    @Test("Half requests are bounded in size and in time, and so is a connection that says nothing")
    func halfRequests() throws {
        try EmbeddedGateway.run(with: { $0.limits.commandBytes = 4000 }) { gateway, client in
            let silent = try gateway.connect(http2: false)
            let streams = try (0..<2).map { _ in try client.open("KV/Put") }
            for stream in streams {
                stream.send(bytes: ByteBuffer(bytes: [0, 0, 1, 0, 0] + [UInt8](repeating: 1, count: 1000)))
                gateway.settle()
            }
            #expect(streams.map(\.failure) == [nil, .tooManyRequests])
            try gateway.connect().put("a")
            gateway.advance(by: .seconds(31))
            #expect(streams[0].failure?.code == .deadlineExceeded && gateway.server.totals.calls.used == 0)
            #expect(client.socket.isActive && !silent.socket.isActive)
        }
    }

    @Test("Requests that wait for the node are bounded")
    func pending() throws {
        try EmbeddedGateway.run(with: { $0.limits.commandBytes = 5000 }) { _, client in
            let streams = try (0..<3).map { _ in try client.open("KV/Put", PBPut("a")) }
            #expect(streams.count { $0.failure == .tooManyRequests } == 1)
            try client.put("a")
        }
    }

    @Test("Requests that wait for the worker are bounded")
    func pendingWork() throws {
        try EmbeddedGateway.run(with: { $0.limits.readBytes = 7000 }) { gateway, client in
            var range = PBRange()
            range.key = Data(repeating: 1, count: 1000)
            range.rangeEnd = data("z")
            let read = PBTxn.with { $0.success = [.with { $0.requestRange = range }] }
            let streams = try (0..<3).map { _ in
                defer { gateway.settle() }
                return try client.open("KV/Txn", read)
            }
            gateway.work()
            #expect(streams.map(\.failure) == [nil, nil, .tooManyRequests] && streams[1].hasEnded)
        }
    }

    @Test("A client that does not read gets no further replies, and then loses its connection")
    func slowReader() throws {
        try EmbeddedGateway.run(with: { $0.limits.unsentBytesOfConnection = 300_000 }) { gateway, client in
            let other = try gateway.connect()
            try other.put("a", String(repeating: "v", count: 200_000))
            let range = PBRange.with { $0.key = data("a") }
            for _ in 0..<10 { try client.open("KV/Range", range, headers: ["grpc-timeout": "100m"]).reads = false }
            #expect(try other.call("KV/Range", range, as: PBRangeReply.self).count == 1)
            #expect(gateway.server.totals.unsentBytes.used < 500_000)
            gateway.advance(by: .seconds(32))
            #expect(!client.socket.isActive && other.socket.isActive)
        }
    }

    @Test("At a shutdown, streams end, a call under way is answered, and the connection closes")
    func shutdown() throws {
        try EmbeddedGateway.run { gateway, client in
            let watch = try client.open("Watch/Watch")
            let put = try client.open("KV/Put")
            gateway.settle()
            client.socket.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            #expect(watch.failure == .stopped && client.hasGoAway && client.socket.isActive)
            try put.send(PBPut("a"), isLast: true)
            #expect(try put.replies(as: PBPutReply.self).count == 1 && !client.socket.isActive)
        }
    }

    @Test(
        "A request for another protocol is the last one of its connection",
        arguments: [
            "GET /version HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
            "CONNECT host:80 HTTP/1.1\r\n\r\n",
        ])
    func upgrade(request: String) throws {
        try EmbeddedGateway.run { gateway, _ in
            let client = try gateway.connect(http2: false)
            let reply = client.send(request)
            #expect(reply.contains("connection: close"))
            #expect(!client.socket.isActive)
        }
    }

    @Test("A full store fails /health, but no probe that would restart the node or keep deletes away")
    func fullStore() throws {
        try EmbeddedGateway.run { gateway, _ in
            let client = try gateway.connect(http2: false)
            gateway.server.batches.propose(.put(key: [1], value: [2], lease: nil), for: nil) { _ in }
            gateway.settle()
            gateway.server.batches.propose(.setLimits(KeyValueLimits(sizeBytes: 1)), for: nil) { _ in }
            gateway.settle()
            let health = client.send("GET /health HTTP/1.1\r\n\r\n")
            #expect(health.hasPrefix("HTTP/1.1 503") && health.hasSuffix(#""reason":"ALARM NOSPACE"}"#))
            for path in ["/health?exclude=NOSPACE", "/health?serializable=true", "/livez", "/readyz"] {
                #expect(client.send("GET \(path) HTTP/1.1\r\n\r\n").hasPrefix("HTTP/1.1 200"), "\(path)")
            }
        }
    }

    @Test("JSON takes other spellings and several requests in a body, and has errors and pages")
    func json() throws {
        try EmbeddedGateway.run { gateway, _ in
            let client = try gateway.connect(http2: false)
            let grant = client.send(post("/v3beta/lease/grant", #"{"ID":7,"TTL":"9","other":[{}]}"#))
            #expect(grant.hasSuffix(#""revision":"1","raft_term":"1"},"ID":"7","TTL":"9"}"#))
            let lines = client.send(post("/v3/lease/keepalive", #"{"ID":7,"x":"}\""} {"ID":8}"#))
            #expect(lines.contains(#""ID":"7","TTL":"9"}}\#n\#r\#n"#) && lines.contains(#""ID":"8"}}\#n\#r\#n"#))
            let error = client.send(post("/v3/kv/put", #"{"prevKv":true,"key":null}"#))
            #expect(
                error.hasPrefix("HTTP/1.1 400")
                    && error.hasSuffix(#"{"code":3,"message":"etcdserver: key is not provided"}"#))
            #expect(client.send("GET /health HTTP/1.1\r\n\r\n").hasSuffix(#"{"health":"true","reason":""}"#))
            gateway.cluster.failure = RaftError(.halted, "test")
            #expect(
                client.send("GET /readyz HTTP/1.0\r\n\r\n").hasPrefix("HTTP/1.0 503") && !client.socket.isActive)
        }
    }
}
#endif
