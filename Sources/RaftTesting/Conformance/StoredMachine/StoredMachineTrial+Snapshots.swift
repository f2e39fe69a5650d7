import RaftCore

// Checks of views, installs and temporary state machines.
extension StoredMachineTrial {
    func installing() throws {
        // A state of another cluster is replaced too, so the snapshot may be older than the state.
        for (position, before) in [(end / 2, 0), (end * 2 / 3, end / 3), (1, end)] {
            log.clear()
            let replica = try open(at: before)
            try replica.commit([StateRecord(key: 99, value: [1])])
            try replica.install(snapshot(at: position))
            try replica.requireLastCommit()
            try replica.finishLog()
            try replica.install(snapshot(at: position))
            try replica.reopen()
        }
    }

    func failedInstall() throws {
        let snapshot = try snapshot(at: end)
        let replica = try open(at: end / 2)
        for limit in [0, snapshot.bytes.count / 2, snapshot.bytes.count - 1] where snapshot.bytes.indices ~= limit {
            do {
                try replica.install(snapshot, failingAfter: limit)
                throw failure("`install` did not throw")
            } catch is FailedMachineCall {}
            try replica.requireLastCommit()
        }
        try replica.finishLog()
        try replica.reopen()
        try replica.install(snapshot)
        try replica.requireLastCommit()
    }

    /// The views are first used after the later commits: one that takes its state only then is found too.
    func viewsStay() throws {
        let position = end / 2
        let replica = try open(at: position)
        log.add("take views")
        let views = try (0..<2).map { _ in (digest: try replica.view(), body: try replica.view()) }
        func check(_ views: (digest: any SnapshotView, body: any SnapshotView)) throws {
            log.add("write the views")
            let version = version(at: position)
            let digest = try replica.call("writeForDigest") { try views.digest.bytesForDigest(version: version) }
            guard digest == expected[position].digest else { throw failure("the digest of a view has changed") }
            let bytes = try replica.call("write") { try views.body.bytes(version: version) }
            let other = try open()
            try other.install(StoredSnapshot(position: position, bytes: bytes))
            try other.requireLastCommit()
        }
        try replica.commit(through: (position + end) / 2)
        try replica.sync()
        try replica.apply(through: end)
        try check(views[0])
        try replica.commit()
        try replica.install(snapshot(at: end))
        try check(views[1])
    }

    func temporaryMachine() throws {
        let original = try open(at: (end + 1) / 2)
        try useTemporary(of: original.machine, in: original.directory)
        try original.requireLastCommit()
        original.close()
        log.add("make the state machine again, and do not open it")
        let unopened = try original.call("make") { try suite.make(original.directory) }
        let leftovers = try useTemporary(of: unopened, in: original.directory)
        try original.reopen()

        log.add("kill the process while a temporary state machine is open, and start again")
        let directory = try makeDirectory(with: leftovers)
        _ = try openTemporary(of: original.call("make") { try suite.make(directory) }, in: directory)
    }

    private func openTemporary(of machine: Machine, in directory: String) throws -> StoredReplica<Machine> {
        log.add("open a temporary state machine")
        let made: Machine
        do {
            made = try machine.makeTemporary()
        } catch {
            throw FailedMachineCall(name: "makeTemporary", cause: error)
        }
        let temporary = try StoredReplica(self, in: directory, made)
        guard temporary.records.isEmpty else { throw failure("a temporary state machine has records") }
        try temporary.requireLastCommit()
        return temporary
    }

    /// Uses a temporary state machine as a recovery does.
    /// - Returns: The files as they were before it was closed.
    @discardableResult
    private func useTemporary(of machine: Machine, in directory: String) throws -> DirectoryImage {
        func names() throws -> Set<String> {
            let image = try DirectoryImage(of: directory)
            return Set(image.directories).union(image.files.keys)
        }
        let before = try names()
        let temporary = try openTemporary(of: machine, in: directory)
        try temporary.install(snapshot(at: (end + 2) / 3))
        try temporary.finishLog()
        log.add("begin a new cluster")
        var recovered = temporary.machine
        try recovered.beginNewCluster(timeSince1970: .seconds(1_800_000_000))
        try temporary.commit()
        _ = try temporary.snapshot()
        let files = try DirectoryImage(of: directory)
        temporary.close()
        if let name = try names().subtracting(before).min() { throw failure("the temporary file \(name) is left") }
        return files
    }
}
