package import RaftClient
package import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// Keeps an archive up to date. One task fetches entries, one takes full backups and prunes, and one tells the leader
/// what is on disk.
///
/// The first two have their own threads and clients, so that no entry waits for a backup. The process may end at any
/// moment.
package final class Archiver: Sendable {
    package struct Options: Sendable {
        var directory: String
        /// The time between two full backups, in milliseconds.
        var period: UInt64
        /// The number of full backups, and of periods, that are retained.
        var keep: Int
        var storesEntries: Bool

        package init(directory: String, period: UInt64, keep: Int, storesEntries: Bool) {
            self.directory = directory
            self.period = period
            self.keep = keep
            self.storesEntries = storesEntries
        }
    }

    /// An event for the operator. The archiver continues after each one.
    package enum Event: Sendable {
        case progress(String)
        case warning(String)
        /// A request for entries has failed, and is retried. Reported at most once a minute.
        case waitingForLeader(RaftError)
    }

    /// The state that the tasks share.
    private struct Shared {
        var schedule: BackupSchedule
        /// The last position in the archive, in entries or a full backup.
        var end = LogID.zero
        /// An index up to which only pulses follow `end`, so that the archive has the state there (rule H5).
        var unchangedThrough = LogIndex.zero
        /// Whether the entries that waited at the start are fetched or lost. A backup would purge them from the log.
        var hasCaughtUp = false
        /// Whether the existing files have been checked, and the last index of the last record that this run has added.
        /// Nothing is reported before both, so that a crash loop does not withdraw its failure at each start.
        var isChecked = false
        var stored: LogIndex?
        /// The last index that a restore is known to reach. It is updated for each report.
        var restorable = LogIndex.zero
        /// The reason why the last full backup has failed.
        var failure: String?
        /// The reason why the next record waits.
        var obstacle: String?
    }

    private static let pause = Duration.milliseconds(250)
    /// The time between two empty records.
    private static let quietTime = Duration.seconds(10)

    private let options: Options
    private let entryClient: RaftClient
    private let backupClient: RaftClient
    private let report: @Sendable (Event) -> Void
    private let shared: Mutex<Shared>

    /// Creates an archiver. It opens nothing yet.
    /// - Parameter report: Receives the events. Several tasks call it, possibly at the same time.
    package init(
        _ options: Options, entryClient: RaftClient, backupClient: RaftClient,
        report: @escaping @Sendable (Event) -> Void
    ) {
        self.options = options
        self.entryClient = entryClient
        self.backupClient = backupClient
        self.report = report
        shared = Mutex(Shared(schedule: BackupSchedule(period: options.period)))
    }

    /// The wall clock, in milliseconds since 1970.
    package static var now: UInt64 { WallClock.nanoseconds() / 1_000_000 }

    /// Runs until an error that waiting does not cure.
    /// - Throws: `ArchiverError`, `StorageError`, or `CancellationError`.
    package func run() async throws {
        while true {
            let page = try await fetch(from: .zero)
            shared.withLock { $0 = Shared(schedule: BackupSchedule(period: options.period)) }
            if options.storesEntries, page.retained < 100_000 {
                report(.warning("raft.logRetained is \(page.retained), so gaps are likely: set it to 1000000"))
            }
            do {
                try await archive(page.cluster)
            } catch let error as StorageError where error.code == .locked {
                // The archiver that has the directory reports on it.
                throw error
            } catch {
                let reason = (error as? ArchiverError)?.message ?? (error as? StorageError)?.message
                shared.withLock { $0.failure = reason.map { "it has stopped: \($0)" } }
                if reason != nil { await sendReport(on: page.cluster) }
                throw error
            }
        }
    }

    /// Writes the archive of a cluster, and returns when another cluster answers, as after a restore.
    private func archive(_ cluster: ClusterID) async throws {
        let writer = try ArchiveWriter(in: options.directory, for: cluster) { [report] in report(.warning($0)) }
        report(.progress("archiving to \(writer.path)"))
        let follower = try resume(ArchiveFolder(writer.path))
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask(executorPreference: ThreadExecutor(name: "raft-entries")) {
                try await self.storeEntries(with: follower, in: writer)
            }
            group.addTask(executorPreference: ThreadExecutor(name: "raft-backups")) {
                try await self.storeBackups(in: writer)
            }
            group.addTask {
                while true {
                    let hasStarted = self.shared.withLock {
                        $0.isChecked && ($0.stored != nil || $0.obstacle != nil || !self.options.storesEntries)
                    }
                    if hasStarted { await self.sendReport(on: cluster) }
                    try await Task.sleep(for: hasStarted ? .seconds(1) : Self.pause)
                }
            }
            try await group.next()
            group.cancelAll()
        }
    }

    /// Finds the end of the archive, and returns a follower that resumes there.
    private func resume(_ folder: ArchiveFolder) throws -> LogFollower {
        if folder.backups.isEmpty, try ArchiveFolder.folders(in: options.directory).count > 1 {
            report(
                .warning(
                    "cluster \(folder.cluster) is new, and \(options.directory) has the archive of another one: unless "
                        + "you have restored or recovered it, the nodes have lost their data, so restore that archive"))
        }
        let last = try folder.lastEntry { report(.warning($0)) }
        let backup = folder.backups.compactMap { try? folder.openBackup(at: $0).header.snapshot.last }.last
        shared.withLock {
            $0.end = max(last?.id(at: 0) ?? .zero, backup ?? .zero)
            $0.hasCaughtUp = !options.storesEntries
        }
        // The last file may begin after a gap, and have no entry yet. Files must not overlap.
        let next = folder.files.last.map { max($0, last?.lastIndex.next ?? $0) }
        return LogFollower(last: last, next: next ?? backup?.index.next)
    }

    /// Tells the leader what can be restored. An error is ignored, because the request for entries meets it too.
    private func sendReport(on cluster: ClusterID) async {
        let call = shared.withLock { shared in
            let end = max(shared.end.index, shared.unchangedThrough)
            let reach = shared.schedule.reachesEnd ? end : shared.schedule.backupIndex
            shared.restorable = max(shared.restorable, reach)
            guard options.storesEntries else { return ReportArchive(cluster: cluster, failure: shared.failure) }
            return ReportArchive(
                cluster: cluster, stored: shared.stored, restorable: shared.restorable,
                failure: shared.failure ?? shared.obstacle)
        }
        _ = try? await entryClient.call(call)
    }

    // MARK: Entries

    /// Appends records, and returns when another cluster answers.
    private func storeEntries(with follower: LogFollower, in writer: ArchiveWriter) async throws {
        var follower = follower
        var nextEmptyRecord = ContinuousClock.now
        var lastTime: UInt64 = 0
        while true {
            let end = shared.withLock { $0.end }
            let page = try await fetch(from: options.storesEntries ? follower.wanted : .zero)
            guard page.cluster == writer.cluster else { return }
            switch options.storesEntries ? try follower.handle(page, end: end) : .wait {
            case .wait: break
            case .ask: continue
            case .gap(let lost):
                report(
                    .warning(
                        "gap: entries \(lost.lowerBound) to \(lost.upperBound) were compacted before they were "
                            + "archived, and only a later full backup covers them: raise raft.logRetained"))
                shared.withLock {
                    $0.schedule.recordGap(through: lost.upperBound)
                    $0.hasCaughtUp = true
                }
                nextEmptyRecord = .now
                continue
            case .store(let entries, let first):
                if entries.isEmpty {
                    shared.withLock { [fetched = follower.lastFetched] in $0.unchangedThrough = fetched }
                }
                guard !entries.isEmpty || .now >= nextEmptyRecord else { break }
                // The clock is read after the answer, so that no entry is later than its record.
                let record = ArchiveRecord(time: Self.now, firstIndex: first, entries: entries)
                if record.time + ArchiveCheck.clockTolerance < exchange(&lastTime, with: record.time) {
                    report(.warning("the clock has stepped back before entry \(first), so --until may be ambiguous"))
                }
                try await append(record, to: writer)
                nextEmptyRecord = .now + Self.quietTime
                let hasMore = follower.lastFetched < page.commitIndex
                shared.withLock {
                    $0.stored = record.lastIndex
                    $0.schedule.recordSwitches(in: record)
                    if !entries.isEmpty { $0.end = max($0.end, entries.id(at: entries.count - 1)) }
                    if !hasMore { $0.hasCaughtUp = true }
                }
                if hasMore { continue }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// Appends a record. On a full disk it waits for readers that prevent pruning, and takes a full backup if the
    /// entries after the last one must go.
    private func append(_ record: ArchiveRecord, to writer: ArchiveWriter) async throws {
        defer { shared.withLock { $0.obstacle = nil } }
        var hasBackedUp = false
        while true {
            do {
                return try writer.append(record)
            } catch let error as StorageError where error.code == .locked {
                let isNew = shared.withLock { exchange(&$0.obstacle, with: error.message) == nil }
                if isNew { report(.warning(error.message)) }
                try await Task.sleep(for: Self.pause)
            } catch let error as StorageError where error.code == .full && !hasBackedUp {
                hasBackedUp = true
                guard (try? await storeBackup(in: writer)) != nil else { throw error }
            }
        }
    }

    /// Asks until a leader answers.
    private func fetch(from index: LogIndex) async throws -> LogPage {
        // A request may take long on a slow link, so its timeout would report an outage too late.
        let warning = Task { [report] in
            try await Task.sleep(for: .seconds(5))
            report(.warning("no leader has answered for 5 seconds: check the endpoints and that the nodes run"))
        }
        defer { warning.cancel() }
        var lastReport: ContinuousClock.Instant?
        while true {
            do {
                let page = try await entryClient.entries(from: index)
                warning.cancel()
                let hasWarned = (try? await warning.value) != nil
                if hasWarned || lastReport != nil {
                    report(.progress("a leader is reachable again"))
                }
                return page
            } catch {
                try Task.checkCancellation()
                guard !error.isRejection, error.code != .notSupported else { throw ArchiverError.requestFailed(error) }
                if lastReport.map({ .now - $0 >= .seconds(60) }) ?? true {
                    report(.waitingForLeader(error))
                    lastReport = .now
                }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    // MARK: Full backups

    private func storeBackups(in writer: ArchiveWriter) async throws {
        try readSchedule(from: ArchiveFolder(writer.path))
        shared.withLock { $0.isChecked = true }
        // Pruning keeps the newest backup, so that one must be intact.
        var mustPrune = shared.withLock { $0.schedule.backupIndex > .zero }
        while true {
            if mustPrune {
                let now = Self.now
                let oldest = now - min(now, UInt64(options.keep) * options.period)
                mustPrune = try !writer.prune(keeping: options.keep, backTo: oldest)
            }
            if shared.withLock({ $0.hasCaughtUp && $0.schedule.isDue(at: Self.now) }) {
                do {
                    try await storeBackup(in: writer)
                    mustPrune = true
                    continue
                } catch let error as RaftError {
                    try recordFailure(error.message)
                } catch let error as StorageError where error.code == .full || error.code == .locked {
                    try recordFailure(error.message)
                }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    private func recordFailure(_ reason: String) throws {
        try Task.checkCancellation()
        report(.warning("a full backup has failed, and will be retried: \(reason)"))
        shared.withLock {
            $0.schedule.recordFailure(at: Self.now)
            $0.failure = "its last full backup has failed: \(reason)"
        }
    }

    /// Checks the newest backup and the entries after it, because the last run may have exited while one was due.
    private func readSchedule(from folder: ArchiveFolder) throws {
        guard let index = folder.backups.last else { return }
        let backup: BackupFileReader
        do {
            backup = try folder.openBackup(at: index)
            try backup.verify()
        } catch {
            guard error.code == .corrupt else { throw error }
            return report(.warning("\(error)"))
        }
        let reader = folder.records(after: index)
        func recordLoss(_: StorageError) {
            let last = reader.position
            shared.withLock { $0.schedule.recordGap(through: last) }
        }
        while !Task.isCancelled, let record = try reader.next(onLoss: recordLoss) {
            shared.withLock { $0.schedule.recordSwitches(in: record) }
        }
        // Only now is it known how far the backup leads.
        try Task.checkCancellation()
        shared.withLock { $0.schedule.recordBackup(index, taken: backup.header.taken) }
    }

    private func storeBackup(in writer: ArchiveWriter) async throws {
        let end = shared.withLock { $0.end }
        let backup = try await backupClient.backup()
        let last = backup.snapshot.last
        guard backup.snapshot.cluster == writer.cluster else {
            throw RaftError(.wrongCluster, "it came from the new cluster \(backup.snapshot.cluster)")
        }
        guard last.index >= end.index, last.term >= end.term else {
            throw ArchiverError.setBack("a new full backup ends at entry \(last), but the archive has entry \(end)")
        }
        let taken = Self.now
        try await writer.add(backup, taken: taken)
        shared.withLock {
            $0.schedule.recordBackup(last.index, taken: taken)
            $0.end = max($0.end, last)
            $0.failure = nil
        }
        report(.progress("full backup through entry \(last.index), \(backup.fileSize) bytes"))
    }
}
