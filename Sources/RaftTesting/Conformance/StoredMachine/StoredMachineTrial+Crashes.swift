import RaftCore

// Checks of crashes and of system calls that fail (rules C5, C13, C14, D2).
extension StoredMachineTrial {
    /// A commit or an install of a recorded run.
    private struct Commit {
        var position: Int
        var records: StoredReplica<Machine>.Records
        /// The number of system calls when it had returned.
        var returned = 0
        /// The number of system calls when the sync after it had returned; nil if another commit came first.
        var synced: Int?
    }

    func powerCuts() throws {
        let (states, commits) = try recordRun()
        // Many crashes leave the same files. Images are large, so only their hashes are kept.
        var found: [Int: Int] = [:]
        func visit(_ state: CrashStates.State) throws {
            let image = state.image.without(suite.options.scratchFiles)
            let key = image.hashValue
            let number = try found[key] ?? commit(in: image, among: commits, after: state.crash)
            found[key] = number
            let synced = commits.lastIndex { $0.synced ?? .max <= state.count } ?? 0
            guard number < synced else { return }
            throw failure(
                "\(state.crash): the state is that of entry \(commits[number].position), "
                    + "but entry \(commits[synced].position) was synced")
        }
        try states.killed(visit)
        let calls = states.calls
        func isBuffered(_ place: Int) -> Bool {
            guard calls.indices ~= place, case .write(_, _, isDurable: false) = calls[place].kind else { return false }
            return true
        }
        for count in 0...calls.count {
            // Between two unsynced writes, a power cut leaves nothing that it cannot leave before the next other call.
            if isBuffered(count - 1), isBuffered(count), !commits.contains(where: { $0.synced == count }) { continue }
            let tears = !isBuffered(count) && (count == calls.count || !calls[count].changesNames)
            try states.powerLost(from: count, through: count, most: tears ? 4 : 0, using: &random, visit)
        }
    }

    func syncAfterKill() throws {
        let (states, commits) = try recordRun()
        for count in commits.map(\.returned) {
            let killed = CrashStates(before: states.before, inodes: states.inodes, calls: Array(states.calls[..<count]))
            let files = killed.end.without(suite.options.scratchFiles)
            let directory = try makeDirectory(with: files)
            defer { ScratchDirectory.remove(directory) }
            let inodes = files.inodes(in: directory)
            let recording = try suite.options.recorder.startRecording(in: directory)
            defer { recording.stop() }
            let (records, calls) = try log.withoutSteps {
                let replica = try StoredReplica(self, in: directory)
                try replica.sync()
                return withExtendedLifetime(replica) { (replica.records, recording.calls()) }
            }
            let both = killed.followed(by: calls, inodes: inodes)
            try both.powerLost(from: both.calls.count, most: 0, using: &random) { state in
                let crash = "killed after call \(count), opened and synced; then \(state.crash)"
                let found = commits[try commit(in: state.image, among: commits, after: crash)]
                guard found.records != records else { return }
                throw failure("\(crash): the state went back to entry \(found.position)")
            }
        }
    }

    /// Lets each system call of a batch and of an install fail, one at a time.
    func faults(isDiskFull: Bool) throws {
        guard suite.options.recorder != nil else { throw CheckSkipped(CrashRecorder.isMissing) }
        let snapshot = try snapshot(at: end)
        let first = try open(at: end / 2)
        first.close()
        let files = try DirectoryImage(of: first.directory)
        let works: [(StoredReplica<Machine>) throws -> Void] = [
            { try $0.commit(through: self.end) }, { try $0.install(snapshot) },
        ]
        for work in works {
            var place = 0
            while try run(work, on: files, with: isDiskFull ? .noSpace(after: place) : .once(after: place)) {
                place += 1
            }
        }
    }

