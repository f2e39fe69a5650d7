import RaftCore
import RaftTesting
import Synchronization
import Testing

@testable import RaftKeyValue

@Suite("Watches of keys", .timeLimit(.minutes(2)))
struct WatchTests {
    private let cluster = TestCluster(KeyValueMachine())

    /// A watch whose updates are read one by one.
    private struct Watch {
        let stream: RaftStream<KeyValueAnswer>

        func next() async throws -> WatchUpdate? {
            guard case .watch(let update)? = try await stream.first(where: { _ in true }) else { return nil }
            return update
        }

        /// Returns the key and the revision of each event of the next update.
        func nextEvents() async throws -> [String] {
            try await next()?.events.map { "\(String(decoding: $0.item.key, as: UTF8.self))@\($0.revision)" } ?? []
        }

        /// Returns the compacted revision with which the watch ends.
        func compaction() async -> Revision? {
            let error = await #expect(throws: RaftError.self) { try await next() }?.refusal(as: KeyValueError.self)
            return error?.code == .compacted ? error?.revision : nil
        }
    }

    /// Opens a watch through the codecs, and takes its first update.
    private func watch(_ request: WatchRequest) async throws -> Watch {
        let query = try KeyValueQuery.watch(request).encoded()
        let watch = Watch(stream: cluster.stream(try query.withUnsafeBytes { try KeyValueQuery(decoding: $0) }))
        #expect(try await watch.next() == .created(at: cluster.machine.revision))
        return watch
    }

    private func put(_ keys: String..., value: [UInt8] = [1]) async throws {
        for key in keys { _ = try await cluster.propose(.put(key: Array(key.utf8), value: value)) }
    }

    private func delete(_ span: KeySpan) async throws { _ = try await cluster.propose(.delete(DeleteRequest(span))) }

    private func compact() async throws { _ = try await cluster.propose(.compact(cluster.machine.revision)) }

    private let a = KeySpan.prefix(Array("a".utf8))

    @Test("A watch begins now, in the past or in the future, and has only the keys of its span")
    func starts() async throws {
        try await put("a1", "b")
        let now = try await watch(WatchRequest(a))
        let past = try await watch(WatchRequest(a, from: 1))
        let future = try await watch(WatchRequest(a, from: 6))
        let single = try await watch(WatchRequest(.key(Array("a".utf8))))
        try await put("a2", "a", "a3", "b")
        #expect(try await now.nextEvents() == ["a2@4", "a@5", "a3@6"])
        #expect(try await past.nextEvents() == ["a1@2", "a2@4", "a@5", "a3@6"])
        #expect(try await future.nextEvents() == ["a3@6"])
        #expect(try await single.nextEvents() == ["a@5"])
    }

    @Test("A watch leaves out puts or deletes, and adds the previous item")
    func filters() async throws {
        let deletes = try await watch(WatchRequest(a, withPrevious: true, omitting: [.put]))
        let puts = try await watch(WatchRequest(a, omitting: [.delete]))
        try await put("a", value: [7])
        try await delete(a)
        let key = Array("a".utf8)
        let item = KeyValueItem(key: key, value: [7], createRevision: 2, modRevision: 2, version: 1)
        let deletion = KeyValueEvent(.delete, KeyValueItem(key: key, modRevision: 3), previous: item)
        #expect(try await deletes.next() == .events([deletion], through: 3))
        #expect(try await puts.next() == .events([KeyValueEvent(.put, item)], through: 3))
    }

    @Test("The compaction of other keys does not end a watch, but that of a change which it has not read does")
    func compaction() async throws {
        let idle = try await watch(WatchRequest(a))
        let slow = try await watch(WatchRequest(.all))
        try await put("b", "b", "b")
        try await compact()
        try await put("a")
        #expect(try await idle.nextEvents() == ["a@5"])
        #expect(await slow.compaction() == 4)
        #expect(try await watch(WatchRequest(a, from: 3)).compaction() == 4)
        #expect(try await watch(WatchRequest(.all, from: 4)).nextEvents() == ["b@4", "a@5"])
    }

    @Test("A batch that changes other keys and compacts them does not end a watch", arguments: [3, 1000])
    func compactionInBatch(puts: Int) async throws {
        let idle = try await watch(WatchRequest(a))
        let commands = Array(repeating: KeyValueCommand.put(key: [98], value: []), count: puts)
        _ = try await cluster.propose(batch: commands + [.compact(Revision(puts + 1))])
        try await put("a")
        #expect(try await idle.nextEvents() == ["a@\(puts + 2)"])
    }

