import Synchronization
import Testing

@testable import RaftCore

@Suite("The streams of a state machine")
struct StreamHubTests {
    /// A state machine whose command is a changed key. A stream waits for the key in its query, and gets the wake-ups.
    private struct Keys: StateMachine {
        var last: UInt8 = 0
        var streamPosition: Int64 = 0

        mutating func apply(_ key: UInt8) {
            last = key
            streamPosition += 1
        }
        func answer(_ key: UInt8) -> String { "" }
        func changedKeys(after position: Int64) -> [[UInt8]]? { [[last]] }

        func stream(_ key: UInt8, after wakeUp: StreamWakeUp) throws -> StreamPart<UInt8, String> {
            switch key {
            case Self.endless: StreamPart("more", next: key, waitingFor: .nothing)
            case Self.single: StreamPart("last", next: nil)
            case Self.refused: throw CommandRefused("no such key")
            default: StreamPart("\(wakeUp)", next: key, waitingFor: .key([key]))
            }
        }

        static let endless: UInt8 = 100
        static let single: UInt8 = 101
        static let refused: UInt8 = 102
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
            let value = Atomic(0)
        }

        init() { hub = StreamHub { [turns] _ in turns.value.add(1, ordering: .relaxed) } }

        var requestedTurns: Int { turns.value.load(ordering: .relaxed) }

        func apply(_ keys: UInt8...) {
            machine.withLock { machine in
                for key in keys {
                    machine.apply(key)
                    if hub.hasWaiting { hub.applied(to: machine) }
                }
            }
        }

        /// Runs the turns that were requested.
        func serve(while hasTime: () -> Bool = { true }) {
            for _ in 0..<turns.value.exchange(0, ordering: .relaxed) {
                hub.serve(machine.withLock { $0 }, while: hasTime)
            }
        }

        /// Opens a stream whose reader wants the first part.
        func open(_ key: UInt8, hasRoom: @escaping @Sendable () -> Bool = { true }) -> Reader {
            let reader = Reader(NodeStream(key, in: hub, hasRoom: hasRoom))
            reader.stream.begin()
            reader.want()
            return reader
        }

        /// Opens a stream, and takes its first part.
        func waiting(for key: UInt8) -> Reader {
            let reader = open(key)
            serve()
            #expect(reader.take() == ["unknown"])
            return reader
        }
    }

    private let node = Node()

    @Test("A stream is not asked before its node has confirmed that its state is recent")
    func beginning() {
        let reader = Reader(NodeStream(1, in: node.hub))
        reader.want()
        reader.stream.requestProgress()
        node.serve()
        #expect(reader.take().isEmpty)
        reader.stream.begin()
        node.serve()
        #expect(reader.take() == ["unknown"])
    }

    @Test("Changes of other keys request no turn, and the wake-up tells the position up to which they go")
    func otherKeys() {
        node.apply(9, 9)
        let reader = node.waiting(for: 1)
        reader.want()
        node.apply(2, 3, 4)
        #expect(node.requestedTurns == 0)
        node.apply(1, 2, 1)
        node.serve()
        #expect(reader.take() == ["changed(after: 5)"])
    }

    @Test("A reader that wants no part is not asked for, and later learns of the first change that it has missed")
    func slowReader() {
        let slow = node.waiting(for: 1)
        let quick = node.waiting(for: 1)
        node.apply(2)
        for position in 1...3 {
            quick.want()
            node.apply(1)
            node.serve()
            #expect(quick.take() == ["changed(after: \(position))"])
        }
        slow.stream.requestProgress()
        #expect(node.requestedTurns == 0 && slow.take().isEmpty)
        slow.want()
        node.serve()
        #expect(slow.take() == ["changed(after: 1)"])
    }

    @Test("A request for progress is idle only if no change comes before the stream is asked")
    func progress() {
        let reader = node.waiting(for: 1)
        for (key, wakeUp) in [(2, "idle"), (1, "changed(after: 1)"), (2, "idle")] as [(UInt8, String)] {
            reader.want()
            reader.stream.requestProgress()
            node.apply(key)
            node.serve()
            #expect(reader.take() == [wakeUp])
        }
    }

    @Test("A snapshot wakes all streams with the position before it, but keeps that of an earlier change")
    func snapshot() {
        let idle = node.waiting(for: 1)
        let woken = node.waiting(for: 2)
        node.apply(3, 2)
        idle.stream.requestProgress()
        node.hub.stateReplaced()
        for reader in [idle, woken] { reader.want() }
        node.serve()
        #expect(idle.take() == ["changed(after: 2)"] && woken.take() == ["changed(after: 1)"])
    }

    @Test("A state on disk gets no promise, because it may show a commit of which the hub has not heard yet (C13)")
    func stored() {
        let idle = node.waiting(for: 1)
        let woken = node.waiting(for: 2)
        node.apply(2)
        idle.stream.requestProgress()
        for reader in [idle, woken] { reader.want() }
        node.hub.serve(Keys(), isStored: true)
        #expect(idle.take() == ["unknown"] && woken.take() == ["unknown"])
    }

    @Test("Without room the state machine is not asked, and the wake-up is kept")
    func noRoom() {
        let hasRoom = Atomic(true)
        let reader = node.open(1) { hasRoom.load(ordering: .relaxed) }
        node.serve()
        node.apply(2, 1)
        for room in [false, true] {
            hasRoom.store(room, ordering: .relaxed)
            reader.want()
            node.serve()
        }
        #expect(reader.take() == ["unknown", "no answer", "changed(after: 1)"])
    }

    @Test("Streams take turns, and a turn ends when its time is over")
    func turns() {
        let busy = node.open(Keys.endless)
        let other = node.open(1)
        node.serve { false }
        #expect(busy.take() == ["more"] && other.take().isEmpty)
        busy.want()
        node.serve { false }
        #expect(busy.take().isEmpty && other.take() == ["unknown"])
        node.serve { false }
        #expect(busy.take() == ["more"] && node.requestedTurns == 0)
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
            ["last", "no answer"], ["refused", "refused"], ["unknown", "cancelled"], ["unknown", "stopped"],
        ]
        #expect(readers.map { $0.take() } == expected)
        #expect(node.hub.count == 0 && !node.hub.hasWaiting)
    }

    @Test("A node refuses streams above its limit")
    func limit() {
        let streams = (0..<StreamHub.limit).map { _ in NodeStream<Keys>(1, in: node.hub) }
        #expect(node.open(1).take() == ["overloaded"])
        streams[0].close()
        _ = node.waiting(for: 1)
        node.hub.endAll(.shutDown)
    }
}
