public import RaftCore
public import RaftMembership
import RaftPlatform

/// The full backups and log entries of one cluster, as written by `raftctl archive`.
///
/// Use it to find a harmful command, and to test the next release of a state machine on its real history.
/// ``RaftRecovery/restore(from:upTo:onNote:)`` creates a cluster from it. The archiver may keep running, but prunes
/// nothing while this value exists. The functions block on disk I/O and on the state machine.
public struct RaftArchive: Sendable {
    /// A command in the log. The state machine may have refused it, or its session may have dropped it as a duplicate.
    /// An operator may also have skipped it.
    public struct Entry<Command: Sendable>: Sendable {
        /// The position in the log.
        public let index: LogIndex
        /// The time since 1970 at which the archiver received the command. It was committed before that.
        public let time: Duration
        /// The decoded command.
        public let command: Command
    }

    let folder: ArchiveFolder

    /// Opens the directory that `raftctl archive` was given, or the folder of one cluster in it.
    /// - Throws: `StorageError`, even if the directory has the folders of several clusters.
    public init(at path: String) throws { folder = try ArchiveFolder(path) }

    /// Opens an archive, and with `opensAhead` all its files, which then stay readable if the process changes its user.
    package init(at path: String, opensAhead: Bool) throws { folder = try ArchiveFolder(path, opensAhead: opensAhead) }

    // MARK: Commands

    /// Passes the commands to `body`, in log order.
    /// - Parameters:
    ///   - machine: The type that decodes them.
    ///   - time: The time since 1970 before which commands are left out.
    ///   - body: Called for each command. An error that it throws aborts the call.
    /// - Throws: `StorageError`. If entries are lost or cannot be decoded, `body` first receives all the others.
    public func commands<Machine: StateMachineCodec>(
        of machine: Machine.Type, since time: Duration = .zero, _ body: (Entry<Machine.Command>) throws -> Void
    ) throws {
        if let newest = folder.backups.last, let backup = try? folder.openBackup(at: newest) {
            try backup.check(isOf: Machine.name)
        }
        var firstProblem: StorageError?
        var problems = 0
        func report(_ problem: StorageError) {
            firstProblem = firstProblem ?? problem
            problems += 1
        }
        let reader = records(from: time)
        var hasBegun = false
        while let record = try reader.next(onLoss: report) {
            // The clock may step back later.
            hasBegun = hasBegun || record.received >= time
            let entries = hasBegun ? record.entries : .empty
            for position in 0..<entries.count where entries.kind(at: position) == .command {
                let index = entries.firstIndex + position
                switch Result(catching: { try entries.withPayload(at: position, Machine.decodeCommand) }) {
                case .success(let command): try body(Entry(index: index, time: record.received, command: command))
                case .failure(let error): report(StorageError(.tooNew, "entry \(index): \(UndecodableCommand(error))"))
                }
            }
        }
        guard let firstProblem else { return }
        let others = problems > 1 ? " (the first of \(problems) problems)" : ""
        throw StorageError(firstProblem.code, "the list is not complete: \(firstProblem)\(others)")
    }

    /// Returns a reader that begins with the last file that was begun before `time`.
    func records(from time: Duration) -> ArchiveReader {
        var start: LogIndex?
        for first in folder.files {
            guard let record = try? folder.records(after: first.previous).next() else { continue }
            guard record.received < time else { break }
            start = first.previous
        }
        return folder.records(after: start)
    }

    // MARK: Replaying

    /// Applies all entries, and compares the state with each later full backup by its digest (rule C16).
    ///
    /// After a gap or corruption, the replay resumes at the next backup. It uses this program's library, such as its
    /// SQLite, even where the cluster used a different one.
    /// - Parameter machine: The state machine in its initial state. An on-disk state machine creates its temporary copy
    ///   beside its database, so do not give it the path of a node.
    /// - Returns: The entries between each two backups that were compared.
    /// - Throws: `StorageError` if a state diverges, if the state machine halts, or if nothing could be compared.
    @discardableResult
    public func replay(_ machine: some StateMachine) throws -> [ClosedRange<LogIndex>] {
        try replay(machine, crashes: nil) { _ in }
    }

