import RaftCore

// Checks of commits, rollbacks and records.
extension StoredMachineTrial {
    /// The first run has made the calls. If its reads all failed, every comparison would pass.
    func transactions() throws {
        guard !loggedCommands().isEmpty, let state = expected.last?.reads.first, state.isError else { return }
        throw failure("after the last entry, reading the state gave \(state)")
    }

    func timersMoveOn() throws {
        if let stuckTimer { throw failure("100 commands of the timer left its deadline at \(stuckTimer)") }
    }

    func equalRuns() throws {
        let replica = try open()
        try replica.requireLastCommit()
        for position in 1...end {
            try replica.commit(through: position)
            try replica.requireLastCommit()
        }
    }

    func batchSizes() throws {
        try open(at: end).requireLastCommit()
        for _ in 0..<3 {
            log.clear()
            try open().finishLog()
        }
    }

    /// An entry without a command stands for each refused one.
    func refusedChangesNothing() throws {
        let replica = try open()
        for (position, entry) in entries.enumerated() {
            guard case .failure = entry.outcome, let command = entry.command else {
                try replica.apply(through: position + 1)
                continue
            }
            _ = try replica.apply(Entry(position: entry.position))
            try replica.commit()
            if let difference = expected[position + 1].difference(from: try replica.visibleState()) {
                throw failure("\(command) was refused as the last entry, and then \(difference)")
            }
        }
        try replica.commit(through: end)
        try replica.requireLastCommit()
    }

    /// A recovery commits without an entry, so these commits do too.
    func stateRecords() throws {
        let replica = try open(at: 1)
        let large = (0..<20_000).map { UInt8(truncatingIfNeeded: $0 % 251) }
        let commits: [[Int64: [UInt8]]] = [
            [0: [0], .max: [0, 255, 0], .min: [1], -1: large, 1 << 32: [2]],
            [-1: [3], .max: [], 77: []],
            [:],
            [.max: [4], .min: [], 0: large],
        ]
        for changes in commits {
            let changes = changes.sorted { $0.key < $1.key }.map { StateRecord(key: $0.key, value: $0.value) }
            log.add("change the records \(changes.map { "\($0.key): \($0.value.count) bytes" })")
            try replica.commit(changes)
            try replica.reopen()
        }
    }

    func reopening() throws {
        let replica = try open()
        try replica.reopen()
        for position in batches(to: end) {
            if random.chance(500) {
                try replica.apply(through: position)
                try replica.reopen()
            }
            try replica.commit(through: position)
            try replica.reopen()
        }
    }

    func rollingBack() throws {
        let replica = try open()
        for position in batches(to: end) where position > replica.committed {
            // The batch that is undone may be longer than the next one.
            try replica.apply(through: Int.random(in: position...end, using: &random))
            replica.rollback()
            try replica.requireLastCommit()
            try replica.commit(through: position)
            if random.chance(300) { replica.rollback() }
            try replica.requireLastCommit()
        }
        try replica.reopen()
    }
}