    /// Does `work` and a sync with a fault, retries a call as a node does, and then cuts the power.
    /// - Parameter files: The state in the middle of the log.
    /// - Returns: False if the work has completed before the fault.
    private func run(
        _ work: (StoredReplica<Machine>) throws -> Void, on files: DirectoryImage, with fault: CallFault
    ) throws -> Bool {
        log.clear()
        log.add("open the state of entry \(end / 2)")
        let directory = try makeDirectory(with: files)
        defer { ScratchDirectory.remove(directory) }
        let before = files.without(suite.options.scratchFiles)
        let inodes = before.inodes(in: directory)
        let recording = try suite.options.recorder.startRecording(in: directory)
        defer { recording.stop() }
        let replica = try StoredReplica(self, in: directory)
        defer { log.withoutSteps { replica.close() } }
        replica.committed = end / 2
        try replica.sync()
        let first = Commit(position: replica.committed, records: replica.records)
        var isSynced = false
        func failedCall() -> String? { recording.calls().first(where: \.hasFailed).map { "\($0)" } }

        func repeating(_ call: () throws -> Void) throws {
            do {
                return try call()
            } catch let error as FailedMachineCall where error.cause.isTemporary {
                recording.fail(nil)
                log.add("get \(failedCall() ?? "an error"), and free the disk")
            }
            replica.rollback()
            try replica.requireLastCommit()
            try call()
        }
        log.add("let system calls fail: \(fault)")
        recording.fail(fault)
        do {
            try repeating { try work(replica) }
            try repeating { try replica.sync() }
            recording.fail(nil)
            try replica.requireLastCommit()
            isSynced = true
        } catch let error as FailedMachineCall {
            // The node stops, or its state machine halts.
            guard case .once = fault, failedCall() != nil else { throw failure("\(error); expected the code `full`") }
        }
        recording.fail(nil)
        let all = [first] + replica.attempts.map { Commit(position: $0.position, records: $0.records) }
        let commits = isSynced ? Array(all.suffix(1)) : all
        let states = CrashStates(before: before, inodes: inodes, calls: recording.calls())
        guard let failed = failedCall() else { return false }
        try states.powerLost(from: states.calls.count, most: 0, using: &random) { state in
            let result = isSynced ? "the sync returned" : "a call threw"
            _ = try commit(in: state.image, among: commits, after: "\(result) after \(failed); then \(state.crash)")
        }
        return true
    }

    // MARK: Parts

    /// Records the whole life of a state machine: the first opening, commits, syncs, an install, and closing.
    private func recordRun() throws -> (CrashStates, [Commit]) {
        let directory = try makeDirectory()
        let before = try DirectoryImage(of: directory)
        let recording = try suite.options.recorder.startRecording(in: directory)
        defer { recording.stop() }
        let snapshot = try snapshot(at: (end * 2 + 2) / 3)
        log.add("open a new state machine")
        let replica = try StoredReplica(self, in: directory)
        var commits = [Commit(position: 0, records: [:])]
        func recordState(syncing: Bool, meanwhile: () throws -> Void = {}) throws {
            let returned = recording.calls().count
            commits += replica.attempts[(commits.count - 1)...].map {
                Commit(position: $0.position, records: $0.records, returned: returned)
            }
            guard syncing else { return }
            try replica.sync(meanwhile: meanwhile)
            commits[commits.count - 1].synced = recording.calls().count
        }
        /// Commits three batches, and syncs after the second. That sync completes within the third transaction.
        func commitBatches(to end: Int) throws {
            let start = replica.committed
            for part in 1...3 {
                try replica.commit(through: start + (end - start) * part / 3)
                try recordState(syncing: part == 2) { try replica.apply(through: end) }
            }
        }
        try recordState(syncing: true)
        try commitBatches(to: end / 2)
        try replica.install(snapshot)
        try recordState(syncing: true)
        try commitBatches(to: end)
        replica.close()
        let states = CrashStates(before: before, inodes: [:], calls: recording.calls())
        try states.requireCompleteness(in: directory, ignoring: suite.options.scratchFiles)
        return (states, commits)
    }

    /// Opens a copy of `files`, and returns the number of the commit whose records and state they have.
    private func commit(in files: DirectoryImage, among commits: [Commit], after crash: String) throws -> Int {
        let directory = try makeDirectory(with: files)
        defer { ScratchDirectory.remove(directory) }
        return try log.withoutSteps {
            do {
                let replica = try StoredReplica(self, in: directory)
                defer { replica.close() }
                guard let number = commits.firstIndex(where: { $0.records == replica.records }) else {
                    let positions = commits.map { "\($0.position)" }.joined(separator: " or ")
                    throw failure("\(crash): the records are not those of the commit at entry \(positions)")
                }
                replica.committed = commits[number].position
                if let difference = try replica.visibleState().difference(from: expected[replica.committed]) {
                    throw failure("\(crash): the records are those of entry \(replica.committed), but \(difference)")
                }
                return number
            } catch let error as FailedMachineCall {
                throw failure("\(crash): \(error)")
            }
        }
    }
}
