import Glibc
import RaftCore
import Synchronization
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("The persistent tree")
struct PersistentTreeTests {
    @Test("Random writes have the same result as in a sorted dictionary", arguments: UInt64(1)...(isProving ? 12 : 1))
    func againstDictionary(seed: UInt64) throws {
        var random = RandomNumbers(seed: seed)
        var tree = PersistentTree<Int>()
        var reference: [Int: Int] = [:]
        // Few keys are overwritten and removed often, many fill several levels.
        let keys = [20, 300, 5_000][Int(seed % 3)]
        for step in 0..<6_000 {
            let key = Int.random(in: 0..<keys, using: &random)
            // Grows for a while, then shrinks, so that nodes split and merge.
            let grows = step / 1_500 % 2 == 0
            if Int.random(in: 0..<10, using: &random) < (grows ? 8 : 2) {
                #expect(tree.updateValue(step, forKey: key) == reference.updateValue(step, forKey: key))
            } else {
                #expect(tree.removeValue(forKey: key) == reference.removeValue(forKey: key))
            }
            #expect(tree[key] == reference[key])
            if step % 16 == 0 || keys <= 20 { try tree.checkInvariants() }
        }
        try tree.checkInvariants()
        try expectSame(tree, reference, comment: "seed \(seed)")
    }

    @Test("A tree stays valid when it is filled and emptied in any order", arguments: ["up", "down", "shuffled"])
    func fillAndEmpty(order: String) throws {
        var random = RandomNumbers(seed: 42)
        func ordered(_ keys: Range<Int>) -> [Int] {
            switch order {
            case "up": Array(keys)
            case "down": keys.reversed()
            default: keys.shuffled(using: &random)
            }
        }
        let interval = isProving ? 37 : 397
        var tree = PersistentTree<Int>()
        for (step, key) in ordered(0..<4_000).enumerated() {
            tree.updateValue(-key, forKey: key)
            if step % interval == 0 { try tree.checkInvariants() }
        }
        #expect(tree.map(\.key.number) == Array(0..<4_000))
        #expect(tree.count == 4_000)
        for (step, key) in ordered(0..<4_000).enumerated() {
            #expect(tree.removeValue(forKey: key) == -key)
            if step % interval == 0 { try tree.checkInvariants() }
        }
        #expect(tree.isEmpty)
        #expect(Array(tree.map(\.key.number)) == [])
        try tree.checkInvariants()
    }

    @Test("A large tree is freed on another thread than the one that removed it", .timeLimit(.minutes(1)))
    func freedElsewhere() async {
        final class Freed: Sendable {
            /// The thread that empties the tree, the number of nodes that it freed meanwhile, and the number of all
            /// freed nodes.
            let state = Mutex((thread: pthread_t?.none, there: 0, all: 0))
            func note() {
                state.withLock { state in
                    state.all += 1
                    if state.thread == pthread_self() { state.there += 1 }
                }
            }
        }
        final class Value: Sendable {
            let freed: Freed
            init(_ freed: Freed) { self.freed = freed }
            deinit { freed.note() }
        }
        let freed = Freed()
        var tree = PersistentTree<Value>()
        for key in 0..<5000 { tree.updateValue(Value(freed), forKey: key) }
        freed.state.withLock { $0.thread = pthread_self() }
        tree.removeAll()
        freed.state.withLock { $0.thread = nil }
        #expect(tree.isEmpty)
        while freed.state.withLock({ $0.all }) < 5000 { await Task.yield() }
        #expect(freed.state.withLock { $0.there } == 0)
    }

    @Test("Later writes do not change earlier views", arguments: UInt64(1)...(isProving ? 6 : 1))
    func views(seed: UInt64) throws {
        var random = RandomNumbers(seed: seed)
        var tree = PersistentTree<Int>()
        var reference: [Int: Int] = [:]
        var views: [(PersistentTree<Int>, [Int: Int])] = []
        for step in 0..<4_000 {
            let key = Int.random(in: 0..<1_000, using: &random)
            if Int.random(in: 0..<10, using: &random) < (step / 1_000 % 2 == 0 ? 8 : 2) {
                tree.updateValue(step, forKey: key)
                reference[key] = step
            } else {
                tree.removeValue(forKey: key)
                reference[key] = nil
            }
            if Int.random(in: 0..<100, using: &random) == 0 { views.append((tree, reference)) }
            // A view can be changed too. It is then a separate tree.
            if Int.random(in: 0..<100, using: &random) == 0, let position = views.indices.randomElement(using: &random)
            {
                views[position].0.updateValue(-1, forKey: key)
                views[position].1[key] = -1
                views[position].0.removeValue(forKey: key + 1)
                views[position].1[key + 1] = nil
            }
        }
        #expect(!views.isEmpty)
        for (view, reference) in views {
            try view.checkInvariants()
            try expectSame(view, reference, comment: "seed \(seed)")
        }
        try expectSame(tree, reference, comment: "seed \(seed)")
    }

