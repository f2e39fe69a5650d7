import RaftCore
import RaftPlatform

// Checks of the calls that run on other threads (rules C13, C14).
extension StoredMachineTrial {
    func readersSeeCommits() throws {
        try readWithinCalls()
        log.clear()
        try readAllTheTime()
    }

    /// Reads after each entry of a batch, and before an install has its last byte.
    private func readWithinCalls() throws {
        let replica = try open()
        let found = Shared<[ReadResult]?>(nil)
        let readable = Shared(try replica.readable())
        let read = { [suite, log] in
            log.add("read on another thread")
            WorkerThread { found.value = suite.reads(of: readable.value) }.stopAndJoin()
        }
        func requireState(at position: Int) throws {
            guard let difference = found.value?.difference(from: expected[position].reads) else { return }
            throw failure("while the last commit ended at entry \(position), \(difference)")
        }
        let ends = batches(to: end)
        var copied = 0
        for position in 1...end {
            try replica.apply(through: position)
            read()
            // After `TransactionLost`, the last commit may be later than the copy.
            try requireState(at: replica.makesCopies ? copied : replica.committed)
            guard ends.contains(position) else { continue }
            try replica.commit()
            readable.value = try replica.readable()
            copied = position
        }
        found.value = nil
        try replica.install(snapshot(at: end / 2), beforeEnd: read)
        try requireState(at: end)
    }

    /// A race shows here only by chance.
    private func readAllTheTime() throws {
        let snapshot = try snapshot(at: end / 2)
        let replica = try open()
        let allowed = expected.map(\.reads)
        let isDone = Shared(false)
        let rounds = Shared(0)
        let problem = Shared<String?>(nil)
        log.add("begin to read on another thread")
        let readable = Shared(try replica.readable())
        let reader = WorkerThread { [suite] in
            while !isDone.value {
                for (place, read) in suite.reads(of: readable.value).enumerated()
                where !allowed.contains(where: { $0[place] == read }) {
                    problem.value = "\([ReadResult].name(of: place)) was \(read), which no commit has"
                }
                rounds.change { $0 += 1 }
            }
        }
        defer {
            isDone.value = true
            reader.stopAndJoin()
        }
        func requireWholeCommits() throws {
            readable.value = try replica.readable()
            let round = rounds.value
            block { rounds.value > round }
            if let problem = problem.value { throw failure(problem) }
        }
        try requireWholeCommits()
        for position in batches(to: end) {
            try replica.commit(through: position)
            if random.chance(300) { try replica.sync() }
            try requireWholeCommits()
        }
        try replica.install(snapshot)
        try requireWholeCommits()
    }

    func readersStay() throws {
        let replica = try open(at: (end + 1) / 2)
        let snapshot = try snapshot(at: 1)
        var before = expected[replica.committed].reads[0]
        var after = try holdReader(of: replica) {
            try replica.finishLog()
            try replica.sync()
        }
        if after == before {
            before = expected[end].reads[0]
            after = try holdReader(of: replica, mayWait: true) { try replica.install(snapshot) }
        }
        guard after == before else { throw failure("the reader saw \(before), and then \(after)") }
    }

    /// Each copy is first read after its step, and dropped then, so that the state also changes without a copy.
    func storedCopies() throws {
        let replica = try open(at: (end + 2) / 3)
        guard replica.makesCopies else { return }
        let snapshot = try snapshot(at: 1)
        func keepCopy(during step: () throws -> Void) throws {
            log.add("make a copy")
            let position = replica.committed
            let copy = try replica.readable()
            try step()
            if let difference = suite.reads(of: copy).difference(from: expected[position].reads) {
                throw failure("in the copy of entry \(position), \(difference)")
            }
        }
        try keepCopy { try replica.apply(through: (end + 1) / 2) }
        replica.rollback()
        try replica.sync()
        try keepCopy {
            try replica.apply(through: (end + 1) / 2)
            replica.rollback()
            try replica.finishLog()
            (replica.machine as? any SpaceAwareStateMachine)?.releaseSpace()
            try replica.sync()
        }
        try keepCopy {
            try replica.install(snapshot)
            try replica.sync()
        }
    }

    func waitingForSync() throws {
        let replica = try open()
        let snapshot = try snapshot(at: end / 2)
        func syncOnAnotherThread(during work: () throws -> Void) throws -> (any Error)? {
            let wait = try replica.beginSync()
            let error = Shared<(any Error)?>(nil)
            let thread = WorkerThread { do { try wait() } catch let cause { error.value = cause } }
            let result = Result { try work() }
            log.add("wait for the sync")
            thread.stopAndJoin()
            try result.get()
            return error.value
        }
        for position in batches(to: end) {
            let error = try syncOnAnotherThread { try replica.commit(through: position) }
            if let error { throw FailedMachineCall(name: "sync", cause: error) }
            try replica.requireLastCommit()
        }
        // A node syncs after an install, while the closure of an earlier sync may still be queued.
        try replica.sync {
            try replica.install(snapshot)
            try replica.sync()
        }
        try replica.reopen()
        try replica.commit(through: end)
        let late = try replica.beginSync()
        _ = try syncOnAnotherThread { replica.close() }
        try? late()
        try replica.reopen()
    }

    func closingInUse() throws {
        let replica = try open(at: end)
        let state = expected[end]
        do {
            let view = try replica.view()
            let seen = try holdReader(of: replica, mayWait: true) { replica.close() }
            guard seen.isError || seen == state.reads[0] else {
                throw failure("the reader saw \(state.reads[0]), and then \(seen)")
            }
            if let digest = try? view.bytesForDigest(version: version(at: end)), digest != state.digest {
                throw failure("the digest of a view has changed")
            }
        }
        log.add("read")
        guard replica.makesCopies || (try? replica.machine.withReader { _ in true }) == nil else {
            throw failure("`withReader` did not throw")
        }
        try replica.reopen()
    }

    /// Runs `work` while another thread is within a read.
    /// - Parameter mayWait: Whether `work` may wait for the reader, which then ends after a moment.
    /// - Returns: The state that the reader sees at its end.
    private func holdReader(
        of replica: StoredReplica<Machine>, mayWait: Bool = false, during work: () throws -> Void
    ) throws -> ReadResult {
        let hasBegun = Shared(false)
        let isDone = Shared(false)
        let last = Shared(ReadResult { throw ErrorText("no reader was opened") })
        log.add("open a reader on another thread")
        let machine = try replica.readable()
        let reader = WorkerThread { [suite] in
            try? machine.withReader { reader in
                _ = suite.read(from: reader)
                hasBegun.value = true
                let limit = ContinuousClock.now + .milliseconds(200)
                block { isDone.value || mayWait && .now > limit }
                last.value = suite.read(from: reader)
            }
            hasBegun.value = true
        }
        block { hasBegun.value }
        let result = Result { try work() }
        isDone.value = true
        reader.stopAndJoin()
        try result.get()
        return last.value
    }
}

/// Blocks this thread until another one has made `condition` true.
private func block(until condition: () -> Bool) {
    while !condition() { usleep(100) }
}
