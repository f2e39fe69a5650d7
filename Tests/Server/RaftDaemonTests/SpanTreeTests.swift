import Foundation
import RaftDaemon
import TestHelpers
import Testing

@Suite("Trees of spans from files")
struct SpanTreeTests {
    private func read(_ text: String, trace: String? = nil, limits: SpanReader.Limits = SpanReader.Limits()) throws -> (
        spans: [WrittenSpan], unreadable: Int
    ) {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/spans"
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        var reader = SpanReader(trace: trace, limits: limits)
        let unreadable = try withExtendedLifetime(directory) { try reader.read(path) }
        return (reader.spans, unreadable)
    }

    @Test("An endless file is rejected at the limit of a line")
    func endlessLine() {
        var limits = SpanReader.Limits()
        limits.lineBytes = 1 << 10
        var reader = SpanReader(limits: limits)
        let error = #expect(throws: SpanReadingError.self) { try reader.read("/dev/zero") }
        #expect(error?.message == "/dev/zero is not a file of spans: it has a line of over 1KiB")
    }

    @Test("The number of skipped lines is limited")
    func skippedLines() throws {
        var limits = SpanReader.Limits()
        limits.skippedLines = 2
        let text = line("1", in: nil, "a", from: "1", to: "2") + "\nx\n\ny"
        #expect(try read(text, limits: limits).unreadable == 2)
        let error = #expect(throws: SpanReadingError.self) { try read(text + "\nz", limits: limits) }
        #expect(error?.message.hasSuffix("has over 2 lines that are not OTLP JSON") == true)
    }

    @Test("Only the spans of the selected trace count towards the limit of memory")
    func selectedBytes() throws {
        let wanted = line("1", in: nil, "a", from: "1", to: "2")
        let other = wanted.replacing(#""traceId":"t""#, with: #""traceId":"u""#)
        var limits = SpanReader.Limits()
        limits.selectedBytes = wanted.utf8.count
        let text = [other, wanted, other].joined(separator: "\n")
        #expect(try read(text, trace: "t", limits: limits).spans.map(\.trace) == ["t"])
        let error = #expect(throws: SpanReadingError.self) { try read(text, limits: limits) }
        #expect(error?.message.contains("select one trace with --trace") == true)
    }

    private func line(
        _ span: String, in parent: String?, _ name: String, from start: String, to end: String
    ) -> String {
        let parent = parent.map { #","parentSpanId":"\#($0)""# } ?? ""
        return #"{"resourceSpans":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"s"}}]},"#
            + #""scopeSpans":[{"spans":[{"traceId":"t","spanId":"\#(span)"\#(parent),"name":"\#(name)","#
            + #""startTimeUnixNano":\#(start),"endTimeUnixNano":\#(end)}]}]}]}"# + "\n"
    }

    @Test("Child spans are listed under their parents, in the order of their start")
    func tree() throws {
        let (spans, unreadable) = try read(
            line("3", in: "1", "c", from: #""5000""#, to: #""5100""#)
                + line("2", in: "1", "b", from: #""4000""#, to: #""9950""#)
                + line("4", in: "2", "d", from: "6000", to: "6500")
                + line("1", in: nil, "a", from: #""1000""#, to: #""10000""#))
        #expect(unreadable == 0)
        #expect(
            SpanTree.all(of: spans).map(\.description) == [
                """
                trace t, 4 spans
                       0.0        9.0 µs  s  a
                       3.0        6.0 µs  s    b
                       5.0        0.5 µs  s      d
                       4.0        0.1 µs  s    c

                """
            ])
    }

    @Test("One long name of a service does not widen the other lines")
    func longService() throws {
        var spans = try read(
            line("1", in: nil, "a", from: "0", to: "0") + line("2", in: nil, "b", from: "0", to: "0")
                + line("3", in: nil, "c", from: "0", to: "0")
        ).spans
        let long = String(repeating: "x", count: 10_000)
        spans[0].service = long
        spans[1].service = "raftd"
        #expect(
            SpanTree.all(of: spans).map(\.description) == [
                """
                trace t, 3 spans
                       0.0        0.0 µs  \(long)  a
                       0.0        0.0 µs  raftd  b
                       0.0        0.0 µs  s      c

                """
            ])
    }

    @Test("Incomplete lines are skipped and counted, and a file with no other lines is refused")
    func torn() throws {
        let whole = line("1", in: nil, "a", from: "1", to: "2")
        let (spans, unreadable) = try read(whole.dropLast(20) + "\n" + whole)
        #expect(spans.count == 1 && unreadable == 1)
        #expect(throws: SpanReadingError.self) { try read("{\n") }
        #expect(try read("").spans.isEmpty)
    }

    @Test(
        "Impossible times, cycles, long chains and control characters do no harm", .slow)
    func hostile() throws {
        var text =
            line("a", in: "b", "in a circle", from: "1", to: "2")
            + line("b", in: "a", "in a circle", from: "1", to: "2")
        text +=
            line("r", in: nil, #"x\u001b[2Jy\nz"#, from: "0", to: #""18446744073709551615""#)
            + line("q", in: "q", "self", from: "9", to: "3")
        let (spans, unreadable) = try read(text)
        #expect(unreadable == 0 && spans.count == 4)
        let tree = try #require(SpanTree.all(of: spans).first).description
        #expect(!tree.contains("\u{1b}") && tree.contains("x [2Jy z") && !tree.contains("circle"))
        let chain = (0..<20_000).map { number in
            var span = spans[0]
            span.span = "\(number + 1)"
            span.parent = "\(number)"
            return span
        }
        #expect(SpanTree.all(of: chain)[0].description.utf8.count { $0 == UInt8(ascii: "\n") } == 1 + 20_000)
    }
}
