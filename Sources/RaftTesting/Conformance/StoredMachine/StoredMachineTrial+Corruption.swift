import RaftCore

// The check of corrupt files (rule C18).
extension StoredMachineTrial {
    /// Flips single bits in the files of a state that was synced and closed, so that none can pass as a torn write.
    func corruption() throws {
        guard suite.options.hasChecksums else { throw CheckSkipped("the state machine has no checksums") }
        // Commits, syncs and an install may each write files of another kind. Some entries are left to apply.
        let original = try open(at: end / 4)
        try original.install(snapshot(at: end / 3))
        for position in batches(from: original.committed, to: (end * 3 + 3) / 4) {
            try original.commit(through: position)
            if random.chance(300) { try original.sync() }
        }
        try original.sync()
        let intact = try original.snapshot()
        original.close()
        let image = try DirectoryImage(of: original.directory, skipping: suite.options.scratchFiles)
        let files = image.files.filter { !$0.value.isEmpty }.sorted { $0.key < $1.key }
        guard !files.isEmpty else { throw failure("the state machine keeps no files in its directory") }

        let history = log.steps
        for _ in 0..<suite.options.corruptions {
            let (name, bytes) = random.pick(files)
            let offset = random.offsetToCorrupt(in: bytes)
            let bit = random.index(below: 8)
            var corrupt = image
            corrupt.files[name]?[offset] ^= 1 << UInt8(bit)
            log.clear()
            history.forEach(log.add)
            log.add("flip bit \(bit) of byte \(offset) of \(name), and open again")
            try check(corrupt, of: intact, records: original.records)
        }
    }

    /// Opens corrupt files, uses them as a node does, and repairs them if the state machine reports the corruption.
    private func check(_ files: DirectoryImage, of intact: StoredSnapshot, records: [Int64: [UInt8]]) throws {
        let directory = try makeDirectory(with: files)
        defer { ScratchDirectory.remove(directory) }
        let replica: StoredReplica<Machine>
        do {
            replica = try StoredReplica(self, in: directory)
        } catch let error as FailedMachineCall {
            if let cause = error.cause as? StorageError, [.corrupt, .tooNew, .foreign].contains(cause.code) { return }
            throw undetected("\(error), and not with the code `corrupt`")
        }
        defer { log.withoutSteps { replica.close() } }
        replica.committed = intact.position
        guard replica.records == records || replica.reportsCorruption && replica.records.isEmpty else {
            throw undetected("`open` returned other records than those of the last commit")
        }
        // A node does not use a state that is corrupt when it is opened. Otherwise it continues until a command fails.
        if !replica.reportsCorruption {
            do {
                try requireRightStateOrReport(replica)
                try requireRightSnapshotOrReport(replica, intact)
                if try unlessCorrupt(replica, { try replica.commit(through: end) }) == nil { replica.rollback() }
                try requireRightStateOrReport(replica)
            } catch let found as ConformanceFailure {
                throw undetected(found.message)
            }
        }
        guard replica.reportsCorruption else { return }
        try replica.install(intact)
        guard !replica.reportsCorruption else { throw failure("`health.corruption` is still set after an install") }
        try replica.requireLastCommit()
        try replica.reopen()
    }

    /// Checks that each read, the digest and the timer are right, unless they fail and the corruption is reported.
    private func requireRightStateOrReport(_ replica: StoredReplica<Machine>) throws {
        let right = expected[replica.committed]
        log.add("read")
        var reads = suite.reads(of: try replica.readable())
        if replica.reportsCorruption {
            reads = zip(reads, right.reads).map { $0.isError ? $1 : $0 }
        }
        if let difference = reads.difference(from: right.reads) { throw failure(difference) }
        guard var state = try unlessCorrupt(replica, replica.visibleState) else { return }
        state.reads = reads
        if let difference = state.difference(from: right) { throw failure(difference) }
    }

    /// Checks that no snapshot passes the corruption on to another member.
    private func requireRightSnapshotOrReport(_ replica: StoredReplica<Machine>, _ intact: StoredSnapshot) throws {
        guard let snapshot = try unlessCorrupt(replica, replica.snapshot), snapshot.bytes != intact.bytes else {
            return
        }
        let other = try open()
        defer { ScratchDirectory.remove(other.directory) }
        do {
            try other.install(snapshot)
            try other.requireLastCommit()
        } catch {
            throw failure("the snapshot is corrupt: \((error as? ConformanceFailure)?.message ?? "\(error)")")
        }
        log.withoutSteps { other.close() }
    }

    /// Returns the result of `body`; nil if a call has thrown, and the state machine reports corruption.
    private func unlessCorrupt<Value>(_ replica: StoredReplica<Machine>, _ body: () throws -> Value) throws -> Value? {
        do {
            return try body()
        } catch let error as FailedMachineCall {
            guard replica.reportsCorruption else { throw failure("\(error)") }
            return nil
        }
    }

    private func undetected(_ what: String) -> ConformanceFailure {
        failure(
            "after a flipped bit, \(what); a call that finds corruption must throw and set `health.corruption`; "
                + "if the files have no checksums, set `options.hasChecksums` to false")
    }
}

extension StoredReplica {
    fileprivate var reportsCorruption: Bool { machine.health.corruption != nil }
}
