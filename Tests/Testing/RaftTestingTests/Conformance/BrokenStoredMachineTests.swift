import RaftCore
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

@Suite("The conformance suite of stored state machines")
struct BrokenStoredMachineTests {
    /// Each mistake, the property that it breaks, and a part of the message.
    static let table: [(StoredFault, ConformanceProperty, String)] = [
        (.throwsAnything, .transactions, "`apply` threw"),
        (.losesFirstCommand, .transactions, "TransactionLost"),
        (.noSnapshots, .transactions, "`snapshot` returned nil"),
        (.readsFail, .transactions, "reading the state gave the error"),
        (.randomDigest, .equalRuns, "`writeForDigest`"),
        (.randomAnswer, .equalRuns, "the answer to query 1"),
        (.outputByBatch, .batchSizes, "the command gave"),
        (.digestByBatch, .batchSizes, "`writeForDigest`"),
        (.timerByBatch, .batchSizes, "the timer is"),
        (.refusedCounts, .refusedChangesNothing, "was refused"),
        (.keepsDeletedRecords, .stateRecords, "returned 0 bytes"),
        (.truncatesKeys, .stateRecords, "returned nothing"),
        (.openForgetsTimer, .reopening, "the timer is none"),
        (.closeCommits, .reopening, "after entry"),
        (.rollbackKeepsState, .rollingBack, ""),
        (.rollbackKeepsTimer, .rollingBack, "the timer is"),
        (.rollbackKeepsMigration, .rollingBack, ""),
        (.installKeepsRecords, .installing, "for the record"),
        (.installForgetsTimer, .installing, "the timer is none"),
        (.installChangesDigest, .installing, "`writeForDigest`"),
        (.installIgnoresEnd, .installing, "without the last 1 bytes"),
        (.installsBeforeEnd, .failedInstall, ""),
        (.installSwallowsErrors, .failedInstall, "`install` returned"),
        (.lazyView, .viewsStay, "the digest of a view has changed"),
        (.installChangesViews, .viewsStay, "the digest of a view has changed"),
        (.readerSeesTransaction, .readersSeeCommits, "the state is"),
        (.answerSeesTransaction, .readersSeeCommits, "the answer to query"),
        (.installClearsFirst, .readersSeeCommits, "the state is [0, 0]"),
        (.commitInTwoSteps, .readersSeeCommits, "which no commit has"),
        (.liveReader, .readersStay, "the reader saw"),
        (.commitWaitsForReaders, .readersStay, "did not complete"),
        (.copyIsOriginal, .storedCopies, "in the copy of entry"),
        (.copiesOnlyAtFirst, .storedCopies, "always or never"),
        (.installChangesCopies, .storedCopies, "the state is []"),
        (.lateSyncWritesOldState, .waitingForSync, "for the record"),
        (.syncSavesTransaction, .powerCuts, "the records are those of entry"),
        (.problemInTwoLines, .metrics, "must be one line"),
        (.temporaryHasState, .temporaryMachine, "after entry 0"),
        (.temporaryChangesOriginal, .temporaryMachine, "returned nothing"),
        (.temporaryStays, .temporaryMachine, "accounts.temporary is left"),
        (.temporaryFindsLeftovers, .temporaryMachine, "has records"),
        (.readsAfterClose, .closingInUse, "did not throw"),
        (.closeEmptiesReaders, .closingInUse, "and then []"),
        (.renamesUnsynced, .powerCuts, "power lost"),
        (.writesInPlace, .powerCuts, "killed"),
        (.recordsAfterState, .powerCuts, "the records are those of entry"),
        (.syncDoesNothing, .powerCuts, "was synced"),
        (.syncsOnlyOwnCommits, .syncAfterKill, "the state went back"),
        (.fullIsIOError, .stateOnFullDisk, "expected the code `full`"),
        (.fullIsRefusal, .stateOnFullDisk, "the disk is full"),
        (.showsUnwritten, .stateOnFullDisk, ""),
        (.syncIgnoresErrors, .stateOnFailingDisk, "the sync returned"),
        (.stuckTimer, .timersMoveOn, "100 commands"),
        (.ignoresChecksum, .corruptState, "set `options.hasChecksums` to false"),
        (.corruptFileIsEmpty, .corruptState, "`open` returned other records"),
        (.corruptionIsIOError, .corruptState, "not with the code `corrupt`"),
        (.installKeepsCorruption, .corruptState, "still set after an install"),
        (.readHidesCorruption, .corruptState, "the state is the error"),
        (.corruptValueIsEmpty, .corruptState, "the state is []"),
        (.digestHidesCorruption, .corruptState, "`writeForDigest` threw"),
        (.sendsCorruption, .corruptState, "the snapshot is corrupt"),
        (.corruptionIsRefusal, .corruptState, "the command gave"),
    ]

