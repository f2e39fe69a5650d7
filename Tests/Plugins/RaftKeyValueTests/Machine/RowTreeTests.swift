import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("The tree of the key-value state machine")
struct RowTreeTests {
    /// Checks the rules of a subtree, and returns its height and its keys.
    private func check(_ node: TreeNode, isRoot: Bool = true) throws -> (height: Int, keys: [[UInt8]]) {
        let size = node.rows.count
        try #require(size <= TreeNode.capacity && size >= (!isRoot ? TreeNode.minimum : node.isLeaf ? 0 : 2))
        let own = (0..<size).map { [UInt8](node.rows[$0].key) }
        let below = try node.children.map { try check($0, isRoot: false) }
        try #require(node.isLeaf || below.count == size && below.allSatisfy { $0.height == below[0].height })
        for index in below.indices.dropFirst() {
            try #require(below[index - 1].keys.last?.lexicographicallyPrecedes(own[index]) == true)
            try #require(!below[index].keys[0].lexicographicallyPrecedes(own[index]))
        }
        let keys = node.isLeaf ? own : below.flatMap(\.keys)
        try #require(node.count == keys.count)
        return (1 + (below.first?.height ?? 0), keys)
    }

    @Test(
        "A tree stays sorted and balanced while it grows and shrinks, and its copies stay as they were (S7)",
        arguments: [false, true])
    func growsAndShrinks(inOrder: Bool) throws {
        var random = SeededRandom(seed: 1)
        let numbers = 0..<(isProving ? 40_000 : 1500)
        let steps = (inOrder ? Array(numbers) : numbers.shuffled(using: &random)) + numbers.shuffled(using: &random)
        var tree = RowTree()
        var present = Set<Int>()
        var copies: [(RowTree, Set<Int>)] = []
        for (step, number) in steps.enumerated() {
            let key = DrivenMachine.key(number)
            if present.remove(number) != nil {
                tree.remove(key)
            } else {
                present.insert(number)
                key.withUnsafeBytes { bytes in
                    tree.edit(bytes) { rows, index, _ in
                        rows.write(at: index, key: bytes, payloadBytes: number % 9)
                        return RowTree.Effect(count: 1)
                    }
                }
            }
            if (step + 1) % (numbers.count / 4) == 0 { copies.append((tree, present)) }
        }
        for (copy, present) in copies {
            #expect(try check(copy.root).keys == present.sorted().map(DrivenMachine.key))
            var sizes: [Int] = []
            copy.scan(RowTree.Bounds(), isDescending: true) { row in
                sizes.append(row.payloadBytes)
                return true
            }
            #expect(sizes == present.sorted(by: >).map { $0 % 9 })
        }
        #expect(try check(copies[3].0.root).height >= 3 && check(tree.root).height == 1)
    }

    @Test("A tree finds each key and the place of each missing one, whatever the keys share", arguments: [0, 3, 40])
    func similarKeys(sharing shared: Int) throws {
        var random = SeededRandom(seed: 2)
        // Few different bytes give equal hints, and keys that are prefixes of others or end with zeros.
        func makeKey() -> [UInt8] {
            let prefix = Int.random(in: 0..<20, using: &random) == 0 ? shared / 2 : shared
            let rest = (0..<Int.random(in: 1...9, using: &random)).map { _ -> UInt8 in
                [0, 0, 7, 255][Int.random(in: 0..<4, using: &random)]
            }
            return [UInt8](repeating: 7, count: prefix) + rest
        }
        var tree = RowTree()
        var present = Set<[UInt8]>()
        let steps = isProving ? 100_000 : 3000
        for step in 0..<steps {
            let key = makeKey()
            try #require(key.withUnsafeBytes { tree.find($0) != nil } == present.contains(key), "step \(step)")
            if step % 3 == 2, present.remove(key) != nil {
                tree.remove(key)
            } else {
                present.insert(key)
                tree.set(key, to: 0)
            }
        }
        #expect(try check(tree.root).keys == present.sorted { $0.lexicographicallyPrecedes($1) })
        for key in present { tree.remove(key) }
        #expect(tree.count == 0)
    }

    @Test("A prefetch reaches the row of each key, in trees of any height", arguments: [0, 1, 40, 1500])
    func prefetch(size: Int) {
        var tree = RowTree()
        var random = SeededRandom(seed: 3)
        let keys = (0..<size).map { DrivenMachine.key(2 * $0 + 1) }.shuffled(using: &random)
        for key in keys { tree.set(key, to: 0) }
        func rows(for keys: [[UInt8]]) -> [[UInt8]] {
            var found: [[UInt8]] = []
            let width = keys.first?.count ?? 0
            Array(keys.joined()).withUnsafeBytes { all in
                // Every second number has no key.
                tree.prefetch(count: 2 * keys.count) { number in
                    number % 2 == 1 ? nil : UnsafeRawBufferPointer(rebasing: all[(number / 2 * width)...].prefix(width))
                } found: {
                    found.append([UInt8]($0.key))
                }
            }
            return found
        }
        #expect(rows(for: keys) == keys)
        #expect(rows(for: [DrivenMachine.key(0)]).isEmpty)
        #expect(rows(for: [DrivenMachine.key(2 * size)]) == (size == 0 ? [] : [DrivenMachine.key(2 * size - 1)]))
    }

    @Test("Keys are ordered by their first different byte, wherever that is")
    func order() {
        for length in 1...41 {
            for place in 0..<length {
                var low = [UInt8](repeating: 255, count: length)
                var high = [UInt8](repeating: 0, count: length)
                high[..<place] = low[..<place]
                low[place] = 127
                high[place] = 128
                #expect(low.withUnsafeBytes { $0.compare(to: high) < 0 && $0.compare(to: low) == 0 })
                #expect(high.withUnsafeBytes { $0.compare(to: low) > 0 && $0.compare(to: high + [0]) < 0 })
            }
        }
    }
}
