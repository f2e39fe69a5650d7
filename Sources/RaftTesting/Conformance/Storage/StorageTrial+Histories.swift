import RaftCore
import RaftMembership

/// Histories of several commits, which are shortened when they fail.
extension StorageTrial {
    private typealias Samples = StorageSamples

    func randomHistories() throws {
        for _ in 0..<options.histories {
            // Each step has a seed of its own, so that it can be left out without changing the others.
            let seeds = (0..<options.historyLength).map { _ in random.next() }
            try findShortestHistory(seeds, attempts: 100) { seeds in
                let trial = try another()
                defer { trial.close() }
                for seed in seeds { try trial.doRandomStep(seed) }
                try trial.check("at the end")
                try trial.reopen()
                try trial.check("at the end, after reopening")
            }
        }
    }

    private func doRandomStep(_ seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let batches = try Samples.batches(model, snapshots: storage.snapshots != nil, using: &random)
        for batch in batches {
            guard let snapshot = batch.snapshot else { continue }
            try write(snapshot, asReceived: random.chance(500))
        }
        try commit(batches)
        if random.chance(200) { try reopen() }
        if random.chance(500) { try check("after a commit") }
    }

    /// Runs `attack` for each of `count` steps, after the steps before it. If it fails, leaves out earlier steps for as
    /// long as it fails all the same.
    ///
    /// - Parameter attack: also commits the batches of its step.
    func injectFaultsAtEachStep(of count: Int, _ attack: (StorageTrial, Int) throws -> Void) throws {
        func start() throws -> StorageTrial {
            let trial = try another()
            try trial.commit(Samples.firstBatch)
            return trial
        }
        let trial = try start()
        defer { trial.close() }
        for step in 0..<count {
            do {
                try attack(trial, step)
            } catch let failure as ConformanceFailure {
                try findShortestHistory(Array(0..<step), attempts: 20) { earlier in
                    let trial = try start()
                    defer { trial.close() }
                    for step in earlier { try trial.commit(trial.batches(ofStep: step)) }
                    try attack(trial, step)
                }
                throw failure
            }
        }
    }

    /// Returns the commit of a step: first one of each kind, then random ones. Fits the log, whatever was committed
    /// before.
    func batches(ofStep step: Int) throws -> [StorageBatch] {
        let log = model
        let next = log.last.index.next
        let term = log.last.term.next
        switch step {
        case 0: return [StorageBatch(entries: Samples.commands(next, 12, term: term, size: 700))]
        case 1: return [StorageBatch(hardState: Samples.hardState(term))]
        case 2:
            let kept = log.entries.dropLast(3).last?.lastIndex ?? log.base.index
            return [
                StorageBatch(
                    truncateAfter: kept, entries: Samples.commands(kept.next, 3, term: term),
                    hardState: Samples.hardState(term)),
                StorageBatch(
                    entries: Samples.commands(kept + 4, 5, term: term), hardState: Samples.hardState(term, start: 4)),
            ]
        case 3:
            let position = log.entries.isEmpty ? log.base : log.entries[log.entries.count / 2].id(at: 0)
            return [StorageBatch(purgeThrough: position)]
        case 4: return [StorageBatch(entries: Samples.commands(next, 2, term: term, size: 20_000))]
        default:
            var random = SeededRandom(seed: options.seed &+ UInt64(step))
            return try Samples.batches(model, using: &random)
        }
    }

    func concurrentReaders() throws {
        try ConcurrentReads(of: storage, seed: options.seed).run()
    }
}
