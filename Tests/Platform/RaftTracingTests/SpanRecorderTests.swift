import Foundation
import Synchronization
import TestHelpers
import Testing
import Tracing

@testable import RaftTracing

@Suite("Spans are sampled at the start of a trace and exported once")
struct SpanRecorderTests {
    private static let parent = TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
    private static let unsampled = TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00")

    private func recorder(_ exporter: any SpanExporter, oneIn: Int = 1) -> SpanRecorder {
        let next = Mutex<UInt64>(0)
        return SpanRecorder(
            exporter: exporter, oneIn: oneIn,
            random: {
                next.withLock { next in
                    next &+= 0x9E37_79B9_7F4A_7C15
                    let mixed = (next ^ (next >> 30)) &* 0xBF58_476D_1CE4_E5B9
                    return (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB >> 16
                }
            })
    }

    private func source(_ exporter: any SpanExporter, oneIn: Int = 1) -> SpanSource {
        SpanSource(recorder(exporter, oneIn: oneIn))
    }

    @Test("A child span is in its parent's trace and has its own id, fields, links and times")
    func child() throws {
        let memory = MemorySpanExporter()
        let spans = source(memory)
        let parent = try #require(Self.parent)
        let other = try #require(TraceContext(traceHigh: 1, traceLow: 2, span: 3, isSampled: true))
        let span = try #require(spans.start(.persist, in: parent, links: [other], at: 100, [.index(7), .count(2)]))
        #expect(span.context.traceID == parent.traceID && span.context.span != parent.span && span.context.isSampled)
        span.end(at: 350, [.term(3)])
        span.end(at: 400)
        span.fail("too late", at: 500)
        let finished = try #require(memory.spans.first)
        #expect(memory.spans.count == 1)
        #expect(finished.name == "raft.persist" && finished.kind == .internal && finished.parent == parent.span)
        #expect(finished.context == span.context && finished.start == 100 && finished.end == 350)
        #expect(finished.links == [other] && finished.failure == nil)
        #expect(
            finished.fields == [TraceField("raft.count", 2), TraceField("raft.index", 7), TraceField("raft.term", 3)])
    }

    @Test("A failed span has a reason, and a span never ends before its start")
    func failure() throws {
        let memory = MemorySpanExporter()
        let span = try #require(source(memory).start(.vote, in: Self.parent, at: 100))
        span.fail("the disk is gone", at: 50)
        let finished = try #require(memory.spans.first)
        #expect(finished.failure == "the disk is gone" && finished.end == 100 && finished.kind == .server)
    }

    @Test("Requests without a context are sampled, elections always recorded, and a parent's decision is followed")
    func sampling() throws {
        let memory = MemorySpanExporter()
        #expect(source(memory).start(.serve, in: Self.unsampled, at: 1) == nil)
        #expect(source(memory, oneIn: 0).start(.serve, in: nil, at: 1) == nil)
        #expect(source(memory, oneIn: 0).start(.serve, in: Self.parent, at: 1) != nil)
        #expect(source(memory, oneIn: 0).start(.election, in: nil, at: 1) != nil)
        #expect(source(memory, oneIn: 0).start(.snapshot, in: nil, at: 1) != nil)
        let some = source(memory, oneIn: 4)
        let begun = (0..<400).compactMap { _ in some.start(.call, in: nil, at: 1) }
        #expect(begun.count > 20 && begun.count < 200)
        #expect(Set(begun.map(\.context.traceID)).count == begun.count)
        #expect(memory.spans.isEmpty)
    }

    @Test(
        "A ratio samples that share of the requests",
        arguments: [(0, 0), (0.25, 2), (0.75, 6), (1, 8), (-1, 0), (7, 8), (Double.nan, 0)] as [(Double, Int)])
    func ratio(ratio: Double, sampled: Int) {
        let draws: [UInt64] = (0..<8).map { (eighth: UInt64) in eighth << 29 + 1 }
        let spans = draws.compactMap { draw in
            let recorder = SpanRecorder(exporter: MemorySpanExporter(), ratio: ratio, random: { draw })
            return SpanSource(recorder).start(.serve, in: nil, at: 1)
        }
        #expect(spans.count == sampled)
    }

    @Test("The context of the current task becomes the parent, and a backend without traceparent records nothing")
    func tasks() async throws {
        let memory = MemorySpanExporter()
        let recorder = SpanRecorder(exporter: memory, oneIn: 1)
        let spans = SpanSource(recorder)
        #expect(spans.current == nil)
        try await recorder.withSpan("shop.order") { span in
            let current = try #require(spans.current)
            #expect(current == span.context.trace)
            spans.start(.call, in: spans.current, at: 1)?.end(at: 2)
            await Task.yield()
            #expect(spans.current == current)
        }
        let order = try #require(memory.spans.last)
        #expect(memory.spans.map(\.name) == ["raft.call", "shop.order"])
        #expect(memory.spans[0].parent == order.context.span && order.parent == nil)
        #expect(SpanSource(NoOpTracer()).start(.election, in: Self.parent, at: 1) == nil)
    }

    @Test("Spans of a tracer have its cluster and node, and a tracer without a source has no spans")
    func tracer() throws {
        let memory = MemorySpanExporter()
        let tracer = RaftTracer(
            sink: MemorySink(), level: .info, fields: [.cluster("demo"), .node(3)], spans: recorder(memory),
            clock: { 77 }
        )
        #expect(tracer.hasSpans && !RaftTracer.silent.hasSpans)
        #expect(RaftTracer.silent.startSpan(.election, in: nil) == nil)
        let span = try #require(tracer.scoped(to: "core").startSpan(.election, in: nil, [.term(4)]))
        tracer.end(span)
        let finished = try #require(memory.spans.first)
        #expect(finished.start == 77 && finished.end == 77)
        #expect(
            finished.fields
                == [TraceField("raft.cluster", "demo"), TraceField("raft.node", 3), TraceField("raft.term", 4)])
    }

    /// Counts how often it is flushed.
    private final class CountingExporter: SpanExporter {
        private let count = Mutex(0)
        var flushes: Int { count.withLock { $0 } }
        func export(_ span: FinishedSpan) {}
        func flush() { count.withLock { $0 += 1 } }
    }

    @Test("Flushing a tracer writes out its spans")
    func flushing() {
        let exporter = CountingExporter()
        RaftTracer(sink: MemorySink(), level: .info, spans: recorder(exporter)).flush()
        #expect(exporter.flushes == 1)
    }

    @Test("All span names have declared fields and a description, and the guide lists them")
    func catalogue() throws {
        let declared = Set(TraceField.catalogue.map(\.key))
        for name in SpanName.all {
            #expect(name.name.hasPrefix("raft.") && name.meaning.hasSuffix("."))
            #expect(declared.isSuperset(of: name.fields.split(separator: " ").map(String.init)), "\(name.name)")
        }
        #expect(Set(SpanName.all.map(\.name)).count == SpanName.all.count)
        let path = packageDirectory + "/Sources/RaftTracing/Spans/SpanName.swift"
        let source = try String(contentsOfFile: path, encoding: .utf8)
        #expect(source.matches(of: /package static let \w+ = SpanName\(/).count == SpanName.all.count)
        try GeneratedText(section: "spans", of: "Sources/RaftTracing/Documentation.docc/Events.md")
            .expect(SpanName.markdown)
    }
}
