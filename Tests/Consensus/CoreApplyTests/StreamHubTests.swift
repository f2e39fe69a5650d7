import Synchronization
import TestHelpers
import Testing

@testable import RaftCore

@Suite("The streams of a state machine")
struct StreamHubTests {
    /// A state machine whose command is a changed key. A stream waits for the key in its query.
    private struct Keys: StreamingStateMachine {
        var changes: [UInt8] = []

        mutating func apply(_ key: UInt8, at entry: EntryPosition) { changes.append(key) }
        func answer(_ key: UInt8) -> String { "" }
        func makeStreamSet() -> any StreamSet<Self> { Streams() }

        static let endless: UInt8 = 100
        static let single: UInt8 = 101
        static let refused: UInt8 = 102
        /// A stream that waits for any batch, and gets the number of streams in the set.
        static let census: UInt8 = 103
    }

    private struct Streams: StreamSet {
        private var keys: [StreamID: UInt8] = [:]
        private var seen = 0

        mutating func nextPart(
            of id: StreamID, at key: UInt8, in machine: Keys, isIdle: Bool
        ) throws -> StreamPart<UInt8, String> {
            keys[id] = key
            switch key {
            case Keys.endless: return StreamPart("more", next: key, trigger: .immediate)
            case Keys.single: return StreamPart("last", next: nil)
            case Keys.refused: throw CommandRefused("no such key")
            case Keys.census: return StreamPart("\(keys.count) streams", next: key)
            default: return StreamPart(isIdle ? "idle" : "at \(machine.changes.count)", next: key, trigger: .wakeUp)
            }
        }

        mutating func advance(to machine: Keys) -> [StreamID] {
            let new = machine.changes[exchange(&seen, with: machine.changes.count)...]
            return keys.filter { new.contains($0.value) }.keys.sorted()
        }

        mutating func close(_ id: StreamID) { keys[id] = nil }
    }

    /// A reader that keeps what it gets.
    private final class Reader: Sendable {
        let stream: NodeStream<Keys>
        private let results = Mutex<[String]>([])

        init(_ stream: NodeStream<Keys>) { self.stream = stream }

        func want() {
            stream.next { [self] result in
                let text: String
                do throws(RaftError) { text = try result.get().answer ?? "no answer" } catch { text = "\(error.code)" }
                results.withLock { $0.append(text) }
            }
        }

        /// Returns the answers and the codes of errors since the last call.
        func take() -> [String] {
            results.withLock { results in
                defer { results = [] }
                return results
            }
        }
    }

    private final class Node: Sendable {
        let hub: StreamHub
        private let turns = Counter()
        private let machine = Mutex(Keys())

        private final class Counter: Sendable {
            let value = Atomic<UInt64>(0)
        }

        /// - Parameter partTime: The nanoseconds that pass with each look at the clock.
        init(usesReaders: Bool = false, partTime: UInt64 = 0) {
            let time = Counter()
            hub = StreamHub(usesReaders: usesReaders, clock: { time.value.add(partTime, ordering: .relaxed).newValue })
            {
                [turns] _ in turns.value.add(1, ordering: .relaxed)
            }
        }

        var requestedTimeSlices: UInt64 { turns.value.load(ordering: .relaxed) }

        /// Applies one batch.
        func apply(_ keys: UInt8...) {
            machine.withLock { machine in
                for key in keys { machine.apply(key, at: EntryPosition(index: 1)) }
                if hub.isActive { hub.batchApplied(to: machine) }
            }
        }

        /// Runs the turns that were requested.
        func serve() {
            for _ in 0..<turns.value.exchange(0, ordering: .relaxed) { hub.serve(machine.withLock { $0 }) }
        }

        /// Opens a stream whose reader wants the first part.
        func open(_ key: UInt8, hasCapacity: @escaping @Sendable () -> Bool = { true }) -> Reader {
            let reader = Reader(NodeStream<Keys>(key, in: hub, hasCapacity: hasCapacity))
            reader.stream.begin()
            reader.want()
            return reader
        }

        /// Opens a stream, and takes its first part.
        func waiting(for key: UInt8) -> Reader {
            let reader = open(key)
            serve()
            #expect(reader.take().count == 1)
            return reader
        }
    }

    private let node = Node()

    @Test("A stream is not asked before its node has confirmed that its state is recent")
    func beginning() {
        let reader = Reader(NodeStream<Keys>(1, in: node.hub))
        reader.want()
        reader.stream.requestProgress()
        node.serve()
        #expect(reader.take().isEmpty)
        reader.stream.begin()
        node.serve()
        #expect(reader.take() == ["at 0"])
    }

