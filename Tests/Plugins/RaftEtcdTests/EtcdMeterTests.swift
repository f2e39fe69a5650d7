#if Etcd
import RaftCore
import RaftTesting
import RaftTracing
import SwiftProtobuf
import Synchronization
import Testing

@testable import RaftDaemon
@testable import RaftEtcd

@Suite("Metrics and spans of the gateway etcd")
struct EtcdMeterTests {
    @Test("Calls count by their method and their error, and unknown paths share one name")
    func calls() throws {
        try EmbeddedGateway.run { gateway, client in
            try client.put("a")
            #expect(throws: EtcdError.self) { try client.put("a", lease: 5) }
            for name in ["KV/One", "KV/Two"] { #expect(try client.open(name, PBPut("a")).failure != nil) }
            try client.open("KV/Put").cancel()
            let counts = gateway.server.node.meter.counts
            let puts = try #require(counts["etcdserverpb.KV/Put"])
            #expect(puts.calls == 3 && puts.durations.count == 3)
            #expect(puts.errors == ["NOT_FOUND": 1, "CANCELLED": 1])
            #expect(counts.count == 2 && counts["_OTHER"]?.errors == ["UNIMPLEMENTED": 2])
        }
    }

    @Test("Each watch of a stream counts until its client leaves, which is not an error and has no latency")
    func watches() throws {
        try EmbeddedGateway.run { gateway, client in
            let meter = gateway.server.node.meter
            func watches() -> Int { meter.watches.load(ordering: .relaxed) }
            let stream = try client.open("Watch/Watch")
            for _ in 1...3 { try stream.send(PBWatch.with { $0.createRequest.key = data("a") }) }
            gateway.settle()
            #expect(watches() == 3)
            stream.cancel()
            #expect(watches() == 0)
            let counts = try #require(meter.counts["etcdserverpb.Watch/Watch"])
            #expect(counts.calls == 1 && counts.errors.isEmpty && counts.durations.count == 0)
        }
    }

    @Test("Only calls of a sampled trace have a span, and they keep their order among the others")
    func spans() throws {
        let exporter = MemorySpanExporter()
        let tracer = RaftTracer(sink: MemorySink(), level: .info, spans: SpanRecorder(exporter: exporter, oneIn: 0))
        let start = "00-0af7651916cd43dd8448eb211c80319c-0000000000000009"
        try EmbeddedGateway.run(with: { $0.tracer = tracer }) { _, client in
            let streams = try ["", "\(start)-01", "\(start)-00", "wrong", "\(start)-01"].map {
                try client.open("KV/Put", PBPut("a"), headers: ["traceparent": $0])
            }
            let revisions = try streams.flatMap { try $0.replies(as: PBPutReply.self) }.map(\.header.revision)
            #expect(revisions == [2, 3, 4, 5, 6])
        }
        #expect(exporter.spans.map(\.name) == ["etcdserverpb.KV/Put", "etcdserverpb.KV/Put"])
        for span in exporter.spans {
            #expect(span.parent == 9 && span.kind == .server && span.failure == nil)
            #expect(span.fields.contains(TraceField("rpc.system.name", "grpc")))
            #expect(span.fields.contains(TraceField("rpc.response.status_code", "OK")))
        }
    }
}
#endif
