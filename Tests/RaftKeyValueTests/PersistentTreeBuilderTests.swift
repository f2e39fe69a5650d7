import RaftCore
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("Building a persistent tree from sorted entries")
struct PersistentTreeBuilderTests {
    typealias Tree = PersistentTree<Int>

    private static func tree(of count: Int) -> Tree {
        var builder = Tree.Builder()
        for key in 0..<count where !builder.append(-key, forKey: ByteKey(key)) { Issue.record("\(key) was refused") }
        return builder.finish()
    }

    private static func leaves(under node: Tree.Node) -> Int {
        node.isLeaf ? 1 : node.children.reduce(0) { $0 + leaves(under: $1) }
    }

    @Test("The tree is valid and has as few leaves as possible, for every small count")
    func everyCount() throws {
        for count in 0...(isProving ? 2_000 : 100) {
            let tree = Self.tree(of: count)
            try tree.checkInvariants()
            let leaves = max(1, (count + Tree.Node.capacity - 1) / Tree.Node.capacity)
            guard tree.count == count, tree.enumerated().allSatisfy({ $0 == $1.key.number && $0 == -$1.value }),
                Self.leaves(under: tree.root) == leaves
            else {
                Issue.record("\(count) entries became \(tree.count) in \(Self.leaves(under: tree.root)) leaves")
                return
            }
        }
    }

    @Test("This also holds around the counts at which a level is added", arguments: [1 << 10, 1 << 15])
    func levels(full: Int) throws {
        for count in [full - 1, full, full + 1, full + 32, full + 33, full + 513] {
            let tree = Self.tree(of: count)
            try tree.checkInvariants()
            #expect(tree.count == count)
            #expect(tree.map(\.key.number).elementsEqual(0..<count))
        }
    }

    @Test("It can be changed like any other tree, without changing views of it", arguments: [0, 1, 33, 1_025, 1_500])
    func writing(count: Int) throws {
        var random = RandomNumbers(seed: UInt64(count))
        var tree = Self.tree(of: count)
        let view = tree
        var reference = Dictionary(uniqueKeysWithValues: (0..<count).map { ($0, -$0) })
        for step in 0..<2_000 {
            let key = Int.random(in: -10..<count + 10, using: &random)
            if Bool.random(using: &random) {
                #expect(tree.updateValue(step, forKey: key) == reference.updateValue(step, forKey: key))
            } else {
                #expect(tree.removeValue(forKey: key) == reference.removeValue(forKey: key))
            }
            if step % 50 == 0 { try tree.checkInvariants() }
        }
        try tree.checkInvariants()
        #expect(tree.map(\.key.number) == reference.keys.sorted())
        try view.checkInvariants()
        #expect(view.map(\.key.number).elementsEqual(0..<count))
        #expect(view.allSatisfy { $0.value == -$0.key.number })
    }

    @Test("Changing it copies no node if there is no view of it")
    func inPlace() {
        var tree = Self.tree(of: 2_000)
        let root = ObjectIdentifier(tree.root)
        let leaf = ObjectIdentifier(tree.root.children[0].children[0])
        tree.updateValue(7, forKey: 3)
        #expect(ObjectIdentifier(tree.root) == root)
        #expect(ObjectIdentifier(tree.root.children[0].children[0]) == leaf)
    }

    @Test(
        "A key that is not greater than the last one is refused, and changes nothing",
        arguments: [1, 31, 32, 33, 64, 1_024])
    func order(count: Int) throws {
        var builder = Tree.Builder()
        // This is outside of `#expect`, which would copy the builder.
        var taken: [Int] = []
        for key in 0..<count where builder.append(key, forKey: ByteKey(key * 2)) { taken.append(key * 2) }
        let last = (count - 1) * 2
        for key in [last, last - 1, -1, last + 1] where builder.append(9, forKey: ByteKey(key)) { taken.append(key) }
        #expect(taken == (0..<count).map { $0 * 2 } + [last + 1])
        let tree = builder.finish()
        try tree.checkInvariants()
        #expect(tree.count == count + 1)
        #expect(tree[last + 1] == 9)
        #expect(tree[last] == count - 1)
    }
}