    @Test("A batch serves the streams that it concerns, once and without a turn")
    func otherKeys() {
        let reader = node.waiting(for: 1)
        let any = node.waiting(for: Keys.census)
        for reader in [reader, any] { reader.want() }
        node.apply(2, 3, 4)
        #expect(reader.take().isEmpty && any.take() == ["2 streams"])
        node.apply(1, 2, 1)
        #expect(reader.take() == ["at 6"] && node.requestedTimeSlices == 0)
    }

    @Test("A reader that wants no part is not asked for, and later learns that it has missed a change")
    func slowReader() {
        let slow = node.waiting(for: 1)
        let quick = node.waiting(for: 1)
        for position in 1...3 {
            quick.want()
            node.apply(1)
            #expect(quick.take() == ["at \(position)"])
        }
        slow.stream.requestProgress()
        #expect(node.requestedTimeSlices == 0 && slow.take().isEmpty)
        slow.want()
        node.serve()
        #expect(slow.take() == ["at 3"])
    }

    @Test("A request for progress is idle only if no change comes before the stream is asked")
    func progress() {
        let reader = node.waiting(for: 1)
        for (key, answer) in [(2, "idle"), (1, "at 2"), (2, "idle")] as [(UInt8, String)] {
            reader.want()
            reader.stream.requestProgress()
            node.apply(key)
            node.serve()
            #expect(reader.take() == [answer])
        }
    }

    @Test("An observer's nil does not reach its reader, and a request for progress meanwhile is not lost")
    func observer() {
        let results = Mutex<[Int?]>([])
        let opened = Mutex<OpenStream<Keys, Void, Int>?>(nil)
        let stream = OpenStream<Keys, Void, Int>(
            observing: { keys in
                guard keys.changes.last == 1 else { return nil }
                guard let stream = opened.withLock({ $0.take() }) else { return keys.changes.count }
                stream.requestProgress()
                return nil
            }, in: node.hub)
        defer { stream.close() }
        opened.withLock { $0 = stream }
        stream.begin()
        stream.next { result in results.withLock { $0.append(try? result.get().answer) } }
        node.serve()
        node.apply(2)
        #expect(results.withLock { $0.isEmpty })
        node.apply(1)
        #expect(results.withLock { $0 } == [2])
    }

    @Test("A state on disk is served only in turns, and a commit during a part brings another one (C13)")
    func stored() {
        let node = Node(usesReaders: true)
        let commits = Atomic(true)
        let reader = node.open(Keys.census) {
            if commits.exchange(false, ordering: .relaxed) { node.apply(1) }
            return true
        }
        node.serve()
        reader.want()
        #expect(reader.take().count == 1)
        node.serve()
        reader.want()
        node.apply(1)
        #expect(reader.take().count == 1)
        node.serve()
        #expect(reader.take().count == 1 && node.requestedTimeSlices == 0)
    }

    @Test("With a full flow-control window the state machine is not asked, and the wake-up is kept")
    func noCapacity() {
        let hasCapacity = Atomic(true)
        let reader = node.open(1) { hasCapacity.load(ordering: .relaxed) }
        node.serve()
        node.apply(2, 1)
        for isFree in [false, true] {
            hasCapacity.store(isFree, ordering: .relaxed)
            reader.want()
            node.serve()
        }
        #expect(reader.take() == ["at 0", "no answer", "at 2"])
    }

    @Test("Streams take turns, and a turn ends when its time is over (P6)")
    func turns() {
        let node = Node(partTime: 500_000)
        let busy = node.open(Keys.endless)
        let other = node.open(1)
        node.serve()
        #expect(busy.take() == ["more"] && other.take().isEmpty)
        busy.want()
        node.apply(9)
        #expect(busy.take().isEmpty && other.take() == ["at 1"] && node.requestedTimeSlices == 1)
        node.serve()
        #expect(busy.take() == ["more"] && node.requestedTimeSlices == 0)
    }

    @Test("A stream leaves nothing behind after its last part, a refusal, its closing, or the end of its node")
    func ends() {
        let readers = [node.open(Keys.single), node.open(Keys.refused), node.open(1), node.open(2)]
        node.serve()
        for reader in readers { reader.want() }
        readers[2].stream.close()
        #expect(node.hub.count == 1)
        node.hub.endAll(.shutDown)
        let expected = [
            ["last", "no answer"], ["refused", "refused"], ["at 0", "cancelled"], ["at 0", "stopped"],
        ]
        #expect(readers.map { $0.take() } == expected)
        node.apply(1)
        #expect(node.hub.count == 0 && !node.hub.isActive)
        let census = node.open(Keys.census)
        node.serve()
        #expect(census.take() == ["1 streams"])
    }

    @Test("A node refuses streams above its limit", .slow)
    func limit() {
        let streams = (0..<StreamHub.limit).map { _ in NodeStream<Keys>(1, in: node.hub) }
        #expect(node.open(1).take() == ["overloaded"])
        streams[0].close()
        _ = node.waiting(for: 1)
        node.hub.endAll(.shutDown)
    }
}