    @Test("A write after a view copies one path, and removing a missing key copies nothing")
    func sharing() throws {
        var tree = PersistentTree<Int>()
        for key in 0..<20_000 { tree.updateValue(key, forKey: key) }
        let view = tree
        tree.removeValue(forKey: -1)
        #expect(tree.root === view.root)

        tree.updateValue(0, forKey: 10_000)
        let shared = nodes(of: view.root).intersection(nodes(of: tree.root)).count
        let total = nodes(of: tree.root).count
        #expect(total - shared <= 4)
        #expect(view[10_000] == 10_000)
        #expect(tree[10_000] == 0)

        // Nodes that are not shared are changed in place.
        let before = nodes(of: tree.root)
        tree.updateValue(1, forKey: 10_000)
        #expect(nodes(of: tree.root) == before)
    }

    @Test("An iterator starts at the first key that is not less than its start", arguments: [0, 1, 2, 40, 1_000])
    func iteration(count: Int) {
        var tree = PersistentTree<Int>()
        for key in 0..<count { tree.updateValue(key, forKey: key * 2) }
        for start in -1...(count * 2 + 1) {
            var iterator = tree.makeIterator(from: ByteKey(start))
            let first = max(0, (start + 1) / 2)
            #expect(iterator.next()?.value == (first < count ? first : nil), "from \(start)")
        }
    }

    /// Returns keys of which some share long prefixes, some begin others, and some end with zeros.
    private func variedKeys(_ count: Int, _ random: inout RandomNumbers) -> [[UInt8]] {
        let prefixes = ["", "a", "key-0000", "key-00000000000"]
        let bytes: [UInt8] = [0, 1, 0x7F, 0x80, 0xFF]
        return (0..<count).map { _ in
            let prefix = prefixes.randomElement(using: &random) ?? ""
            let rest = (0..<Int.random(in: 0..<6, using: &random)).map { _ in bytes.randomElement(using: &random) ?? 0 }
            return Array(prefix.utf8) + rest
        }
    }

    @Test(
        "Keys of any bytes are found, and are in the order of their bytes", arguments: UInt64(1)...(isProving ? 6 : 1))
    func byteOrder(seed: UInt64) throws {
        var random = RandomNumbers(seed: seed)
        let keys = variedKeys(800, &random)
        var tree = PersistentTree<Int>()
        var reference: [[UInt8]: Int] = [:]
        for step in 0..<6_000 {
            let key = keys.randomElement(using: &random) ?? []
            if Int.random(in: 0..<10, using: &random) < (step / 1_500 % 2 == 0 ? 8 : 2) {
                #expect(tree.updateValue(step, forKey: ByteKey(key)) == reference.updateValue(step, forKey: key))
            } else {
                #expect(tree.removeValue(forKey: ByteKey(key)) == reference.removeValue(forKey: key))
            }
            if step % 16 == 0 { try tree.checkInvariants() }
        }
        try tree.checkInvariants()
        for key in keys { #expect(tree[ByteKey(key)] == reference[key]) }
        let expected = reference.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        #expect(tree.map(\.key.bytes) == expected.map(\.key))
        #expect(tree.map(\.value) == expected.map(\.value))
    }

    @Test("Two keys are compared like their bytes, and share the prefix that their bytes share")
    func comparison() {
        var random = RandomNumbers(seed: 7)
        let keys = variedKeys(150, &random)
        for left in keys {
            for right in keys {
                let (key, other) = (ByteKey(left), ByteKey(right))
                guard (key < other) == left.lexicographicallyPrecedes(right),
                    key.commonPrefix(with: other) == zip(left, right).prefix(while: { $0 == $1 }).count
                else {
                    Issue.record("\(left) and \(right)")
                    return
                }
            }
        }
    }

    private func expectSame(
        _ tree: PersistentTree<Int>, _ reference: [Int: Int], comment: Comment
    ) throws {
        let expected = reference.sorted { $0.key < $1.key }
        #expect(tree.map(\.key.number) == expected.map(\.key), comment)
        #expect(tree.map(\.value) == expected.map(\.value), comment)
        #expect(tree.count == reference.count, comment)
    }

    private func nodes(of root: PersistentTree<Int>.Node) -> Set<ObjectIdentifier> {
        root.children.reduce([ObjectIdentifier(root)]) { $0.union(nodes(of: $1)) }
    }
}
