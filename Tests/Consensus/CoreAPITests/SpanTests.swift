import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Testing
import Tracing

@testable import CoreTestHelpers

/// Three nodes in one process that send their spans to one exporter.
@Suite("A request is one trace through all nodes")
struct SpanTests {
    private let exporter = MemorySpanExporter()

    private func makeCluster(oneIn: Int = 0) -> MemoryCluster {
        let recorder = SpanRecorder(exporter: exporter, oneIn: oneIn)
        var options = RaftOptions()
        options.logRetained = 0
        return MemoryCluster(options: options) {
            RaftTracer(sink: MemorySink(), level: .critical, fields: [.node($0.rawValue)], spans: recorder)
        }
    }

    private func spans(of trace: TraceContext) -> [FinishedSpan] {
        exporter.spans.filter { $0.context.traceID == trace.traceID }
    }

    /// Returns the spans of a trace when all have arrived.
    private func spans(of trace: TraceContext, until isComplete: ([FinishedSpan]) -> Bool) async throws
        -> [FinishedSpan]
    {
        try await poll("the spans of \(trace)") {
            let spans = spans(of: trace)
            return isComplete(spans) ? spans : nil
        }
    }

    private func node(of span: FinishedSpan) -> UInt64? {
        for field in span.fields where field.key == "raft.node" {
            if case .int(let node) = field.value { return UInt64(node) }
        }
        return nil
    }