    @Test("Progress comes on request, after the events up to its revision, and also after a change that is left out")
    func progress() async throws {
        let watch = try await watch(WatchRequest(a, omitting: [.delete], reportsProgress: true))
        try await put("b", "b")
        try await compact()
        watch.stream.requestProgress()
        #expect(try await watch.next() == .progress(through: 3))
        watch.stream.requestProgress()
        try await put("a", "b")
        #expect(try await watch.nextEvents() == ["a@4"])
        try await delete(a)
        watch.stream.requestProgress()
        #expect(try await watch.next() == .progress(through: 6))
    }

    @Test("A watch in the future reports no progress, and keeps its start")
    func futureProgress() throws {
        let machine = KeyValueMachine()
        var streams = machine.makeStreamSet()
        _ = streams.advance(to: machine)
        let request = WatchRequest(a, from: 3, reportsProgress: true)
        let created = try streams.nextPart(of: 1, at: .watch(request), in: machine, isIdle: false)
        let part = try streams.nextPart(of: 1, at: try #require(created.next), in: machine, isIdle: true)
        #expect(part.answer == nil && part.next == created.next)
    }

    @Test("Updates are small and end with a revision, unless it is very large; each cursor goes on without a gap")
    func pages() throws {
        var machine = KeyValueMachine()
        let keys = (0..<200).map { [97, UInt8($0)] }
        for key in keys {
            _ = try machine.apply(.put(key: key, value: [UInt8](repeating: 1, count: 50_000)), at: .start)
        }
        _ = try machine.apply(.delete(DeleteRequest(a)), at: .start)
        _ = try machine.apply(.put(key: [97], value: []), at: .start)

        // In bytes, as for a client that goes to another member after each part.
        let node = AnyStateMachine(machine)
        var cursor = try KeyValueQuery.watch(WatchRequest(a, from: 1, withPrevious: true)).encoded()
        var events: [KeyValueEvent] = []
        var fragments: Int = 0
        while true {
            var streams = node.makeStreamSet()
            _ = streams.advance(to: node)
            let part = try streams.nextPart(of: 1, at: cursor, in: node, isIdle: false)
            cursor = try #require(part.next)
            let answer = try #require(part.answer).withUnsafeBytes { try KeyValueAnswer(decoding: $0) }
            if case .watch(.events(let new, let through)) = answer {
                #expect(new.count { $0.kind == .put } <= 2)
                fragments += new.contains { $0.revision > through } ? 1 : 0
                events += new
            }
            if part.trigger != .immediate { break }
        }
        #expect(events.map(\.item.key) == keys + keys + [[97]] && fragments == 2)
        #expect(events.allSatisfy { ($0.kind == .delete) == ($0.previous?.value.count == 50_000) })
    }

    @Test("A watch keeps its bytes")
    func bytes() throws {
        var request = WatchRequest(.key([97]), from: 258, omitting: [.delete], reportsProgress: true)
        request.isCreated = true
        request.skipped = 3
        let encoded = try KeyValueQuery.watch(request).encoded()
        #expect(encoded.dropFirst() == [6, 1, 0, 97, 0, 0, 0b11_1001, 2, 1, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0])
        #expect(try encoded.withUnsafeBytes { try KeyValueQuery(decoding: $0) } == .watch(request))
        for (kind, update) in [(0, WatchUpdate.created(at: 5)), (2, .progress(through: 5))] as [(UInt8, WatchUpdate)] {
            let encoded = KeyValueAnswer.watch(update).encoded()
            #expect(encoded.dropFirst() == [6, kind, 5, 0, 0, 0, 0, 0, 0, 0])
            #expect(try encoded.withUnsafeBytes { try KeyValueAnswer(decoding: $0) } == .watch(update))
        }
    }

    @Test("An idle watch goes on after a snapshot whose history begins before the node's last revision")
    func installedSnapshot() throws {
        var store = try DrivenMachine()
        let hub = StreamHub { _ in }
        let stream = NodeStream<KeyValueMachine>(.watch(WatchRequest(a)), in: hub)
        defer { stream.close() }
        let revisions = Mutex<[Revision]>([])
        func read() {
            stream.next { result in
                guard case .watch(let update)? = try? result.get().answer else { return }
                revisions.withLock { $0 += update.events.map(\.revision) }
            }
            hub.serve(store.machine)
        }
        stream.begin()
        read()
        for _ in 1...5 {
            try store.put(0)
            hub.batchApplied(to: store.machine)
        }
        // The node misses these commands.
        try store.apply(.put(key: [97], value: []))
        try store.apply(.compact(6))
        try store.reload()
        hub.batchApplied(to: store.machine)
        read()
        #expect(revisions.withLock { $0 } == [7])
    }
}
