package import RaftCore
public import RaftMembership

extension RaftArchive {
    /// The target of a point-in-time recovery.
    public struct Target: Hashable, Sendable {
        fileprivate enum Kind: Hashable {
            case end
            case before(LogIndex)
            case time(Duration)
        }

        fileprivate let kind: Kind

        /// The last state in the archive.
        public static var end: Target { Target(kind: .end) }

        /// Returns a target that includes all entries before this one.
        public static func before(_ index: LogIndex) -> Target { Target(kind: .before(index)) }

        /// Returns a target that includes the entries received by a given time since 1970, on the archiver's clock.
        public static func time(_ time: Duration) -> Target { Target(kind: .time(time)) }
    }

    /// The entry that a target means.
    package struct Point {
        package var index: LogIndex
        /// The times of the records on both sides, in milliseconds since 1970, as far as they were looked for.
        package var time: UInt64?
        package var nextTime: UInt64?
        /// The reason why the target may be a later entry, which the archive does not have.
        fileprivate var doubt: StorageError?
    }

    /// Returns the last entry in the archive, with its term, and a line about a torn record after it.
    fileprivate func end() -> (point: Point, term: Term, tornTails: [String]) {
        let reader = folder.records(after: folder.files.last?.previous)
        var end = Point(index: .zero)
        var term = Term.zero
        do {
            while let record = try reader.next(onLoss: { end.doubt = $0 }) {
                end = Point(index: record.lastIndex, time: record.time)
                if !record.entries.isEmpty { term = record.entries.term(at: record.entries.count - 1) }
            }
        } catch {
            end.doubt = error
        }
        end.index = max(reader.position, folder.backups.last ?? .zero)
        if end.index > reader.position { end.time = nil }
        if term == .zero, let last = try? folder.lastEntry() { term = last.term(at: 0) }
        let newest = folder.backups.last.flatMap { try? folder.openBackup(at: $0) }
        return (end, max(term, newest?.header.snapshot.last.term ?? .zero), reader.tornTails)
    }

    /// Throws unless the archiver's clock has passed `time` exactly once, and has not jumped into the future there.
    /// - Parameter before: Returns the words with which the operator chooses the state before an entry.
    fileprivate func checkUnambiguous(_ time: Duration, before: (LogIndex) -> String) throws(StorageError) {
        let text = ArchiveFolder.text(ofTime:)
        let future = Archiver.now + ArchiveCheck.skewTolerance
        var candidates: [String] = []
        var isAmbiguous = false
        var hasPassed = false
        /// The previous record, if it is not later than `time`.
        var earlier: EntriesFile.Head?
        func addCandidate(_ head: EntriesFile.Head, followedBy next: String) {
            candidates.append("\(before(head.firstIndex + head.count)) (from \(text(head.time)) to \(next))")
        }
        folder.forEachHead { head in
            if Duration.milliseconds(head.time) <= time {
                isAmbiguous = isAmbiguous || hasPassed
                earlier = head
            } else {
                hasPassed = true
                guard let last = earlier.take() else { return }
                isAmbiguous = isAmbiguous || head.time > future
                addCandidate(last, followedBy: text(head.time))
            }
        }
        guard isAmbiguous else { return }
        if let earlier { addCandidate(earlier, followedBy: "the end of the archive") }
        throw StorageError(
            .misuse,
            "nothing was restored: that time is ambiguous, because the archiver's clock was wrong for a while; use "
                + candidates.prefix(10).joined(separator: " or "))
    }

    /// Returns the last entry before the first record that is later than `time`.
    fileprivate func point(at time: Duration) throws(StorageError) -> Point {
        let reader = records(from: time)
        var point = Point(index: .zero)
        while let record = try reader.next(onLoss: { point.doubt = $0 }) {
            guard record.received <= time else {
                point.nextTime = record.time
                break
            }
            point = Point(index: record.lastIndex, time: record.time)
        }
        guard let last = point.time else {
            let reason = point.nextTime.map { "begins at \(ArchiveFolder.text(ofTime: $0)): choose a later time" }
            throw StorageError(.missing, "\(folder.path) \(reason ?? "has no entries: restore one of its backups")")
        }
        if point.nextTime == nil, point.doubt == nil, Duration.milliseconds(Int64(clamping: last)) < time {
            point.doubt = StorageError(.missing, "\(folder.path) ends earlier, at \(ArchiveFolder.text(ofTime: last))")
        }
        return point
    }
}

extension RaftRecovery {
    /// The result of a restore from an archive.
    package struct ArchiveRestoration {
        /// The first snapshot of the new cluster.
        package let snapshot: Snapshot
        package let backup: RestoreSource
        package let point: RaftArchive.Point
        /// The digest of the state before the state machine was notified of the new cluster.
        package let digest: UInt64
        /// The problems of newer backups.
        package let skipped: [StorageError]
        /// A line about the archive's last record, if that is incomplete.
        fileprivate(set) var tornTails: [String] = []

        package var notes: [String] { skipped.map { "an older backup was used, because \($0)" } + tornTails }
    }

