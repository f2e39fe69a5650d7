import RaftCore
import RaftCrashRecorder
import RaftMemory
import RaftTesting
import TestHelpers
import Testing

@Suite("The conformance suite of storages", .serialized)
struct BrokenStorageTests {
    /// Each mistake, and the property that it breaks.
    static let table: [(ToyFault, ConformanceProperty)] = [
        (.emptyLogRejected, .newIsEmpty),
        (.noOpsDropped, .append),
        (.truncationNotWritten, .truncate),
        (.truncationOffByOne, .truncate),
        (.baseTermForgotten, .purge),
        (.pastEndIgnored, .purgePastEnd),
        (.hardStateDroppedWithEntries, .hardState),
        (.configurationsForgotten, .configurations),
        (.purgeBeforeEntries, .partsInOrder),
        (.firstHardStateWins, .batchesInOrder),
        (.pastTheUpperBound, .entryRanges),
        (.moreThanMaxBytes, .entryBytes),
        (.nothingWhenFirstIsLarge, .entryBytes),
        (.emptyInsteadOfMissing, .missingEntries),
        (.gapsAccepted, .wrongCalls),
        (.rejectedInPart, .rejectionIsWhole),
        (.unknownKindsReplaced, .unknownKinds),
        (.largeEntriesRejected, .largeEntries),
        (.manyEntriesCut, .manyEntries),
        (.sixteenthHardStateNotWritten, .randomHistories),
        (.missingDuringCommit, .concurrentReaders),
        (.notLocked, .oneOpener),
        (.fileLeftOpen, .close),
        (.recordsUnchecked, .corruption),
        (.batchesApart, .killedAtAnyCall),
        (.hardStateApart, .killedAtAnyCall),
        (.recordBeforeBody, .killedAtAnyCall),
        (.recordInTwoWrites, .powerLostAtAnyCall),
        (.createdInTwoSteps, .killedAtAnyCall),
        (.neverSynced, .powerLostAtAnyCall),
        (.syncedTooEarly, .powerLostAtAnyCall),
        (.recordNotSynced, .powerLostAtAnyCall),
        (.namesNotSynced, .powerLostAtAnyCall),
        (.pageCacheTrusted, .powerLostAfterKill),
        (.corruptionToldWhenRead, .corruption),
        (.failureSwallowed, .failedCommit),
        (.failureNotFinal, .failedCommit),
        (.memoryAheadAfterFailure, .failedCommit),
        (.failedSyncTrusted, .failedCommit),
        (.corruptionToldWhenReadAfterFailure, .corruptionAfterFailure),
        (.fullToldAsBroken, .fullDisk),
        (.reserveUsedUp, .reserve),
        (.bodiesReadFromStart, .snapshotBodies),
        (.partsServed, .unfinishedSnapshots),
        (.partsForgotten, .resumedSnapshots),
        (.otherPartContinued, .snapshotIdentity),
        (.firstSnapshotOfCommitWins, .namedSnapshots),
        (.supersededBodiesKept, .supersededSnapshots),
        (.unfinishedSnapshotsNamed, .snapshotRejections),
        (.purgeDroppedWithSnapshot, .snapshotPurge),
        (.bodyNotSynced, .snapshotCrashes),
        (.bodyRemovedTooEarly, .snapshotCrashes),
        (.snapshotApart, .snapshotCrashes),
        (.failedBodySyncRepeated, .snapshotFailures),
        (.fullBodyToldAsBroken, .snapshotFullDisk),
    ]

    static var options: StorageConformanceOptions {
        var options = StorageConformanceOptions()
        options.recorder = .systemCalls
        options.scratchFiles = ["lock"]
        // Less than usual is enough for these mistakes, and faster.
        options.maximumCommitEntries = 600
        options.largestEntry = 100_000
        options.histories = 1
        options.corruptions = 40
        options.crashedCommits = 4
        return options
    }