    /// Replays the archive, and passes a line about each part of it to `report`.
    package func replay(
        _ machine: some StateMachine, crashes: CrashCounter?, report: (String) -> Void
    ) throws -> [ClosedRange<LogIndex>] {
        if let work = crashes?.lastCrash { throw StorageError(lastAttemptEndedAt: work) }
        let release = StateMachineRelease(of: machine)
        let backups = folder.backups.filter { intactBackup(at: $0) { report("skipped: \($0)") } != nil }
        let skipped = skippedEntries()
        var compared: [ClosedRange<LogIndex>] = []
        var replayed: (from: LogIndex, digest: UInt64)?
        for index in backups {
            let backup = try folder.openBackup(at: index)
            try backup.check(isOf: release.name)
            // One state exists at a time, so a replay needs no more space than a node.
            replayed = try WorkingCopy.use(machine, crashes: crashes) { work in
                try work.restore(backup.header.snapshot, from: backup)
                try work.skip(skipped)
                if let replayed {
                    try compare(replayed, with: try work.digest(), at: index)
                    compared.append(replayed.from.next...index)
                    report("entries \(replayed.from.next) to \(index): equal to the backup")
                }
                let next = backups.first { $0 > index }
                return try replay(after: index, through: next, on: work, report: report).map { (index, $0) }
            }
        }
        guard compared.isEmpty else { return compared }
        throw StorageError(
            .missing,
            "nothing was compared, because \(folder.path) does not have two full backups and the entries between "
                + "them: retry after its next full backup")
    }

    /// Applies the entries after one backup, and returns the digest at the next one; nil if they do not lead to one.
    private func replay(
        after start: LogIndex, through next: LogIndex?, on work: WorkingCopy, report: (String) -> Void
    ) throws -> UInt64? {
        let target = try next ?? max(start, folder.lastEntry()?.lastIndex ?? start)
        do {
            try apply(after: start, through: target, to: work, requiring: nil)
        } catch let halt as WorkingCopy.Halt {
            guard halt.cause.code == .missing || halt.cause.code == .corrupt else { throw halt.cause }
            report("entries \(start.next) to \(target): not compared: \(halt.cause)")
            return nil
        }
        if next != nil { return try work.digest() }
        if target > start { report("entries \(start.next) to \(target): applied; there is no later backup") }
        return nil
    }

    private func compare(_ replayed: (from: LogIndex, digest: UInt64), with digest: UInt64, at index: LogIndex) throws {
        guard replayed.digest != digest else { return }
        throw StorageError(
            .foreign,
            "the state diverges between the backups at entries \(replayed.from) and \(index): this program computes "
                + "digest \(hexadecimal(replayed.digest)), and the cluster had \(hexadecimal(digest)); look for a "
                + "command that has changed without a new version, or that is not deterministic")
    }

    // MARK: Steps of a replay and a restore

    /// Returns the entries that an operator has skipped (rule C22). The last configuration has all of them.
    func skippedEntries() -> [LogIndex] {
        let newest = folder.backups.compactMap { try? folder.openBackup(at: $0).header.snapshot }.last
        var membership = newest?.configuration.membership
        let reader = folder.records(after: newest?.last.index)
        while let entries = (try? reader.next(onLoss: { _ in }))?.entries {
            for position in 0..<entries.count where entries.kind(at: position) == .configuration {
                let payload = entries.withPayload(at: position) { try? MembershipCodec.decode($0) }
                membership = payload?.membership ?? membership
            }
        }
        return membership?.audit.skips.decided ?? []
    }

    /// Opens and verifies a full backup. Returns nil after passing its problem to `onProblem`.
    func intactBackup(at index: LogIndex, onProblem: (StorageError) -> Void) -> BackupFileReader? {
        do {
            let backup = try folder.openBackup(at: index)
            try backup.verify()
            return backup
        } catch {
            onProblem(error)
            return nil
        }
    }

    /// Applies entries to the state at `start`.
    /// - Throws: `WorkingCopy.Halt` at the first entry that is lost or cannot be applied.
    func apply(
        after start: LogIndex, through target: LogIndex, to work: WorkingCopy, requiring release: StateMachineRelease?
    ) throws {
        let reader = folder.records(after: start)
        while reader.position < target {
            let next = reader.position.next
            let record: ArchiveRecord?
            do { record = try reader.next() } catch { throw WorkingCopy.Halt(at: next, because: error) }
            guard let record else {
                let cause = StorageError(.missing, "\(folder.path) has no entries after \(next.previous)")
                throw WorkingCopy.Halt(at: next, because: cause)
            }
            try work.apply(record.entries.prefix(through: min(target, record.lastIndex)), requiring: release)
        }
    }
}

extension ArchiveRecord {
    /// The time since 1970 at which the archiver received the entries.
    var received: Duration { .milliseconds(Int64(clamping: time)) }
}

extension StorageError {
    /// Creates the error that names the entry at which a process has crashed (rule C12). The next attempt retries that
    /// entry.
    init(lastAttemptEndedAt work: StateMachineWork) {
        self.init(
            .io,
            "the last attempt crashed or was stopped while the state machine \(work): rerun the command to retry")
    }
}
