import RaftMembership
import Testing

/// Compares the quorum rule (C3) with a brute-force calculation.
@Suite("Quorum")
struct QuorumTests {
    /// A random number generator with a fixed seed, so that a failure is reproducible.
    struct SeededGenerator {
        var state: UInt64
        mutating func next(below bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int((state >> 33) % UInt64(bound))
        }
    }

    static func isMajority(_ half: [Int], _ agreeing: Set<Int>) -> Bool {
        2 * half.filter(agreeing.contains).count > half.count
    }

    /// Returns the greatest value that a majority of each half has reached, by trying every value.
    static func bruteForce(_ quorum: Quorum, _ values: [Int]) -> Int {
        let halves = [quorum.incoming, quorum.outgoing ?? quorum.incoming]
        return values.filter { value in
            halves.allSatisfy { half in isMajority(half, Set(half.filter { values[$0] >= value })) }
        }.max() ?? 0
    }

    @Test("A majority of a half is more than half of it, for every set of up to nine voters (C3)", arguments: 1...9)
    func majorities(_ count: Int) {
        let quorum = Quorum(incoming: Array(0..<count))
        for mask in 0..<(1 << count) {
            let agreeing = Set((0..<count).filter { mask >> $0 & 1 == 1 })
            #expect(quorum.isSatisfied { agreeing.contains($0) } == (agreeing.count > count / 2))
        }
    }

    @Test("A joint quorum needs a majority of both halves, and learners never count (C3)", arguments: 1...9)
    func jointMatchesBruteForce(_ size: Int) {
        var random = SeededGenerator(state: UInt64(size))
        for _ in 0..<300 {
            // Slots of 20 nodes. A node in neither half is a learner.
            let slots = Array(0..<20)
            func half(_ count: Int) -> [Int] {
                var rest = slots
                return (0..<count).map { _ in rest.remove(at: random.next(below: rest.count)) }.sorted()
            }
            let quorum = Quorum(
                incoming: half(size), outgoing: random.next(below: 2) == 0 ? nil : half(1 + random.next(below: 9)))
            let values = slots.map { _ in random.next(below: 8) }
            let reached = quorum.greatestReached(lowest: 0) { values[$0] }
            #expect(reached == Self.bruteForce(quorum, values), "\(quorum) of \(values)")
            let agreeing = Set(slots.filter { _ in random.next(below: 2) == 0 })
            let halves = [quorum.incoming, quorum.outgoing ?? quorum.incoming]
            #expect(
                quorum.isSatisfied { agreeing.contains($0) }
                    == halves.allSatisfy { Self.isMajority($0, agreeing) })
            for slot in slots where !quorum.contains(slot) {
                #expect(!quorum.incoming.contains(slot))
                var others = values
                others[slot] = 1_000_000
                #expect(quorum.greatestReached(lowest: 0) { others[$0] } == reached)
            }
        }
    }

    @Test("Without voters there is no quorum (M5)")
    func emptyHalf() {
        #expect(!Membership().quorum.isSatisfied { _ in true })
        #expect(!Quorum(incoming: [0], outgoing: []).isSatisfied { _ in true })
        #expect(Membership().quorum.greatestReached(lowest: 0) { _ in 9 } == 0)
    }
}
