import Glibc
import RaftCore
import RaftMembership

extension StorageTrial {
    /// Changes single bits of the files, and checks that no other data is served.
    func damage() throws {
        try requireFiles()
        // First a small log, so that a failure has a short history.
        for (rounds, damages) in [(1, options.damages / 4), (12, options.damages)] {
            let trial = try another()
            defer { trial.close() }
            try trial.damage(after: rounds, damages)
        }
    }

    private func damage(after rounds: Int, _ damages: Int) throws {
        var states: [StorageModel] = [model]
        for round in 0..<rounds {
            let size = round % 5 == 4 ? 6000 : 150
            try commit(
                StorageBatch(
                    group: .first, entries: StorageSamples.commands(LogIndex(UInt64(round * 9 + 1)), 9, size: size),
                    hardState: StorageSamples.hardState(Term(UInt64(round + 1)))),
                StorageBatch(
                    group: GroupID(rawValue: 2),
                    entries: StorageSamples.commands(LogIndex(UInt64(round * 3 + 1)), 3, size: 10)))
            states.append(model)
        }
        try commit(StorageBatch(group: .first, purgeThrough: LogID(term: 1, index: LogIndex(UInt64(3 * rounds)))))
        states.append(model)
        close()
        let image = try image(of: directory)
        let names = image.files.filter { !$0.value.isEmpty }.keys.sorted()
        guard !names.isEmpty else { throw failure("the storage keeps no files in its directory") }
        for _ in 0..<damages {
            let name = random.pick(names)
            guard let bytes = image.files[name] else { continue }
            let offset = place(in: bytes)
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
    func damageAfterFailure() throws {
        try requireRecorder()
        for group in StorageSamples.groups {
            let size = group == .first ? 100 : 600
            try commit(
                StorageBatch(
                    group: group, entries: StorageSamples.commands(1, 40, size: size),
                    hardState: StorageSamples.hardState(1)))
        }
        close()
        let image = try image(of: directory)
        let next = StorageBatch(group: .first, entries: StorageSamples.commands(41, 3))
        for place in 0... {
            guard let failed = try commit([next], in: image, .once(after: place)) else { return }
            defer { failed.end() }
            let states = failed.close()
            guard failed.error != nil, states.calls.contains(where: { $0.kind == .failed(.sync) }) else { continue }
            try damage(try self.image(of: failed.directory), failed.what, reaching: model.applying([next]))
        }
    }

    private func damage(_ image: DirectoryImage, _ what: String, reaching after: StorageModel) throws {
        let names = image.files.filter { !$0.value.isEmpty }.keys.sorted()
        for round in 0..<options.damages / 4 {
            let name = random.pick(names)
            guard let bytes = image.files[name] else { continue }
            let offset = place(in: bytes)
            guard !options.uncheckedBytes[name, default: []].contains(where: { $0.contains(offset) }) else { continue }
            var spoiled = image
            spoiled.files[name]?[offset] ^= 1 << UInt8(random.index(below: 8))
            let groups = round.isMultiple(of: 2) ? StorageSamples.groups : StorageSamples.groups.reversed()
            try checkThatAllIsVerified(
                spoiled, "\(what), and then byte \(offset) of \(name) changed", groups: groups,
                accepting: [model, after])
        }
    }

    /// Opens `image` and recovers `groups` in order. If one is damaged, none may have been served before.
    private func checkThatAllIsVerified(
        _ image: DirectoryImage, _ what: String, groups: [GroupID], accepting states: [StorageModel]
    ) throws {
        let directory = scratch.path + "/damaged"
        try image.write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        var served: [GroupID] = []
        do {
            let storage = try openStorage(directory)
            defer { storage.close() }
            for group in groups {
                if let tail = try storage.recover(group).damage {
                    throw StorageError(.damaged, "\(tail) cannot be read")
                }
                served.append(group)
            }
            for state in states where try state.difference(from: storage, groups: groups) == nil { return }
            throw failure("\(what): wrong data was served")
        } catch let error as StorageError {
            guard let first = served.first else { return }
            throw failure("\(what): group \(first) was served before the damage was found: \(error)")
        }
    }

    /// Returns a random place in a file, mostly one that is not zero, and often near the start.
    private func place(in bytes: [UInt8]) -> Int {
        let limit = random.chance(300) ? min(bytes.count, 8192) : bytes.count
        var offset = 0
        for _ in 0..<50 {
            offset = random.index(below: limit)
            if bytes[offset] != 0 { break }
        }
        return offset
    }

    private func check(_ image: DirectoryImage, _ damage: String, accepting states: [StorageModel]) throws {
        let directory = scratch.path + "/damaged"
        try image.write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        var isRecovered = false
        do {
            let storage = try openStorage(directory)
            defer { storage.close() }
            var told: [(group: GroupID, found: RecoveredGroup)] = []
            for group in StorageSamples.groups {
                let found = try storage.recover(group)
                if found.damage != nil { told.append((group, found)) }
            }
            isRecovered = true
            guard told.isEmpty else {
                for (group, found) in told { try checkRepair(of: group, found, in: storage, damage) }
                return
            }
            guard let difference = try model.difference(from: storage, groups: StorageSamples.groups) else { return }
            for state in states where try state.difference(from: storage, groups: StorageSamples.groups) == nil {
                return
            }
            throw failure("\(damage), wrong data was served: \(difference)")
        } catch let error as StorageError {
            guard [.damaged, .tooNew, .foreign].contains(error.code) else {
                throw failure("\(damage), it threw an error that does not report damage: \(error)")
            }
            guard !isRecovered else {
                throw failure("\(damage), recover did not report it, but a later call did: \(error)")
            }
        } catch let failure as ConformanceFailure {
            throw failure
        } catch {
            throw failure("\(damage), it threw an error other than StorageError: \(error)")
        }
    }

    /// Checks a log that is reported as damaged: the rest is intact, and the damaged entries can be replaced.
    private func checkRepair(
        of group: GroupID, _ found: RecoveredGroup, in storage: any LogStorage, _ damage: String
    ) throws {
        guard let tail = found.damage else { return }
        let wanted = model[group]
        var intact = try model.recovered(group).terms
        guard tail.firstIndex > intact.base.index, tail.lastIndex == intact.last.index else {
            throw failure(
                "\(damage), the reported damage of group \(group) ends at entry \(tail.lastIndex), not at the last one"
            )
        }
        intact.truncate(after: tail.firstIndex.previous)
        guard found.terms == intact, found.hardState == wanted.hardState else {
            throw failure("\(damage), more of group \(group) differs than is reported: \(tail)")
        }
        let repairs = EntryBatch.joining(wanted.entries.filter { $0.firstIndex >= tail.firstIndex })
        // Half of the time the entries after the first damaged one are truncated in the same commit.
        let end = tail.firstIndex.rawValue.isMultiple(of: 2) ? tail.firstIndex : nil
        let batch = StorageBatch(
            group: group, truncateAfter: end, repairs: end.map { repairs.prefix(through: $0) } ?? repairs)
        try storage.commit([batch])
        if let difference = try model.applying([batch]).difference(from: storage, groups: [group]) {
            throw failure("\(damage), and then repaired, \(difference)")
        }
    }
}
