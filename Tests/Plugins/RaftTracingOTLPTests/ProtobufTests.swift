import RaftTracing
import Testing

@testable import RaftTracingOTLP

@Suite("The Protobuf of the exporter otlp")
struct ProtobufTests {
    @Test("A request has the bytes to which opentelemetry-proto encodes it")
    func request() throws {
        let context = try #require(TraceContext(traceHigh: 0xAB << 56, traceLow: 2, span: 0xF3, isSampled: true))
        let linked = try #require(TraceContext(traceHigh: 4, traceLow: 5, span: 6, isSampled: true))
        let span = FinishedSpan(
            name: "ä", kind: .client, context: context, parent: 7, start: 1, end: 258,
            fields: [
                TraceField("b", .bool(false)), TraceField("i", .int(-1)), TraceField("s", .string("")),
                TraceField("u", .uint(.max)),
            ], links: [linked], failure: "no")
        let bytes = ExportRequest.encode([span], resource: [TraceField("r", .string("x"))])
        let expected = """
            0abf010a0a0a080a017212030a017812b0010a0c0a0a73776966742d72616674129f010a10ab000000000000000000000000\
            000002120800000000000000f3220800000000000000072a02c3a430033901000000000000004102010000000000004a070a\
            0162120210004a100a0169120b18ffffffffffffffffff014a070a017312020a004a0f0a0175120a18ffffffffffffffff7f\
            6a1c0a1000000000000000040000000000000005120800000000000000067a0612026e6f1802850101000000
            """
        #expect(bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() == expected)
    }

    @Test("Integers of every length are read as they were written", arguments: [0, 127, 128, 16_384, Int64.max, -1])
    func integers(value: Int64) {
        var writer = ProtobufWriter()
        writer.write(16, integer: value)
        #expect(ProtobufMessage(writer.bytes[...])?.integer(16) == value)
    }

    @Test("Unknown fields of every type are skipped")
    func unknownFields() {
        var writer = ProtobufWriter()
        writer.write(3, fixed32: 1)
        writer.write(4, fixed64: 1)
        writer.write(5, integer: 1)
        writer.write(6, string: "other")
        writer.write(2, string: "known")
        #expect(ProtobufMessage(writer.bytes[...])?.string(2) == "known")
    }

    @Test(
        "A truncated value, an excessive length and an unknown wire type are not a message",
        arguments: [
            [0x08], [0x08, 0x80], [0x09, 1], [0x0D, 1], [0x0A, 2, 1], [0x0B],
            [0x0A, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x01], [UInt8](repeating: 0xFF, count: 11),
        ] as [[UInt8]])
    func malformed(bytes: [UInt8]) { #expect(ProtobufMessage(bytes[...]) == nil) }
}
