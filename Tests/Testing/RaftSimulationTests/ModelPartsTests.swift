import RaftCore
import RaftMembership
import Testing

@testable import RaftProof

/// Tests the parts of the model checker.
@Suite("The parts of the model checker")
struct ModelPartsTests {
    private func entry(_ index: LogIndex, term: Term, _ payload: UInt8 = 0) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: index)
        builder.append(.command, term: term, payload: [payload])
        return builder.finish()
    }

    @Test("Equal logs have one handle, and prefixes and differences are found")
    func logTree() {
        var tree = LogTree()
        let one = tree.extend(.empty, by: entry(1, term: 1))
        let again = tree.extend(.empty, by: entry(1, term: 1))
        let two = tree.extend(one, by: entry(2, term: 2))
        let other = tree.extend(one, by: entry(2, term: 3))
        let otherPayload = tree.extend(one, by: entry(2, term: 2, 9))
        #expect(one == again && two != other)
        #expect(tree.isPrefix(one, of: two) && !tree.isPrefix(two, of: one) && tree.isPrefix(.empty, of: one))
        #expect(tree.prefix(of: two, through: 1) == one && tree.prefix(of: two, through: 3) == nil)
        #expect(tree.difference(one, two) == nil)
        #expect(tree.difference(two, other).map { $0.index } == 2)
        #expect(tree.difference(two, other).map { $0.isMismatch } == false)
        #expect(tree.difference(two, otherPayload).map { $0.isMismatch } == true)
        #expect(tree.describe(two) == "1 2")
        let joined = EntryBatch.joining([entry(1, term: 1), entry(2, term: 2)])
        #expect(tree.extend(.empty, by: joined) == two)
    }

    @Test("A set of fingerprints keeps each one once, also zero")
    func fingerprints() {
        var set = FingerprintSet()
        for isNew in [true, false] {
            for value in 0..<5000 as Range<UInt64> {
                let isInserted = set.insert(StableHasher.mix(value))
                #expect(isInserted == isNew)
            }
        }
        #expect(set.count == 5000)
    }

    @Test("Renamed nodes give the same fingerprints in another order")
    func renaming() {
        let renaming = Renaming(nodes: 3, isReducing: true)
        #expect(renaming.count == 6)
        #expect(renaming.permutations[0] == [0, 1, 2])
        #expect(Set(renaming.permutations).count == 6)
        let one = renaming.fingerprints(content: 5, names: [0, nil, 2], slots: [7, 8, 9])
        // Nodes 1 and 2 are exchanged, both in references to them and in the data that is kept for each node.
        let other = renaming.fingerprints(content: 5, names: [1, nil, 2], slots: [8, 7, 9])
        #expect(one[0] != other[0])
        #expect(Set(one) == Set(other))
        #expect(Set(one) != Set(renaming.fingerprints(content: 5, names: [0, nil, 2], slots: [8, 7, 9])))
    }

    @Test("A budget can be packed into one word and unpacked")
    func budget() {
        let budget = ModelBudget(
            terms: 1, entries: 2, losses: 3, duplicates: 4, crashes: 5, heartbeats: 6, reads: 7, amnesias: 8,
            unusualMessages: 31, changes: 9, transfers: 10, snapshots: 11)
        #expect(ModelBudget(packed: budget.packed) == budget)
    }
}
