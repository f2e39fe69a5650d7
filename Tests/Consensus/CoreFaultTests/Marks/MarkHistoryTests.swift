import RaftMembership
import RaftMemory
import TestHelpers
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Simulates random histories of one follower. After a crash at any moment no data is reported as lost, and after an
/// old copy is restored, the loss is found (rule M10).
@Suite("Marks of random histories")
struct MarkHistoryTests {
    /// The durable state, stored without the types under test.
    struct Model: Hashable {
        var start: UInt64 = 0
        var term: UInt64 = 0
        var vote: UInt64?
        /// The term of each entry.
        var log: [UInt64] = []

        /// Returns whether this has all data of `other`. Two logs with an entry of the same index and term are equal up
        /// to it (§5.3).
        func holds(_ other: Model) -> Bool {
            guard start >= other.start, term >= other.term else { return false }
            if term == other.term, let vote = other.vote, self.vote != vote { return false }
            return log.starts(with: other.log)
        }
    }

    /// A node that restarts until it has taken a number of steps.
    final class SimulatedNode {
        let history = MarkHistory()
        var random: RandomNumbers
        var model = Model()
        /// The durable state of each image, and whether the mark covers all of it.
        var models: [Model] = [Model()]
        var freshSteps: Set<Int> = []
        /// The log of the leader of each term. Each begins with a part of an earlier one.
        var leaders: [UInt64: [UInt64]] = [0: []]
        var storage: MarkedStorage

        init(seed: UInt64) throws {
            random = RandomNumbers(seed: seed)
            storage = try history.open()
            try start()
        }

        /// Starts a new process with the durable data.
        private func start() throws {
            model = models[models.count - 1]
            storage = try history.open()
            let recovered = try storage.recover()
            #expect(recovered.terms.last.index.rawValue == UInt64(model.log.count))
            model.start += 1
            try commit { _ in }
        }

        func chance(_ percent: UInt64) -> Bool { random.next() % 100 < percent }
        func below(_ count: Int) -> Int { Int(random.next() % UInt64(max(1, count))) }

        var hard: HardState {
            HardState(
                cluster: TestEngine.cluster, member: Member(id: 1, incarnation: 10), startCounter: model.start,
                term: Term(model.term), votedFor: model.vote.map { Member(id: NodeID($0), incarnation: 1) })
        }

        /// Writes several changes in one commit.
        private func commit(_ fill: (inout [StorageBatch]) throws -> Void) throws {
            var batches: [StorageBatch] = []
            try fill(&batches)
            if batches.isEmpty || chance(30) { batches.append(StorageBatch(hardState: hard)) }
            batches[batches.count - 1].hardState = hard
            let before = models[models.count - 1]
            // The images show which step of the commit made the data durable.
            let known = history.images.count
            let data = history.last.batches
            defer { note(from: known, data, before) }
            try storage.commit(batches)
        }

        /// Records that only marks were written.
        private func noteMarks() {
            while models.count < history.images.count { models.append(models[models.count - 1]) }
        }

        private func note(from known: Int, _ data: Int, _ before: Model) {
            for image in history.images[known...] { models.append(image.batches > data ? model : before) }
        }

        func step() throws {
            switch random.next() % 10 {
            case 0: enterTerm()
            case 1:
                guard model.vote == nil, model.term > 0 else { return }
                model.vote = 1 + random.next() % 3
                try commit { _ in }
            case 2:
                try storage.refresh()
                noteMarks()
                freshSteps.insert(models.count - 1)
            case 3:
                if chance(50) { storage.close() }
                noteMarks()
                try start()
            default: try appendSome()
            }
        }

        private func enterTerm() {
            model.term += 1
            model.vote = nil
            var log = leaders[UInt64(below(Int(model.term)))] ?? []
            log.removeLast(below(min(log.count, 4) + 1))
            log += [UInt64](repeating: model.term, count: 1 + below(4))
            leaders[model.term] = log
        }

        private func appendSome() throws {
            if leaders[model.term] == nil || model.term == 0 { enterTerm() }
            try commit { batches in
                for _ in 0...below(3) {
                    var leader = leaders[model.term] ?? []
                    if chance(50) { leader += [model.term] }
                    leaders[model.term] = leader
                    if let batch = receive(leader) { batches.append(batch) }
                }
            }
        }

        /// Returns the changes of a follower that receives a part of the leader's log.
        private func receive(_ leader: [UInt64]) -> StorageBatch? {
            var common = 0
            while common < min(leader.count, model.log.count), leader[common] == model.log[common] { common += 1 }
            guard common < leader.count else { return nil }
            let fresh = Array(leader[common..<min(leader.count, common + 1 + below(3))])
            let isConflict = common < model.log.count
            model.log = model.log[..<common] + fresh
            return StorageBatch(
                truncateAfter: isConflict ? LogIndex(UInt64(common)) : nil,
                entries: MarkedStorageTests.entries(fresh.map { Term($0) }, from: LogIndex(UInt64(common + 1))))
        }
    }

    @Test(
        "A crash at any step never counts as lost data, and every older copy of the data does (M10)",
        arguments: 1...(isProving ? 60 : 8))
    func randomHistory(seed: Int) throws {
        let node = try SimulatedNode(seed: UInt64(seed))
        for _ in 0..<60 { try node.step() }
        let images = node.history.images
        try #require(images.count == node.models.count, "seed \(seed)")

        var recovered: [RecoveredLog] = []
        for (step, image) in images.enumerated() {
            let result = Result { try MarkHistory.open(node.history.data(image), mark: image.mark).recover() }
            switch result {
            case .success(let found):
                #expect(found.amnesia == nil, "seed \(seed): a crash after step \(step) counts as lost data")
                recovered.append(found)
            case .failure(let error):
                Issue.record("seed \(seed): the data cannot be read after a crash at step \(step): \(error)")
                return
            }
        }
        var found = 0
        for (step, image) in images.enumerated() {
            guard let mark = try MarkedStorageTests.mark(image) else { continue }
            for old in 0..<step where images[old].batches < image.batches {
                let isFound = mark.rejection(of: recovered[old], of: 1, location: "m") != nil
                // The mark covers the log only up to its last entry.
                var marked = node.models[step]
                marked.log = Array(marked.log.prefix(Int(mark.last.index.rawValue)))
                marked.term = mark.term.rawValue
                marked.start = mark.startCounter
                marked.vote = mark.votedFor?.id.rawValue
                #expect(
                    isFound == !node.models[old].holds(marked),
                    "seed \(seed): data of step \(old), mark of step \(step)")
                if node.freshSteps.contains(step), !node.models[old].holds(node.models[step]) {
                    #expect(isFound, "seed \(seed): a mark that is up to date misses lost data (\(old), \(step))")
                }
                if isFound { found += 1 }
            }
        }
        #expect(found > 0, "seed \(seed) has no case of lost data")
    }
}