    /// Creates a new cluster from an archive by point-in-time recovery. The storage must be empty.
    ///
    /// It applies the entries after the newest intact backup before the target. If one of them crashes the program,
    /// the next call with the same storage throws an error that names it.
    /// - Parameters:
    ///   - archive: The archive of the old cluster.
    ///   - target: The state that the new cluster begins with.
    ///   - onNote: Receives a line for each corrupt backup and torn record that was skipped, after the cluster is
    ///     created.
    /// - Returns: The identity of the new cluster.
    /// - Throws: `RaftError` of code `configuration`, or `StorageError`. If the target is ambiguous or cannot be
    ///   reached exactly, no cluster is created, and the message names a target that can.
    @discardableResult
    public func restore(
        from archive: RaftArchive, upTo target: RaftArchive.Target, onNote: (String) -> Void = { _ in }
    ) throws -> ClusterID {
        let restoration = try restore(archive, upTo: target) { ".before(\($0))" }
        restoration.notes.forEach(onNote)
        return restoration.snapshot.cluster
    }

    /// Restores from an archive, and returns the details.
    /// - Parameter before: Returns the words with which the operator chooses the state before an entry.
    package func restore(
        _ archive: RaftArchive, upTo target: RaftArchive.Target, before: (LogIndex) -> String
    ) throws -> ArchiveRestoration {
        let (end, term, tornTails) = archive.end()
        if case .time(let time) = target.kind { try archive.checkUnambiguous(time, before: before) }
        let point =
            switch target.kind {
            case .end: end
            case .before(let index): RaftArchive.Point(index: index.previous)
            case .time(let time): try archive.point(at: time)
            }
        // Corruption may hide the rest of the last file, and no file has this many entries.
        let last = LogID(term: term, index: max(point.index, end.index + (end.doubt == nil ? 0 : 1 << 22)))
        do {
            var restoration = try restore(archive, to: point, after: last)
            restoration.tornTails = tornTails
            return restoration
        } catch let halt as WorkingCopy.Halt {
            let side = halt.index.previous > point.index ? "later" : "earlier"
            throw StorageError(
                halt.cause.code,
                "nothing was restored: \(halt.cause); for the nearest \(side) state, use \(before(halt.index))")
        }
    }

    private func restore(_ archive: RaftArchive, to point: RaftArchive.Point, after end: LogID) throws
        -> ArchiveRestoration
    {
        let release = StateMachineRelease(of: machine)
        let (file, skipped) = try archive.newestBackup(through: point.index)
        let backup = try RestoreSource(verified: file, of: release.name)
        let start = backup.snapshot.last.index
        var digest: UInt64 = 0
        let snapshot = try withEmptyNode { node in
            let crashes = try node.openCrashCounter()
            if let work = crashes?.lastCrash, work.index > start, work.index <= point.index {
                throw WorkingCopy.Halt(at: work.index, because: StorageError(lastAttemptEndedAt: work))
            }
            return try node.restore(
                backup.snapshot, from: backup.body, into: machine, as: .random(addresses), after: end, crashes: crashes
            ) { work in
                try work.skip(archive.skippedEntries())
                try archive.apply(after: start, through: point.index, to: work, requiring: release)
                // Only now is it known that the state before the doubt can be reached.
                if let doubt = point.doubt { throw WorkingCopy.Halt(at: point.index.next, because: doubt) }
                digest = try work.digest()
            }
        }
        return ArchiveRestoration(snapshot: snapshot, backup: backup, point: point, digest: digest, skipped: skipped)
    }

    /// Replays an archive in the storage's directory, which must not belong to a node.
    package func replay(_ archive: RaftArchive, report: (String) -> Void) throws {
        let opened = try open()
        defer { opened.close() }
        _ = try archive.replay(machine, crashes: try opened.openCrashCounter(), report: report)
    }
}

extension RaftArchive {
    /// Returns the newest intact backup without entries after `target`, and the problems of newer ones.
    ///
    /// The index decides, because the time in a backup is read before its snapshot is taken.
    fileprivate func newestBackup(through target: LogIndex) throws -> (BackupFileReader, skipped: [StorageError]) {
        var skipped: [StorageError] = []
        for index in folder.backups.reversed() where index <= target {
            if let backup = intactBackup(at: index, onProblem: { skipped.append($0) }) { return (backup, skipped) }
        }
        let cause = skipped.first ?? StorageError(.missing, "\(folder.path) has no full backup up to entry \(target)")
        guard let later = folder.backups.first(where: { $0 > target && intactBackup(at: $0) { _ in } != nil }) else {
            let advice = cause.code == .tooNew ? "" : "; use another copy of the archive"
            throw StorageError(cause.code, "nothing was restored: \(cause)\(advice)")
        }
        throw WorkingCopy.Halt(at: later.next, because: cause)
    }
}
