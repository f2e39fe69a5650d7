import Testing

@testable import RaftCore

@Suite("The index of waiting streams")
struct StreamIndexTests {
    /// A generator that repeats its numbers, so that a failure can be replayed.
    private struct Numbers: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return state ^ (state >> 29)
        }

        mutating func key() -> [UInt8] {
            (0..<Int.random(in: 0...3, using: &self)).map { _ in [0, 1, 127, 128, 255][Int(next() % 5)] }
        }

        mutating func wait() -> StreamWait {
            switch next() % 10 {
            case 0: .anyCommand
            case 1: .keys(from: key(), to: nil)
            case 2...4: .key(key())
            default: .keys(from: key(), to: key())
            }
        }
    }

    private func concerns(_ wait: StreamWait, _ keys: [[UInt8]]?) -> Bool {
        guard let keys else { return true }
        switch wait.kind {
        case .nothing: return false
        case .anyCommand: return true
        case .key(let key): return keys.contains(key)
        case .keys(let interval):
            return keys.contains { key in
                !key.lexicographicallyPrecedes(interval.start)
                    && interval.end.map(key.lexicographicallyPrecedes) != false
            }
        }
    }

    @Test(
        "A change wakes exactly the streams that a search through all of them finds", arguments: [1, 2, 3] as [UInt64])
    func model(seed: UInt64) throws {
        var random = Numbers(state: seed)
        var index = StreamIndex()
        var waiting: [StreamID: StreamWait] = [:]
        for id in 1...2000 as ClosedRange<StreamID> {
            let wait = random.wait()
            index.insert(id, waitingFor: wait)
            waiting[id] = wait
            let closed = id - min(id, random.next() % 100)
            if id % 3 == 0, let wait = waiting.removeValue(forKey: closed) { index.remove(closed, waitingFor: wait) }
            guard id % 20 == 0 else { continue }
            let keys = id % 1000 == 0 ? nil : (0..<random.next() % 3).map { _ in random.key() }
            let expected = waiting.filter { concerns($0.value, keys) }.keys.sorted()
            let taken = index.take(concernedBy: keys)
            let isEmpty = index.isEmpty
            for id in expected { waiting[id] = nil }
            try #require(taken == expected && isEmpty == waiting.isEmpty)
        }
    }

    @Test(
        "A key in very many intervals wakes all streams, which is faster than removing each (P6)", arguments: [-1, 0])
    func manyIntervals(excess: Int) {
        let count = StreamIndex.maximumIntervals + excess
        let common = [UInt8](repeating: 7, count: 19)
        var index = StreamIndex()
        index.insert(0, waitingFor: .key([9]))
        for number in 1...count {
            let end = common + [2, UInt8(number >> 8), UInt8(number & 255)]
            index.insert(StreamID(number), waitingFor: .keys(from: common, to: end))
        }
        let taken = index.take(concernedBy: [common + [1]])
        #expect(taken == Array((excess < 0 ? 1 : 0)...StreamID(count)))
    }

    @Test("The tree of intervals stays flat when they come and go in order")
    func balance() {
        let intervals = (0..<4096).map { number in
            let start = [UInt8(number >> 8), UInt8(number & 255)]
            return KeyInterval(start: start, end: start + [9])
        }
        var tree = IntervalTree()
        for interval in intervals { tree.insert(interval) }
        let full = tree.height
        for interval in intervals.dropLast(16) { tree.remove(interval) }
        let rest = tree.height
        #expect(full <= 13 && rest <= 6)
        var found: [KeyInterval] = []
        tree.find([15, 255, 1], into: &found)
        tree.find([0, 0, 1], into: &found)
        #expect(found == intervals.suffix(1))
    }
}
