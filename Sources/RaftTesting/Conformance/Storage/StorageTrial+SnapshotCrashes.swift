import RaftCore
import RaftMembership
import RaftPlatform

/// Crashes and failures while a snapshot is made.
extension StorageTrial {
    private typealias Samples = StorageSamples

    /// Writes and commits snapshots, and crashes at every system call of that.
    func snapshotCrashes() throws {
        try requireRecorder()
        for kind in [CrashKind.killed, .powerLost, .powerLostAfterKill] {
            let trial = try another()
            defer { trial.close() }
            try trial.crashSnapshots(kind)
        }
    }

    private func crashSnapshots(_ kind: CrashKind) throws {
        try startWithSnapshots()
        func crash(_ snapshot: Snapshot, asReceived: Bool = false, _ batch: StorageBatch) throws {
            try self.crash(
                kind, during: "make a snapshot and commit \([batch].summary)", committing: [batch], in: directory
            ) {
                try write(snapshot, asReceived: asReceived, to: storage)
                try storage.commit([batch])
            }
        }
        let first = try Samples.snapshot(at: 10, size: 3000)
        try crash(first, StorageBatch(snapshot: first, hardState: Samples.hardState(3)))
        let second = try Samples.snapshot(at: 30, size: 2000)
        try crash(
            second,
            StorageBatch(snapshot: second, purgeThrough: LogID(term: 2, index: 25), hardState: Samples.hardState(4)))
        let third = try Samples.snapshot(at: 500, term: 5, size: 5000)
        try crash(
            third, asReceived: true,
            StorageBatch(snapshot: third, purgeThrough: third.last, hardState: Samples.hardState(5)))
        let fourth = try Samples.snapshot(at: 504, term: 5, size: 600)
        try crash(
            fourth,
            StorageBatch(
                entries: Samples.commands(501, 4, term: 5), snapshot: fourth, purgeThrough: fourth.last,
                hardState: Samples.hardState(6)))
    }

    /// Lets each system call fail with which a snapshot is written and committed.
    func snapshotFailures() throws {
        try requireRecorder()
        try startWithSnapshots()
        let old = try Samples.snapshot(at: 10, size: 3000)
        try write(old)
        try commit(StorageBatch(snapshot: old))
        close()
        let image = try image(of: directory)
        let next = try Samples.snapshot(at: 30, size: 4000)
        let batch = StorageBatch(snapshot: next, purgeThrough: next.last, hardState: Samples.hardState(5))
        for asReceived in [false, true] {
            for place in 0... {
                var isWritten = false
                let failed = try attempt("making a snapshot", in: image, with: .once(after: place)) { storage in
                    try write(next, asReceived: asReceived, to: storage)
                    isWritten = true
                    try storage.commit([batch])
                }
                guard let failed else { break }
                defer { failed.end() }
                if !isWritten { try rewriteSnapshot(next, asReceived: asReceived, after: failed, naming: batch) }
                try checkAfterFailure(of: failed, [batch])
            }
        }
    }

    private func rewriteSnapshot(
        _ snapshot: Snapshot, asReceived: Bool, after failed: FailedCommit, naming batch: StorageBatch
    ) throws {
        let what = failed.what
        guard failed.error is StorageError else {
            throw failure("\(what): it threw \(failed.error.map { "\($0)" } ?? "nothing") instead of a StorageError")
        }
        try expect(.missing, from: "\(what), and then opening it") {
            _ = try failed.storage.snapshots?.open(snapshot.id)
        }
        if let difference = try model.difference(from: failed.storage) {
            throw failure("\(what), and then \(difference)")
        }
        do {
            try write(snapshot, asReceived: asReceived, to: failed.storage)
            try failed.storage.commit([batch])
        } catch {
            throw failure("\(what): the snapshot cannot be written again: \(error)")
        }
        failed.error = nil
    }

    /// Writes snapshots to a full disk. If the storage keeps a reserve, also fills the disk with entries and commits a
    /// snapshot.
    func snapshotFullDisk() throws {
        try requireRecorder()
        try startWithSnapshots()
        let old = try Samples.snapshot(at: 10)
        try write(old)
        try commit(StorageBatch(snapshot: old))
        let recording = try options.recorder.startRecording(in: directory)
        defer { recording.stop() }
        let next = try Samples.snapshot(at: 90, size: 5000)
        for asReceived in [false, true] {
            for place in 0...1 {
                recording.fail(.noSpace(after: place))
                try expect(.full, from: "a snapshot on a full disk") {
                    try write(next, asReceived: asReceived)
                }
                try expectMissing(next, "that did not fit on the disk")
                try check("after a snapshot failed on a full disk")
            }
        }
        recording.fail(nil)
        try write(next, asReceived: true)
        if options.keepsReserve {
            recording.fail(.noGrowth)
            try fill(with: 1000)
        }
        try commit(StorageBatch(snapshot: next, purgeThrough: next.last, hardState: Samples.hardState(9)))
        try check("after a snapshot and a purge on a full disk")
        recording.fail(nil)
        try commitAndCheck(
            "entries after disk space was freed",
            StorageBatch(entries: Samples.commands(model.last.index.next, 20, term: model.last.term)))
    }
}
