import DequeModule
import HashTreeCollections
import OrderedCollections
import TestHelpers
import Testing

@testable import RaftCore

@Suite("Digests of collections")
struct CollectionDigestTests {
    enum Kind: CaseIterable, Codable, Sendable {
        case array, set, dictionary, deque, orderedSet, orderedDictionary, treeSet, treeDictionary

        var isOrdered: Bool { [.array, .deque, .orderedSet, .orderedDictionary].contains(self) }

        /// Returns the digests of collections into which these keys were inserted: as numbers, and as strings.
        func digests(keys: [UInt16] = Array(0..<100), values: [UInt16] = Array(0..<100)) throws -> [UInt64] {
            // Only a dictionary with strings as keys is encoded as fields.
            [try digest(keys: keys, values: values), try digest(keys: keys.map { "\($0)" }, values: values)]
        }

        private func digest<Key: Hashable & Codable & Sendable>(keys: [Key], values: [UInt16]) throws -> UInt64 {
            let pairs = Array(zip(keys, values))
            switch self {
            case .array: return try Self.digest(of: keys)
            case .set: return try Self.digest(of: Set(keys))
            case .dictionary: return try Self.digest(of: [Key: UInt16](uniqueKeysWithValues: pairs))
            case .deque: return try Self.digest(of: Deque(keys))
            case .orderedSet: return try Self.digest(of: OrderedSet(keys))
            case .orderedDictionary:
                return try Self.digest(of: OrderedDictionary<Key, UInt16>(uniqueKeysWithValues: pairs))
            case .treeSet: return try Self.digest(of: TreeSet(keys))
            case .treeDictionary: return try Self.digest(of: TreeDictionary<Key, UInt16>(uniqueKeysWithValues: pairs))
            }
        }

        private static func digest(of collection: some Codable & Sendable) throws -> UInt64 {
            try CodableView(machine: ["field": collection]).digest(version: 1)
        }
    }

    private let swapped: [UInt16] = [1, 0] + Array(2..<100)

    // Before Swift 6.3, an exit test cannot capture values.
    #if compiler(>=6.3)
    @Test("Equal collections have equal digests in separate processes (C16)", .slow, arguments: Kind.allCases)
    func separateProcesses(kind: Kind) async throws {
        let expected = try kind.digests()
        await #expect(processExitsWith: .success) { [kind = kind as Kind, expected = expected as [UInt64]] in
            let digests = try kind.digests()
            #expect(digests == expected)
        }
    }
    #endif

    @Test("The order of insertion changes the digest only of an ordered collection (C16)", arguments: Kind.allCases)
    func swappedElements(kind: Kind) throws {
        for (before, after) in zip(try kind.digests(), try kind.digests(keys: swapped, values: swapped)) {
            #expect((before != after) == kind.isOrdered)
        }
    }

    @Test("A tree has the digest of the standard collection that it replaces (C16)")
    func trees() throws {
        #expect(try Kind.treeSet.digests() == Kind.set.digests())
        #expect(try Kind.treeDictionary.digests() == Kind.dictionary.digests())
    }

    @Test(
        "Swapping the values of two keys changes the digest (C16)",
        arguments: [Kind.dictionary, .orderedDictionary, .treeDictionary])
    func swappedValues(kind: Kind) throws {
        for (before, after) in zip(try kind.digests(), try kind.digests(values: swapped)) {
            #expect(before != after)
        }
    }
}
