import RaftCore
import RaftMembership
import Testing

@testable import CoreTestHelpers

@Suite("The outputs of a node", .timeLimit(.minutes(1)))
struct OutputsTests {
    @Test("Every member gives each output once and in order, after reads see it", arguments: [true, false])
    func everyMember(isInline: Bool) async throws {
        let cluster = MemoryCluster(isInline: isInline)
        let leader = try await cluster.form([1, 2, 3])
        let outputs = cluster.nodes.values.map { (raft: $0, outputs: $0.outputs) }
        _ = try await leader.propose(batch: [10, -1, 20, 30])
        for (raft, outputs) in outputs {
            var seen: [Int] = []
            var last = LogIndex.zero
            for await case .output(let count, let index) in outputs.prefix(3) {
                #expect(try await raft.read(.stale) { $0.values.count } >= count)
                #expect(index > last)
                last = index
                seen.append(count)
            }
            #expect(seen == [1, 2, 3])
        }
        // Only now: without a quorum, the last member might never learn that the commands are committed.
        for (raft, outputs) in outputs {
            await raft.shutdown()
            for await event in outputs { Issue.record("\(event) after the last command") }
        }
    }

    @Test("A node that installs a snapshot gives a gap, and then the later outputs")
    func snapshot() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form([1])
        _ = try await leader.propose(10)
        _ = try await leader.compact()
        let newcomer = try await cluster.start(2)
        var outputs = newcomer.outputs.makeAsyncIterator()
        _ = try await leader.change([.add(2, addresses: ["memory:2"], as: .learner)])
        #expect(await outputs.next() == .gap)
        _ = try await leader.propose(20)
        guard case .output(2, _) = await outputs.next() else { throw CommandRefused("no output after the gap") }
        await cluster.stopAll()
    }

    @Test("A state machine that halts gives the outputs up to there, and then a gap")
    func halt() async throws {
        let cluster = MemoryCluster()
        let leader = try await cluster.form([1])
        var outputs = leader.outputs.makeAsyncIterator()
        _ = try await leader.propose(batch: [10, -2])
        guard case .output(1, _) = await outputs.next() else { throw CommandRefused("no output before the gap") }
        #expect(await outputs.next() == .gap)
        await #expect(throws: RaftError.self) { try await leader.read { $0.values } }
        await cluster.stopAll()
    }

    @Test("A reader that is too far behind gets one gap, and does not delay another one")
    func slowReader() async {
        let feed = OutputFeed<Int>()
        var slow = feed.subscribe().makeAsyncIterator()
        var quick = feed.subscribe().makeAsyncIterator()
        for number in 0...OutputFeed<Int>.capacity {
            feed.collect(number, at: 1)
            feed.publish()
            #expect(await quick.next() == .output(number, at: 1))
        }
        #expect(await slow.next() == .gap)
        feed.collect(-1, at: 2)
        feed.publish()
        #expect(await slow.next() == .output(-1, at: 2))
    }

    @Test("A reader that is too many bytes behind gets a gap")
    func largeOutputs() async {
        let feed = OutputFeed<[UInt8]>()
        var slow = feed.subscribe().makeAsyncIterator()
        let output = [UInt8](repeating: 1, count: OutputFeed<[UInt8]>.capacityBytes / 4)
        for _ in 0..<5 {
            feed.collect(output, at: 1)
            #expect(feed.hasFullBatch)
            feed.publish()
        }
        #expect(!feed.hasFullBatch)
        #expect(await slow.next() == .gap)
    }

    @Test("An output is freed when its readers have it or are gone, and a cancelled reader ends")
    func freeing() async {
        final class Value: Sendable {}
        let feed = OutputFeed<Value>()
        var idle = Optional(feed.subscribe())
        var reader = feed.subscribe().makeAsyncIterator()
        weak var published: Value?
        do {
            let value = Value()
            published = value
            feed.collect(value, at: 1)
            feed.publish()
        }
        _ = await reader.next()
        #expect(published != nil && idle != nil)
        idle = nil
        #expect(published == nil)
        let waiting = Task { [outputs = feed.subscribe()] in await outputs.contains { _ in true } }
        waiting.cancel()
        #expect(await !waiting.value)
    }
}
