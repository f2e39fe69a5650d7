import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftStorageLMDB
@testable import RaftTesting

@Suite("Random histories have the same result as a plain array")
struct RandomHistoryTests {
    /// The log as an array.
    struct Model {
        var base = LogID.zero
        var entries: [EntryBatch] = []
        var hardState: HardState?

        var last: LogID { entries.last?.id(at: 0) ?? base }
    }

    @Test(
        "The storage agrees with a plain array after random batches, restarts and crashes (D1, L7)",
        arguments: isProving ? 1...12 : 6...7)
    func history(seed: Int) throws {
        var dice = RandomNumbers(seed: UInt64(seed))
        let place = try TemporaryDirectory()
        let hasWriteAheadLog = seed > 6
        let options = TemporaryDirectory.options {
            // With a step of one, the larger purges rebuild the table.
            $0.purgeStep = seed.isMultiple(of: 2) ? 7 : 1
            $0.writeAheadLogBytes = hasWriteAheadLog ? 1 << 16 : 0
            $0.copyStep = 5
        }
        var model = Model()
        var storage = try place.open(options)
        for step in 0..<(isProving ? 150 : 50) {
            var batches: [StorageBatch] = []
            for _ in 0..<Int.random(in: 1...3, using: &dice) {
                batches.append(batch(&model, &dice))
            }
            try storage.commit(batches)
            if Int.random(in: 0..<6, using: &dice) == 0 {
                // In half of the cases, use the files as a killed process leaves them.
                let isKilled = Bool.random(using: &dice)
                let image = isKilled ? try DirectoryImage(of: place.data, skipping: ["LOCK"]) : nil
                storage.close()
                if let image {
                    ScratchDirectory.remove(place.data)
                    try image.write(to: place.data)
                }
                storage = try place.open(options)
            }
            // A recovery copies everything from the write-ahead log.
            if !hasWriteAheadLog || Int.random(in: 0..<8, using: &dice) == 0 {
                let found = try storage.recover()
                #expect(found.hardState == model.hardState, "seed \(seed), step \(step)")
                #expect(found.terms.base == model.base && found.terms.last == model.last, "seed \(seed), step \(step)")
            }
            guard !model.entries.isEmpty else { continue }
            var read: [EntryBatch] = []
            // A read ends where the entries are in memory.
            while read.last?.lastIndex ?? model.base.index < model.last.index {
                read.append(
                    try storage.entries(
                        in: (read.last?.lastIndex ?? model.base.index).next..<model.last.index.next,
                        maxBytes: .max))
            }
            #expect(EntryBatch.joining(read) == EntryBatch.joining(model.entries), "seed \(seed), step \(step)")
        }
        storage.close()
        #expect(try LMDBInspection(directory: place.data).isIntact, "seed \(seed)")
    }

    /// Returns a random valid batch, and applies it to the model.
    private func batch(_ model: inout Model, _ dice: inout RandomNumbers) -> StorageBatch {
        var batch = StorageBatch()
        if Int.random(in: 0..<4, using: &dice) == 0 {
            let keep = Int.random(in: 0...model.entries.count, using: &dice)
            batch.truncateAfter = model.base.index + keep
            model.entries.removeSubrange(keep...)
        }
        if Int.random(in: 0..<3, using: &dice) > 0 {
            let term = Term(model.last.term.rawValue + UInt64.random(in: 0...1, using: &dice))
            let size = Int.random(in: 0..<10, using: &dice) == 0 ? 6000 : Int.random(in: 0..<300, using: &dice)
            let count = Int.random(in: 1...20, using: &dice)
            batch.entries = commands(model.last.index.next, count, term: max(term, 1), size: size)
            for index in 0..<count {
                model.entries.append(batch.entries.slice(from: batch.entries.firstIndex + index, maxCount: 1))
            }
        }
        if Int.random(in: 0..<5, using: &dice) == 0 {
            if Int.random(in: 0..<4, using: &dice) == 0 {
                model.base = LogID(term: model.last.term.next, index: model.last.index + 5)
                model.entries = []
                batch.purgeThrough = model.base
            } else if !model.entries.isEmpty {
                let count = Int.random(in: 1...model.entries.count, using: &dice)
                model.base = model.entries[count - 1].id(at: 0)
                model.entries.removeFirst(count)
                batch.purgeThrough = model.base
            }
        }
        if Bool.random(using: &dice) {
            model.hardState = hardState(model.last.term, commitHint: model.base.index)
            batch.hardState = model.hardState
        }
        return batch
    }
}