    /// The bytes that a storage with a reserve keeps free.
    private static let reserve = 1 << 15

    @Test("A correct storage conforms, and every property except the reserve is checked", .slow)
    func conforms() async throws {
        let report = await StorageConformance(options: Self.options) { try ToyStorage(in: $0) }.check()
        try report.requireConformance()
        #expect(report.outcomes.filter { $0.outcome != .held }.map(\.property) == [.reserve], "\(report)")
    }

    @Test("A storage that keeps a reserve for a full disk conforms (D4)")
    func conformsWithReserve() async throws {
        var options = Self.options
        options.keepsReserve = true
        let suite = StorageConformance(options: options) { try ToyStorage(in: $0, reserve: Self.reserve) }
        let properties: [ConformanceProperty] = [.append, .failedCommit, .fullDisk, .reserve, .snapshotFullDisk]
        try await suite.check(only: properties.map(\.name)).requireConformance()
    }

    @Test("The report names the property that a mistake breaks, and no property before it", .slow, arguments: table)
    func broken(fault: ToyFault, property: ConformanceProperty) async throws {
        var options = Self.options
        options.keepsReserve = fault == .reserveUsedUp
        let reserve = options.keepsReserve ? Self.reserve : 0
        let suite = StorageConformance(options: options) { try ToyStorage(in: $0, fault: fault, reserve: reserve) }
        let report = await suite.check(only: isProving ? suite.properties.names(through: property) : [property.name])
        #expect(report.failures.map(\.property) == [property], "\(report)")
        #expect(report.failures.allSatisfy { !$0.history.isEmpty }, "\(report)")
    }

    @Test("The table has every mistake, and one for every property")
    func completeness() {
        #expect(Set(Self.table.map(\.0)) == Set(ToyFault.allCases))
        #expect(Set(Self.table.map(\.1)) == Set(StorageConformance { _ in MemoryStorage() }.properties))
    }

    @Test("The history of a failure leaves out random commits that it does not need", .slow)
    func shortestHistory() async throws {
        // This storage forgets the hard state of each sixteenth commit.
        let suite = StorageConformance(options: Self.options) {
            try ToyStorage(in: $0, fault: .sixteenthHardStateNotWritten)
        }
        let report = await suite.check(only: ["random-histories"])
        let failure = try #require(report.failures.first)
        let commits = failure.history.count { $0.hasPrefix("commit") }
        #expect((16...20).contains(commits), "of \(suite.options.historyLength) commits 16 are needed: \(failure)")
    }

    @Test("The history of a failure has no attempts on copies of the storage")
    func attempts() async throws {
        let suite = StorageConformance(options: Self.options) {
            try ToyStorage(in: $0, fault: .failedBodySyncRepeated)
        }
        let report = await suite.check(only: ["snapshot-failures"])
        let failure = try #require(report.failures.first)
        #expect(failure.history.count { $0.contains("the snapshot") } == 1, "\(failure)")
    }

    @Test("A broken property does not end the run, unless it is the first one, which the others need", .slow)
    func goesOn() async throws {
        let suite = StorageConformance(options: Self.options) { try ToyStorage(in: $0, fault: .moreThanMaxBytes) }
        let report = await suite.check()
        #expect(report.outcomes.map(\.property) == suite.properties)
        #expect(report.failures.map(\.property) == [.entryBytes], "\(report)")
        #expect("\(report)".contains("BROKEN   entry-bytes"))

        let useless = await StorageConformance { _ in throw StorageError(.io, "there is no disk") }.check()
        #expect(useless.failures.count == 1)
        #expect(useless.failures.first?.message.contains("there is no disk") == true)
    }

    @Test("The storage in memory conforms, apart from the properties of files")
    func memory() async throws {
        var options = StorageConformanceOptions()
        options.keepsFiles = false
        try await StorageConformance(options: options) { _ in MemoryStorage() }.check().requireConformance()
    }
}
