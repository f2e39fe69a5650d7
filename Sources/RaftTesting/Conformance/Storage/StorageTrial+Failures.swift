import RaftCore
import RaftMembership
import RaftPlatform

extension StorageTrial {
    /// Lets each system call of some commits fail, one at a time, with an error of the device.
    func failedCommits() throws {
        try requireRecorder()
        try injectFaultsAtEachCommit { trial, image, batches in
            for place in 0... {
                guard let failed = try trial.commit(batches, in: image, .once(after: place)) else { break }
                defer { failed.end() }
                try trial.checkAfterFailure(of: failed, batches)
            }
        }
    }

    /// Lets the disk be full from each system call of some commits on, and from the middle of each large write.
    func fullDisk() throws {
        try requireRecorder()
        try injectFaultsAtEachCommit { trial, image, batches in
            for fault in [CallFault.noSpace(after:), CallFault.shortWrite(after:)] {
                for place in 0... {
                    guard let failed = try trial.commit(batches, in: image, fault(place)) else { break }
                    defer { failed.end() }
                    if let error = failed.error, (error as? StorageError)?.code != .full {
                        throw trial.failure("\(failed.what): it threw an error other than 'full': \(error)")
                    }
                    try trial.checkAfterFailure(of: failed, batches)
                }
            }
        }
    }

    /// - Parameter attack: gets the files before the commit, and the commit.
    private func injectFaultsAtEachCommit(_ attack: (StorageTrial, DirectoryImage, [StorageBatch]) throws -> Void)
        throws
    {
        try injectFaultsAtEachStep(of: options.crashedCommits) { trial, step in
            let batches = try trial.batches(ofStep: step)
            trial.close()
            try attack(trial, try trial.image(of: trial.directory), batches)
            try trial.reopen()
            try trial.commit(batches)
        }
    }

    func image(of directory: String) throws -> DirectoryImage {
        try DirectoryImage(of: directory, skipping: options.scratchFiles)
    }

    /// Commits `batches` in a copy of the directory, with a fault.
    /// - Returns: nil if the commit has completed before the fault.
    func commit(_ batches: [StorageBatch], in image: DirectoryImage, _ fault: CallFault) throws -> FailedCommit? {
        try attempt("committing \(batches.summary)", in: image, with: fault) { try $0.commit(batches) }
    }

    /// Does `work` in a copy of the directory, with a fault.
    /// - Returns: nil if the work has completed before the fault.
    func attempt(
        _ what: String, in image: DirectoryImage, with fault: CallFault, _ work: (any LogStorage) throws -> Void
    ) throws -> FailedCommit? {
        let directory = scratch.path + "/failing"
        try image.write(to: directory)
        do {
            let storage = try openStorage(directory)
            let before = try self.image(of: directory)
            let failed = FailedCommit(
                storage, try options.recorder.startRecording(in: directory), in: directory, before: before)
            failed.recording.fail(fault)
            do { try work(storage) } catch { failed.error = error }
            failed.recording.fail(nil)
            guard let place = failed.recording.calls().firstIndex(where: \.hasFailed) else {
                failed.end()
                return nil
            }
            failed.what = "\(what), call \(place + 1) was \(failed.recording.calls()[place])"
            return failed
        } catch {
            ScratchDirectory.remove(directory)
            throw error
        }
    }

    /// Checks a storage after a failed call: it is not used any more, and nothing that it has said was wrong.
    func checkAfterFailure(of failed: FailedCommit, _ batches: [StorageBatch]) throws {
        let after = model.applying(batches)
        let what = failed.what
        if let error = failed.error {
            guard let error = error as? StorageError else {
                throw failure("\(what): it threw an error other than StorageError: \(error)")
            }
            try checkThatNothingFollows(failed.storage, what, isFull: error.code == .full)
        } else if let difference = try after.difference(from: failed.storage) {
            throw failure("\(what): the commit returned, but \(difference)")
        }
        let states = failed.close()
        try states.requireCompleteness(in: failed.directory, ignoring: options.scratchFiles)

        let known = failed.error == nil ? after : model
        try states.powerLost(from: states.calls.count, most: 6, using: &random) { state in
            var state = state
            state.isAfterReturn = failed.error == nil
            try check(state, what, before: known, after: after, goesOn: false)
        }
        try check(
            CrashStates.State(
                crash: "opened again", image: states.end, count: states.calls.count, isAfterReturn: false),
            what, before: known, after: after, goesOn: true)
        try cutPowerAfterRestart(on: states, "\(what), opened again", after: after)
    }

    /// Checks that nothing of the failed commit is served, and that no other commit is accepted. A storage may reject
    /// both. Only after a full disk it may continue.
    private func checkThatNothingFollows(_ storage: any LogStorage, _ what: String, isFull: Bool) throws {
        do {
            if let difference = try model.difference(from: storage) {
                throw failure("\(what): data that is not durable is served: \(difference)")
            }
        } catch is StorageError {}
        guard !isFull else { return }
        do {
            try storage.commit([StorageBatch(hardState: StorageSamples.hardState(50))])
        } catch is StorageError {
            return
        }
        throw failure("\(what): the next commit was accepted, although a failure is final")
    }
}

/// A commit in which a system call failed.
final class FailedCommit {
    let storage: any LogStorage
    let directory: String
    let recording: CallRecording
    private let before: DirectoryImage
    private let inodes: [String: UInt64]
    private var states: CrashStates?
    /// The error that the commit threw; nil if it returned all the same.
    var error: (any Error)?
    /// The commit and the failed call in words.
    var what = ""

    /// - Parameter before: the files in `directory` when the recording began.
    init(
        _ storage: any LogStorage, _ recording: CallRecording, in directory: String, before: DirectoryImage
    ) {
        self.storage = storage
        self.recording = recording
        self.directory = directory
        self.before = before
        inodes = before.inodes(in: directory)
    }

    /// Closes the storage and ends the recording.
    /// - Returns: the recorded calls.
    @discardableResult
    func close() -> CrashStates {
        if let states { return states }
        storage.close()
        let states = CrashStates(before: before, inodes: inodes, calls: recording.calls())
        recording.stop()
        self.states = states
        return states
    }

    /// Closes the storage and removes the directory.
    func end() {
        close()
        ScratchDirectory.remove(directory)
    }
}