    private func context(sampled: Bool = true) throws -> (TraceContext, ServiceContext) {
        let trace = try #require(
            TraceContext(traceHigh: 7, traceLow: .random(in: 1 ... .max), span: 9, isSampled: sampled))
        var context = ServiceContext.topLevel
        context.trace = trace
        return (trace, context)
    }

    @Test("The trace of a proposal has the write, the replication, the commit and the state machine of each node")
    func proposal() async throws {
        let cluster = makeCluster()
        let leader = try await cluster.form()
        let id = await leader.status().node.rawValue
        let (trace, context) = try context()
        _ = try await ServiceContext.withValue(context) { try await leader.propose(5) }
        let spans = try await self.spans(of: trace) { spans in
            spans.count { $0.name == "raft.apply" } == 3 && spans.count { $0.name == "raft.replicate" } == 2
                && spans.count { $0.name == "raft.persist" } == 3
        }
        await cluster.stopAll()
        let byID = Dictionary(uniqueKeysWithValues: spans.map { ($0.context.span, $0) })
        let propose = try #require(spans.first { $0.name == "raft.propose" })
        #expect(propose.parent == trace.span && node(of: propose) == id && propose.failure == nil)
        for name in ["raft.commit", "raft.replicate"] {
            for span in spans where span.name == name {
                #expect(span.parent == propose.context.span && node(of: span) == id && span.failure == nil, "\(span)")
            }
        }
        #expect(Set(spans.filter { $0.name == "raft.persist" }.compactMap(node)) == [1, 2, 3])
        #expect(Set(spans.filter { $0.name == "raft.apply" }.compactMap(node)) == [1, 2, 3])
        for span in spans where span.name == "raft.persist" || span.name == "raft.apply" {
            let parent = try #require(span.parent.flatMap { byID[$0] })
            #expect(parent.name == (node(of: span) == id ? "raft.propose" : "raft.replicate"))
        }
        #expect(spans.allSatisfy { $0.start >= propose.start })
    }

    @Test("A command that enters at a follower is traced and measured on the leader (W6)")
    func forwarded() async throws {
        let cluster = makeCluster()
        let leader = try await cluster.form()
        let follower = try #require(cluster.nodes.values.first { $0 !== leader })
        _ = try await poll("the follower takes commands") { try? await follower.propose(1) }
        let (trace, context) = try context()
        _ = try await ServiceContext.withValue(context) { try await follower.propose(5) }
        let spans = try await self.spans(of: trace) { spans in
            spans.contains { $0.name == "raft.commit" } && spans.count { $0.name == "raft.persist" } == 3
        }
        var measured: UInt64 = 0
        for node in cluster.nodes.values { measured += await node.metrics().proposeToCommit.count }
        await cluster.stopAll()
        #expect(measured >= 2)
        // The parent is the proposal itself only if the follower has become the leader meanwhile.
        let commit = try #require(spans.first { $0.name == "raft.commit" })
        let parent = try #require(spans.first { $0.context.span == commit.parent })
        #expect(parent.name == "raft.forward" || node(of: parent) == node(of: commit))
    }

    @Test("A request without a trace, or with one that is not sampled, creates no spans")
    func unsampled() async throws {
        let cluster = makeCluster()
        let leader = try await cluster.form()
        let (trace, context) = try context(sampled: false)
        _ = try await ServiceContext.withValue(context) { try await leader.propose(5) }
        _ = try await leader.propose(6)
        _ = try await leader.read { $0.values }
        await cluster.stopAll()
        #expect(self.spans(of: trace).isEmpty)
        // Elections have spans.
        let names = Set(exporter.spans.map(\.name))
        #expect(names.isSubset(of: ["raft.election", "raft.vote"]) && names.contains("raft.election"), "\(names)")
        let election = try #require(exporter.spans.first { $0.name == "raft.election" && $0.failure == nil })
        let votes = self.spans(of: election.context).filter { $0.name == "raft.vote" }
        #expect(!votes.isEmpty && votes.allSatisfy { $0.parent == election.context.span })
    }

    @Test("The span of a batch is linked to the traces of its proposals, which have their own spans")
    func batch() async throws {
        let cluster = makeCluster(oneIn: 1)
        let leader = try await cluster.form([1])
        await withTaskGroup { group in
            for number in 1...64 { group.addTask { _ = try? await leader.propose(number) } }
        }
        _ = try await poll("all ended") {
            exporter.spans.count { $0.name == "raft.propose" } == 64 ? true : nil
        }
        await cluster.stopAll()
        let proposals = exporter.spans.filter { $0.name == "raft.propose" }
        #expect(Set(proposals.map(\.context.traceID)).count == 64)
        var covered: Set<UInt64> = []
        for commit in exporter.spans where commit.name == "raft.commit" {
            if let parent = commit.parent { covered.insert(parent) }
            for link in commit.links { covered.insert(link.span) }
        }
        // A span has at most 32 links. Larger batches are rare here.
        #expect(covered.isSubset(of: proposals.map(\.context.span)) && covered.count >= 33)
    }

    @Test("The trace of a read has its confirmation by followers, and that of a membership change its entries")
    func readsAndChanges() async throws {
        let cluster = makeCluster()
        let leader = try await cluster.form()
        let (trace, context) = try context()
        _ = try await ServiceContext.withValue(context) { try await leader.read { $0.values } }
        let spans = try await self.spans(of: trace) { $0.contains { $0.name == "raft.answer" } }
        let read = try #require(spans.first { $0.name == "raft.read" })
        let confirm = try #require(spans.first { $0.name == "raft.confirm" })
        #expect(read.parent == trace.span && confirm.parent == read.context.span)
        #expect(spans.allSatisfy { $0.name != "raft.answer" || $0.parent == confirm.context.span })

        let (operation, other) = try self.context()
        let status = await leader.status()
        let gone = status.membership.voters.last { $0 != status.node }
        _ = try await ServiceContext.withValue(other) {
            try await leader.change([.demote(try #require(gone))])
        }
        let changed = try await self.spans(of: operation) { $0.contains { $0.name == "raft.change" } }
        await cluster.stopAll()
        let change = try #require(changed.first { $0.name == "raft.change" })
        #expect(change.parent == operation.span && change.failure == nil)
        #expect(changed.contains { $0.name == "raft.commit" && $0.parent == change.context.span })
    }

    @Test("Taking a snapshot is a trace, and so is sending one, which includes its installation")
    func snapshots() async throws {
        let cluster = makeCluster()
        let leader = try await cluster.form([1])
        for number in 1...5 { _ = try await leader.propose(number) }
        try await leader.compact()
        let taken = try #require(exporter.spans.first { $0.name == "raft.snapshot" })
        #expect(taken.parent == nil && taken.failure == nil && node(of: taken) == 1)
        try await cluster.start(2)
        _ = try await leader.change([.add(2, addresses: ["memory:2"])])
        let sent = try await poll("the snapshot is there, and its sender knows") {
            exporter.spans.first { $0.name == "raft.snapshot.send" }
        }
        await cluster.stopAll()
        #expect(sent.parent == nil && sent.failure == nil && node(of: sent) == 1)
        let installed = try #require(self.spans(of: sent.context).first { $0.name == "raft.snapshot.install" })
        #expect(installed.parent == sent.context.span && installed.failure == nil && node(of: installed) == 2)
        #expect(sent.fields.contains(TraceField("raft.peer", 2)))
    }

    @Test("A node that ends closes all its spans")
    func ending() async throws {
        let cluster = makeCluster()
        let leader = try await cluster.form()
        let (trace, context) = try context()
        for node in cluster.nodes.values where node !== leader { await node.shutdown() }
        let before = await leader.status().lastIndex
        let call = Task { try await ServiceContext.withValue(context) { try await leader.propose(5) } }
        _ = try await poll("it is appended") {
            await leader.status().lastIndex > before ? true : nil
        }
        await leader.shutdown()
        await #expect(throws: RaftError.self) { try await call.value }
        let spans = self.spans(of: trace)
        #expect(spans.contains { $0.name == "raft.commit" && $0.failure != nil }, "\(spans)")
        #expect(spans.contains { $0.name == "raft.propose" && $0.failure != nil }, "\(spans)")
    }
}
