public import RaftCore
import RaftPlatform

/// Tests a storage, including its behaviour under corruption, crashes and I/O errors.
///
/// The suite covers every operation, reopening after each, limits, misuse, reads during commits, corruption, crashes at
/// any system call, and system calls that fail.
///
/// ```swift
/// let suite = StorageConformance { directory in try MyStorage(at: directory) }
/// try await suite.check().requireConformance()
/// ```
///
/// Crashes and failed calls need a recorder: link `RaftCrashRecorder` into the test, and set `options.recorder` to
/// `.systemCalls`.
public struct StorageConformance: Sendable {
    /// The capabilities of the storage, and how thoroughly the suite tests it.
    public var options: StorageConformanceOptions
    let open: @Sendable (String) throws -> any LogStorage

    /// Creates the suite for a storage.
    ///
    /// - Parameter open: Opens the storage of node 1 in a directory, which exists. Called again for the same directory
    ///   after the storage there was closed, and for copies of it as a crash leaves them.
    public init(
        options: StorageConformanceOptions = StorageConformanceOptions(),
        open: @escaping @Sendable (_ directory: String) throws -> any LogStorage
    ) {
        self.options = options
        self.open = open
    }

    /// All properties, in the order in which they are checked.
    package var properties: [ConformanceProperty] { Self.checks.map(\.property) }

    /// Checks every property, the simple ones first, and continues after a failure.
    /// - Parameter names: The names of the properties to check; nil for all.
    public func check(only names: [String]? = nil) async -> ConformanceReport {
        await ConformanceReport(
            of: "storage", seed: options.seed, properties, only: names
        ) { property in
            guard let check = Self.checks.first(where: { $0.property == property }) else { return }
            try await WorkerThread.run {
                let trial = try StorageTrial(property, options: options, open: open)
                defer { trial.close() }
                try check.run(trial)
            }
        }
    }

    private static let checks: [(property: ConformanceProperty, run: @Sendable (StorageTrial) throws -> Void)] = [
        (.newIsEmpty, { try $0.newIsEmpty() }),
        (.append, { try $0.append() }),
        (.truncate, { try $0.truncate() }),
        (.purge, { try $0.purge() }),
        (.purgePastEnd, { try $0.purgePastEnd() }),
        (.hardState, { try $0.hardState() }),
        (.configurations, { try $0.configurations() }),
        (.partsInOrder, { try $0.partsInOrder() }),
        (.batchesInOrder, { try $0.batchesInOrder() }),
        (.entryRanges, { try $0.entryRanges() }),
        (.entryBytes, { try $0.entryBytes() }),
        (.missingEntries, { try $0.missingEntries() }),
        (.wrongCalls, { try $0.wrongCalls() }),
        (.rejectionIsWhole, { try $0.rejectionIsWhole() }),
        (.unknownKinds, { try $0.unknownKinds() }),
        (.largeEntries, { try $0.largeEntries() }),
        (.manyEntries, { try $0.manyEntries() }),
        (.snapshotBodies, { try $0.snapshotBodies() }),
        (.unfinishedSnapshots, { try $0.unfinishedSnapshots() }),
        (.resumedSnapshots, { try $0.resumedSnapshots() }),
        (.snapshotIdentity, { try $0.snapshotIdentity() }),
        (.namedSnapshots, { try $0.namedSnapshots() }),
        (.supersededSnapshots, { try $0.supersededSnapshots() }),
        (.snapshotRejections, { try $0.snapshotRejections() }),
        (.snapshotPurge, { try $0.snapshotPurge() }),
        (.randomHistories, { try $0.randomHistories() }),
        (.concurrentReaders, { try $0.concurrentReaders() }),
        (.oneOpener, { try $0.oneOpener() }),
        (.close, { try $0.closing() }),
        (.corruption, { try $0.corruption() }),
        (.killedAtAnyCall, { try $0.crashes(.killed) }),
        (.powerLostAtAnyCall, { try $0.crashes(.powerLost) }),
        (.powerLostAfterKill, { try $0.crashes(.powerLostAfterKill) }),
        (.failedCommit, { try $0.failedCommits() }),
        (.corruptionAfterFailure, { try $0.corruptionAfterFailure() }),
        (.fullDisk, { try $0.fullDisk() }),
        (.reserve, { try $0.reserve() }),
        (.snapshotCrashes, { try $0.snapshotCrashes() }),
        (.snapshotFailures, { try $0.snapshotFailures() }),
        (.snapshotFullDisk, { try $0.snapshotFullDisk() }),
    ]
}
