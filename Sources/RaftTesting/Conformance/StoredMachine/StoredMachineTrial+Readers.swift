import RaftCore
import RaftPlatform

// Checks of readers on other threads (rule C13).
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
        let read = { [suite, log, machine = replica.machine] in
            log.add("read on another thread")
            WorkerThread { found.value = suite.reads(of: machine) }.stopAndJoin()
        }
        func requireState(at position: Int) throws {
            guard let difference = found.value?.difference(from: expected[position].reads) else { return }
            throw failure("while the last commit ended at entry \(position), \(difference)")
        }
        let ends = batches(to: end)
        for position in 1...end {
            try replica.apply(through: position)
            read()
            try requireState(at: replica.committed)
            if ends.contains(position) { try replica.commit() }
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
        let reader = WorkerThread { [suite, machine = replica.machine] in
            while !isDone.value {
                for (place, read) in suite.reads(of: machine).enumerated()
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
        guard (try? replica.machine.withReader { _ in true }) == nil else {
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
        let reader = WorkerThread { [suite, machine = replica.machine] in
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
