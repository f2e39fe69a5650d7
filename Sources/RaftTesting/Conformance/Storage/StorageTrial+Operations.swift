import RaftCore
import RaftMembership

extension StorageTrial {
    private typealias Samples = StorageSamples

    func newIsEmpty() throws {
        try check("when new")
        try reopen()
        try check("when new and reopened")
        try commitAndCheck("a commit of nothing")
        try commitAndCheck("an empty batch", StorageBatch())
    }

    func append() throws {
        try commitAndCheck("the first entry", StorageBatch(entries: Samples.commands(1, 1)))
        try commitAndCheck("five more", StorageBatch(entries: Samples.commands(2, 5)))
        try commitAndCheck("a later term", StorageBatch(entries: Samples.commands(7, 3, term: 4, size: 0)))
        try commitAndCheck("a no-op", StorageBatch(entries: Samples.entry(.noOp, at: 10, term: 5)))
        for index in 11...40 {
            try commit(StorageBatch(entries: Samples.commands(LogIndex(UInt64(index)), 1, term: 5)))
        }
        try check("after thirty single entries")
        try reopen()
        try check("after thirty single entries and reopening")
    }

    func truncate() throws {
        try commit(StorageBatch(entries: Samples.commands(1, 10)))
        try commit(StorageBatch(entries: Samples.commands(11, 10, term: 2)))
        try commitAndCheck("truncating within a batch", StorageBatch(truncateAfter: 15))
        try commitAndCheck("truncating at a batch", StorageBatch(truncateAfter: 10))
        try commitAndCheck("truncating after the end", StorageBatch(truncateAfter: 10))
        try commitAndCheck(
            "replacing the truncated entries",
            StorageBatch(entries: Samples.commands(11, 4, term: 3, size: 77)))
        try commitAndCheck("truncating everything", StorageBatch(truncateAfter: 0))
        try commitAndCheck("starting again", StorageBatch(entries: Samples.commands(1, 2, term: 9)))
    }

    func purge() throws {
        try commit(StorageBatch(entries: Samples.commands(1, 10)))
        try commit(StorageBatch(entries: Samples.commands(11, 10, term: 2)))
        try commitAndCheck("purging", StorageBatch(purgeThrough: LogID(term: 1, index: 4)))
        try commitAndCheck("purging again", StorageBatch(purgeThrough: LogID(term: 2, index: 13)))
        try commitAndCheck("purging what is purged", StorageBatch(purgeThrough: LogID(term: 1, index: 5)))
        try commitAndCheck("truncating to the base", StorageBatch(truncateAfter: 13))
        try commitAndCheck("entries after the base", StorageBatch(entries: Samples.commands(14, 6, term: 3)))
        try commitAndCheck("purging everything", StorageBatch(purgeThrough: LogID(term: 3, index: 19)))
        try commitAndCheck("entries after an empty log", StorageBatch(entries: Samples.commands(20, 6, term: 3)))
    }

    func purgePastEnd() throws {
        try commitAndCheck("a position in an empty log (S10)", StorageBatch(purgeThrough: LogID(term: 3, index: 50)))
        try commitAndCheck("entries after it", StorageBatch(entries: Samples.commands(51, 5, term: 3)))
        try commitAndCheck(
            "a position past the end (S10)",
            StorageBatch(purgeThrough: LogID(term: 4, index: 1_000_000_000_000)))
        try commitAndCheck("entries after that", StorageBatch(entries: Samples.commands(1_000_000_000_001, 5, term: 4)))
    }

    func hardState() throws {
        try commitAndCheck("a hard state alone", StorageBatch(hardState: Samples.hardState(1)))
        try commitAndCheck("another", StorageBatch(hardState: Samples.hardState(2, start: 9)))
        try commitAndCheck(
            "one with entries",
            StorageBatch(entries: Samples.commands(1, 3), hardState: Samples.hardState(3)))
        try commitAndCheck("entries without one", StorageBatch(entries: Samples.commands(4, 3)))
        try commitAndCheck(
            "one with a truncation",
            StorageBatch(truncateAfter: 2, hardState: Samples.hardState(4, commitHint: 2)))
        try commitAndCheck(
            "one with a purge",
            StorageBatch(purgeThrough: LogID(term: 1, index: 2), hardState: Samples.hardState(5)))
        let bare = HardState(member: Member(id: Samples.member.id, incarnation: .init(.max)), startCounter: .max)
        try commitAndCheck("one without a cluster or a vote", StorageBatch(hardState: bare))
    }

    func configurations() throws {
        let one = try Samples.configuration(1, term: 1, voters: [1])
        try commitAndCheck("a configuration", StorageBatch(entries: one))
        let three = try Samples.configuration(5, term: 2, voters: [1, 2, 3])
        try commitAndCheck(
            "another among commands",
            StorageBatch(entries: .joining([Samples.commands(2, 3), three, Samples.commands(6, 2, term: 2)])))
        try commitAndCheck("purging the first", StorageBatch(purgeThrough: LogID(term: 1, index: 3)))
        try commitAndCheck("truncating the second (M2)", StorageBatch(truncateAfter: 4))
    }

    func partsInOrder() throws {
        try commit(StorageBatch(entries: Samples.commands(1, 10)))
        try commitAndCheck(
            "a truncation with what replaces it",
            StorageBatch(truncateAfter: 6, entries: Samples.commands(7, 8, term: 2)))
        try commitAndCheck(
            "entries with a purge that covers some of them",
            StorageBatch(entries: Samples.commands(15, 5, term: 2), purgeThrough: LogID(term: 2, index: 17)))
        try commitAndCheck(
            "all four parts",
            StorageBatch(
                truncateAfter: 18, entries: Samples.commands(19, 9, term: 3),
                purgeThrough: LogID(term: 3, index: 20), hardState: Samples.hardState(3)))
        try commitAndCheck(
            "entries with a purge past all of them",
            StorageBatch(
                truncateAfter: 20, entries: Samples.commands(21, 3, term: 4),
                purgeThrough: LogID(term: 6, index: 90)))
    }

    func batchesInOrder() throws {
        try commitAndCheck(
            "appending, truncating and appending in one commit",
            StorageBatch(entries: Samples.commands(1, 8), hardState: Samples.hardState(1)),
            StorageBatch(truncateAfter: 3, hardState: Samples.hardState(2)),
            StorageBatch(entries: Samples.commands(4, 2, term: 2, size: 9), hardState: Samples.hardState(3)))
        try commitAndCheck(
            "purging and appending in one commit",
            StorageBatch(purgeThrough: LogID(term: 2, index: 40)),
            StorageBatch(entries: Samples.commands(41, 2, term: 3)),
            StorageBatch(truncateAfter: 41))
    }
}
