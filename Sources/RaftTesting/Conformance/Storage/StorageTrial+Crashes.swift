import RaftCore
import RaftMembership
import RaftPlatform

extension StorageTrial {
    enum CrashKind {
        case killed
        case powerLost
        case powerLostAfterKill
    }

    /// Crashes the first opening, commits of every kind, and a reopening, at each of their system calls.
    func crashes(_ kind: CrashKind) throws {
        try requireRecorder()
        // The first opening is crashed together with a commit: a name that the opening did not sync must not disappear
        // and take the commit with it.
        let new = scratch.path + "/new"
        let first = [StorageSamples.firstBatch]
        try crash(kind, during: "open a new storage and commit \(first.summary)", committing: first, in: new) {
            let storage = try openStorage(new)
            try storage.commit(first)
            return storage
        }.close()
        try injectFaultsAtEachStep(of: options.crashedCommits + 1) { trial, step in
            guard step < options.crashedCommits else {
                trial.close()
                try trial.crash(kind, during: "close and open again", committing: [], in: trial.directory) {
                    try openStorage(trial.directory)
                }.close()
                return
            }
            let batches = try trial.batches(ofStep: step)
            try trial.crash(
                kind, during: "commit \(batches.summary)", committing: batches, in: trial.directory
            ) {
                try trial.storage.commit(batches)
            }
        }
    }

    /// Does `work`, which commits `batches`, and then checks what every crash during this work leaves.
    @discardableResult
    func crash<Value>(
        _ kind: CrashKind, during operation: String, committing batches: [StorageBatch], in directory: String,
        _ work: () throws -> Value
    ) throws -> Value {
        mkdir(directory, 0o700)
        addToHistory(operation)
        let (value, states) = try CrashStates.record(
            in: directory, with: options.recorder, ignoring: options.scratchFiles
        ) {
            do { return try work() } catch { throw failure("the last operation threw: \(error)") }
        }
        let after = model.applying(batches)
        var seen: Set<DirectoryImage> = []
        var count = 0
        func visit(_ state: CrashStates.State) throws {
            // After the commit has returned, only the new state is right. Before, the same files may also hold the old
            // one.
            guard state.isAfterReturn || seen.insert(state.image).inserted else { return }
            count += 1
            try check(state, before: state.isAfterReturn ? after : model, after: after, goesOn: count % 5 == 0)
        }
        switch kind {
        case .killed: try states.killed(visit)
        case .powerLost: try states.powerLost(most: 6, using: &random, visit)
        case .powerLostAfterKill:
            for position in states.kills(most: 4, using: &random) {
                try cutPowerAfterRestart(
                    on: states.cutOff(at: position), "killed during \(states.calls[position]), opened again",
                    after: after)
            }
        }
        for batch in batches { model.apply(batch) }
        return value
    }

    /// Opens the files that a crash leaves, and checks that they hold one of two states.
    /// - Parameters:
    ///   - prefix: what happened before the crash, in words.
    ///   - goesOn: whether the storage must also accept another commit and keep it.
    func check(
        _ state: CrashStates.State, _ prefix: String = "", before: StorageModel, after: StorageModel, goesOn: Bool
    ) throws {
        let crash = prefix.isEmpty ? state.crash : "\(prefix), \(state.crash)"
        let directory = scratch.path + "/rebuilt"
        try state.image.without(options.scratchFiles).write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        do {
            var storage = try openStorage(directory)
            defer { storage.close() }
            var found = before
            if let difference = try before.difference(from: storage) {
                if let other = try after.difference(from: storage) {
                    if state.isAfterReturn { throw failure("\(crash): committed data is lost: \(other)") }
                    throw failure(
                        "\(crash): neither the state before the commit is there (\(difference)) "
                            + "nor the one after it (\(other))"
                    )
                }
                found = after
            }
            guard goesOn else { return }
            let next = found.nextBatch
            try storage.commit([next])
            storage.close()
            storage = try openStorage(directory)
            if let difference = try found.applying([next]).difference(from: storage) {
                throw failure("\(crash): after another commit and reopening, \(difference)")
            }
        } catch let failure as ConformanceFailure {
            throw failure
        } catch {
            throw failure("\(crash): opening or reading threw: \(error)")
        }
    }

    /// Starts again on the files that `killed` leaves, commits, and cuts the power at every system call from there on.
    /// Data that the new process found must not disappear then.
    func cutPowerAfterRestart(on killed: CrashStates, _ what: String, after: StorageModel) throws {
        let directory = scratch.path + "/restarted"
        let image = killed.end.without(options.scratchFiles)
        try image.write(to: directory)
        defer { ScratchDirectory.remove(directory) }
        let inodes = image.inodes(in: directory)
        let recording = try options.recorder.startRecording(in: directory)
        var found = model
        let next: StorageBatch
        let opened: Int
        let calls: [FileCall]
        do {
            defer { recording.stop() }
            let storage = try openStorage(directory)
            defer { storage.close() }
            if try model.difference(from: storage) != nil { found = after }
            // From here on the node may have told others what it read.
            opened = killed.calls.count + recording.calls().count
            next = found.nextBatch
            try storage.commit([next])
            calls = recording.calls()
        } catch {
            throw failure("\(what): opening, reading or committing threw: \(error)")
        }
        let committed = found.applying([next])
        var seen: Set<DirectoryImage> = []
        try killed.followed(by: calls, inodes: inodes).powerLost(
            from: killed.calls.count, most: 0, using: &random
        ) { state in
            // The same files may be right before the opening has returned, and wrong afterwards.
            if state.count == opened { seen.removeAll() }
            guard state.isAfterReturn || seen.insert(state.image).inserted else { return }
            let hasOpened = state.count >= opened
            try check(
                state, what, before: state.isAfterReturn ? committed : hasOpened ? found : model,
                after: hasOpened ? committed : after, goesOn: false)
        }
    }
}

extension StorageModel {
    /// A valid commit after this state.
    fileprivate var nextBatch: StorageBatch {
        let last = self.last
        return StorageBatch(
            entries: StorageSamples.commands(last.index.next, 2, term: last.term.next),
            hardState: StorageSamples.hardState(77))
    }
}
