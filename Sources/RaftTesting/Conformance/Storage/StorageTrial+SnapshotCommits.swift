import RaftCore
import RaftMembership

/// Snapshots in commits.
extension StorageTrial {
    private typealias Samples = StorageSamples

    func namedSnapshots() throws {
        try startWithSnapshots()
        let first = try Samples.snapshot(at: 20)
        try write(first)
        try commitAndCheck("a snapshot", StorageBatch(snapshot: first))
        let second = try Samples.snapshot(at: 40)
        try write(second)
        try commitAndCheck(
            "a later one with a hard state",
            StorageBatch(snapshot: second, hardState: Samples.hardState(5)))
        let same = try Samples.snapshot(at: 40, size: 700)
        try write(same)
        try commitAndCheck("another of the same position", StorageBatch(snapshot: same))
        let third = try Samples.snapshot(at: 50)
        let fourth = try Samples.snapshot(at: 70)
        try write(fourth)
        try write(third)
        try commitAndCheck("two in one commit", StorageBatch(snapshot: third), StorageBatch(snapshot: fourth))
        try commitAndCheck(
            "entries and a hard state afterwards",
            StorageBatch(entries: Samples.commands(101, 3, term: 6), hardState: Samples.hardState(6)))
    }

    func supersededSnapshots() throws {
        try startWithSnapshots()
        let first = try Samples.snapshot(at: 20)
        try write(first)
        try commit(StorageBatch(snapshot: first))
        try checkSupersededReader(first)
        // A later body that is finished already stays.
        let third = try Samples.snapshot(at: 60)
        let fourth = try Samples.snapshot(at: 80)
        try write(fourth)
        try write(third)
        try commit(StorageBatch(snapshot: third))
        try commit(StorageBatch(snapshot: fourth))
        try expectSuperseded(third)
        try check("after several snapshots")
        try reopen()
        try expectMissing(third, "that a later one replaced before a restart")
        try check("after several snapshots and reopening")
    }

    private func checkSupersededReader(_ first: Snapshot) throws {
        let second = try Samples.snapshot(at: 40)
        guard let reader = try storage.snapshots?.open(first.id) else { return }
        try write(second)
        // A finished body changes nothing before a commit names it.
        try check("when a later snapshot is finished and not named")
        try commit(StorageBatch(snapshot: second))
        guard try reader.read(at: 0, count: Int(first.size)) == Samples.body(of: first.id) else {
            throw failure("an open reader cannot read its body any more after a new snapshot")
        }
        try expectSuperseded(first)
    }

    /// Checks that the body of a former snapshot is gone. A storage with a write-ahead log removes it only after it has
    /// copied the commit, which a query for free space makes it do.
    private func expectSuperseded(_ snapshot: Snapshot) throws {
        _ = try storage.hasSpace(forEntries: 0)
        try expectMissing(snapshot, "that a later one replaced")
    }

    func snapshotRejections() throws {
        try startWithSnapshots()
        let below = try Samples.snapshot(at: 2)
        try commit(StorageBatch(purgeThrough: LogID(term: 2, index: 3)))
        try write(below)
        try expectRejection("a snapshot below the base", StorageBatch(snapshot: below))

        let first = try Samples.snapshot(at: 20)
        let second = try Samples.snapshot(at: 40)
        try expectRejection(
            "naming a snapshot without a body",
            StorageBatch(snapshot: first, hardState: Samples.hardState(7)))
        _ = try storage.snapshots?.resume(second)
        try expectRejection(
            "naming a snapshot of which a part is there",
            StorageBatch(snapshot: second, purgeThrough: LogID(term: 2, index: 5)))
        try write(second)
        try commit(StorageBatch(snapshot: second))

        try write(first)
        try expectRejection(
            "a snapshot of an earlier position",
            StorageBatch(snapshot: first, hardState: Samples.hardState(7)))
        try expectRejection(
            "a purge past the snapshot",
            StorageBatch(purgeThrough: LogID(term: 2, index: 41), hardState: Samples.hardState(7)))
        let third = try Samples.snapshot(at: 60)
        try write(third)
        try expectRejection(
            "a purge past the snapshot beside it",
            StorageBatch(snapshot: third, purgeThrough: LogID(term: 2, index: 61)))
        try write(third)
        try expectRejection(
            "a commit whose last batch has an unfinished snapshot",
            StorageBatch(snapshot: third, purgeThrough: third.last, hardState: Samples.hardState(7)),
            StorageBatch(snapshot: try Samples.snapshot(at: 80)))
        try write(third)
        try commitAndCheck(
            "what follows rejected commits",
            StorageBatch(entries: Samples.commands(101, 1, term: 3), snapshot: third))
    }

    func snapshotPurge() throws {
        try startWithSnapshots()
        try commitNaming("a snapshot that leaves a tail", at: 40)
        try commitAndCheck("entries after the tail", StorageBatch(entries: Samples.commands(101, 5, term: 2)))
        try commitNaming("one at the end of the log (S10)", at: 105)
        try commitAndCheck("entries after that", StorageBatch(entries: Samples.commands(106, 5, term: 3)))
        try commitNaming("one past the end of the log (S10)", at: 500, term: 4)
        try commitAndCheck("entries after that", StorageBatch(entries: Samples.commands(501, 5, term: 4)))
        try commitNaming("one with a truncation (S2)", at: 1_000_000_000_000, term: 9, truncateAfter: 500)
        try commitAndCheck("entries after that", StorageBatch(entries: Samples.commands(1_000_000_000_001, 5, term: 9)))

        let empty = try another()
        defer { empty.close() }
        try empty.commitNaming("a snapshot of an empty log (S10)", at: 70, term: 3)
        try empty.commitAndCheck("entries after it", StorageBatch(entries: Samples.commands(71, 5, term: 3)))
        try empty.commitAndCheck("truncating all of them", StorageBatch(truncateAfter: 70))
    }

    /// Writes a snapshot, and commits it together with a purge of the entries that it covers.
    private func commitNaming(
        _ what: String, at index: LogIndex, term: Term = 2, truncateAfter: LogIndex? = nil
    ) throws {
        let snapshot = try Samples.snapshot(at: index, term: term)
        try write(snapshot, asReceived: term > 2)
        try commitAndCheck(
            what,
            StorageBatch(
                truncateAfter: truncateAfter, snapshot: snapshot, purgeThrough: snapshot.last,
                hardState: Samples.hardState(term)))
    }
}
