import RaftCore
import RaftMembership
import RaftPlatform

extension StorageTrial {
    /// Changes single bits of the files, and checks that no other data is served.
    func corruption() throws {
        try requireFiles()
        // First a small log, so that a failure has a short history.
        for (rounds, corruptions) in [(1, options.corruptions / 4), (12, options.corruptions)] {
            let trial = try another()
            defer { trial.close() }
            try trial.corrupt(after: rounds, corruptions)
        }
    }

    private func corrupt(after rounds: Int, _ corruptions: Int) throws {
        var states: [StorageModel] = [model]
        for round in 0..<rounds {
            let size = round % 5 == 4 ? 6000 : 150
            try commit(
                StorageBatch(
                    entries: StorageSamples.commands(LogIndex(UInt64(round * 12 + 1)), 9, size: size),
                    hardState: StorageSamples.hardState(Term(UInt64(round + 1)))),
                StorageBatch(entries: StorageSamples.commands(LogIndex(UInt64(round * 12 + 10)), 3, size: 10)))
            states.append(model)
        }
        try commit(StorageBatch(purgeThrough: LogID(term: 1, index: LogIndex(UInt64(3 * rounds)))))
        states.append(model)
        close()
        let image = try image(of: directory)
        let names = image.files.filter { !$0.value.isEmpty }.keys.sorted()
        guard !names.isEmpty else { throw failure("the storage keeps no files in its directory") }
        for _ in 0..<corruptions {
            let name = random.pick(names)
            guard let bytes = image.files[name] else { continue }
            let offset = random.offsetToCorrupt(in: bytes)
            let bit = UInt8(1) << UInt8(random.index(below: 8))
            var spoiled = image
            spoiled.files[name]?[offset] ^= bit
            let mayStepBack = options.uncheckedBytes[name, default: []].contains { $0.contains(offset) }
            try check(
                spoiled, "with bit \(bit) of byte \(offset) of \(name) changed",
                accepting: mayStepBack ? states : [model])
        }
    }

    /// Changes single bits of the files that a failed commit leaves, and checks that nothing is served before they are
    /// found.
    func corruptionAfterFailure() throws {
        try requireRecorder()
        for (first, size) in [(1, 100), (41, 600), (81, 600)] as [(LogIndex, Int)] {
            try commit(
                StorageBatch(
                    entries: StorageSamples.commands(first, 40, size: size), hardState: StorageSamples.hardState(1)))
        }
        close()
        let image = try image(of: directory)
        let next = StorageBatch(entries: StorageSamples.commands(121, 3))
        for place in 0... {
            guard let failed = try commit([next], in: image, .once(after: place)) else { return }
            defer { failed.end() }
            let states = failed.close()
            guard failed.error != nil, states.calls.contains(where: { $0.kind == .failed(.sync) }) else { continue }
            try corrupt(try self.image(of: failed.directory), failed.what, reaching: model.applying([next]))
        }
    }

    private func corrupt(_ image: DirectoryImage, _ what: String, reaching after: StorageModel) throws {
        let names = image.files.filter { !$0.value.isEmpty }.keys.sorted()
        for _ in 0..<options.corruptions / 4 {
            let name = random.pick(names)
            guard let bytes = image.files[name] else { continue }
            let offset = random.offsetToCorrupt(in: bytes)
            guard !options.uncheckedBytes[name, default: []].contains(where: { $0.contains(offset) }) else { continue }
            var spoiled = image
            spoiled.files[name]?[offset] ^= 1 << UInt8(random.index(below: 8))
            try checkThatAllIsVerified(
                spoiled, "\(what), and then byte \(offset) of \(name) changed", accepting: [model, after])
        }
    }

    /// Opens `image`, and checks that it either reports corruption at once or holds one of `states`.
    private func checkThatAllIsVerified(_ image: DirectoryImage, _ what: String, accepting states: [StorageModel])
        throws
    {
        let directory = scratch.path + "/corrupt"
        try image.write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        var isServed = false
        do {
            let storage = try openStorage(directory)
            defer { storage.close() }
            guard try storage.recover().corruption == nil else { return }
            isServed = true
            for state in states where try state.difference(from: storage) == nil { return }
            throw failure("\(what): wrong data was served")
        } catch let error as StorageError {
            if isServed { throw failure("\(what): the log was served before corruption was found: \(error)") }
        }
    }

    private func check(_ image: DirectoryImage, _ corruption: String, accepting states: [StorageModel]) throws {
        let directory = scratch.path + "/corrupt"
        try image.write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        var isRecovered = false
        do {
            let storage = try openStorage(directory)
            defer { storage.close() }
            let found = try storage.recover()
            isRecovered = true
            guard found.corruption == nil else { return try checkRepair(of: found, in: storage, corruption) }
            guard let difference = try model.difference(from: storage) else { return }
            for state in states where try state.difference(from: storage) == nil {
                return
            }
            throw failure("\(corruption), wrong data was served: \(difference)")
        } catch let error as StorageError {
            guard [.corrupt, .tooNew, .foreign].contains(error.code) else {
                throw failure("\(corruption), it threw an error that does not report corruption: \(error)")
            }
            guard !isRecovered else {
                throw failure("\(corruption), recover did not report it, but a later call did: \(error)")
            }
        } catch let failure as ConformanceFailure {
            throw failure
        } catch {
            throw failure("\(corruption), it threw an error other than StorageError: \(error)")
        }
    }

    /// Checks a log that is reported as corrupt: the rest is intact, and the corrupt entries can be replaced.
    private func checkRepair(of found: RecoveredLog, in storage: any LogStorage, _ corruption: String) throws {
        guard let tail = found.corruption else { return }
        var intact = try model.recovered().terms
        guard tail.firstIndex > intact.base.index, tail.lastIndex == intact.last.index else {
            throw failure("\(corruption), the corrupt range ends at entry \(tail.lastIndex), not at the last one")
        }
        intact.truncate(after: tail.firstIndex.previous)
        guard found.terms == intact, found.hardState == model.hardState else {
            throw failure("\(corruption), more differs than is reported: \(tail)")
        }
        let repairs = EntryBatch.joining(model.entries.filter { $0.firstIndex >= tail.firstIndex })
        // Half of the time the entries after the first corrupt one are truncated in the same commit.
        let end = tail.firstIndex.rawValue.isMultiple(of: 2) ? tail.firstIndex : nil
        let batch = StorageBatch(truncateAfter: end, repairs: end.map { repairs.prefix(through: $0) } ?? repairs)
        try storage.commit([batch])
        if let difference = try model.applying([batch]).difference(from: storage) {
            throw failure("\(corruption), and then repaired, \(difference)")
        }
    }
}