    private static func suite(_ fault: StoredFault? = nil, makesCopies: Bool = false) -> StoredStateMachineConformance<
        FileAccounts
    > {
        var options = StoredStateMachineConformanceOptions()
        options.commands = 16
        options.recorder = .systemCalls
        if fault == .commitWaitsForReaders { options.timeout = .milliseconds(500) }
        return StoredStateMachineConformance(
            options: options, make: { FileAccounts(at: $0 + "/accounts", fault, makesCopies: makesCopies) },
            command: { random in .add(account: random.index(below: 3), amount: .random(in: -6...9, using: &random)) },
            queries: [1, 3], state: { $0.balances() })
    }

    @Test(
        "A correct state machine conforms, and every property is checked (C5, C13, C14, C18)", arguments: [false, true])
    func conforms(makesCopies: Bool) async throws {
        for seed in 1...(isProving ? 20 : 1) as ClosedRange<UInt64> {
            var suite = Self.suite(makesCopies: makesCopies)
            suite.options.seed = seed
            let report = await suite.check()
            #expect(report.outcomes.allSatisfy { $0.outcome == .held }, "\(report)")
        }
    }

    @Test("The report names the property that a mistake breaks", .slow, arguments: table)
    func broken(fault: StoredFault, property: ConformanceProperty, message: String) async throws {
        let report = await Self.suite(fault).check(only: [property.name])
        let failure = try #require(report.failures.first, "\(report)")
        #expect(message.isEmpty || failure.message.contains(message), "\(failure)")
        #expect(!failure.message.contains("unexpected error"), "\(failure)")
    }

    /// Its encoder is not the inverse of its decoder, whose errors differ each time.
    private struct BrokenCodec: StateMachine, Codable {
        func apply(_ command: Int, at entry: EntryPosition) {}
        static func encodeCommand(_ command: Int, into bytes: inout [UInt8]) { bytes.append(UInt8(command % 100)) }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) throws -> Int {
            guard let byte = bytes.first else { throw CommandRefused("attempt \(Int.random(in: 0...Int.max))") }
            return Int(byte) + 1
        }
    }

    static let codecProperties: [ConformanceProperty] = [.commandCodec, .decoding]

    @Test("The report names the property that a mistake in the codec breaks", arguments: codecProperties)
    func brokenCodec(property: ConformanceProperty) async {
        let report = await StoredStateMachineConformance(
            make: { StoredValue(BrokenCodec(), in: $0) }, command: { _ in 1 }, state: { _ in 0 }
        ).check(only: [property.name])
        #expect(report.failures.map(\.property) == [property], "\(report)")
        #expect(!"\(report)".contains("unexpected error"), "\(report)")
    }

    @Test("The table has every mistake, and every property has one")
    func completeness() {
        #expect(Set(Self.table.map(\.0)) == Set(StoredFault.allCases))
        let planted = Self.table.map(\.1) + Self.codecProperties + [FormerReleaseTests.storedProperty]
        #expect(Set(planted) == Set(Self.suite().upgrading { FileAccounts(at: $0) }.properties))
    }

    @Test("A failure has a short history")
    func shortHistory() async throws {
        let report = await Self.suite(.rollbackKeepsTimer).check(only: ["rollback"])
        let history = try #require(report.failures.first?.history)
        #expect(history.last == "roll back" && history.count { $0.hasPrefix("apply add") } == 1, "\(report)")
    }

    @Test("A state machine that declares that it has no checksums conforms, and the report says so (C18)")
    func withoutChecksums() async {
        var suite = Self.suite(.ignoresChecksum)
        suite.options.hasChecksums = false
        let report = await suite.check(only: ["corruption"])
        #expect(report.isConforming, "\(report)")
        #expect(report.skipped == ["corruption: the state machine has no checksums"])
    }

    @Test("Without a recorder, crashes and faults are skipped")
    func withoutRecorder() async throws {
        var suite = Self.suite()
        suite.options.recorder = nil
        let report = await suite.check()
        #expect(report.isConforming && report.skipped.count == 4, "\(report)")
    }
}
