package import RaftCore
package import RaftMembership

/// The result of reading every file of an archive.
package struct ArchiveCheck {
    /// Entries after each of which the state can be restored. The first one is that of a full backup.
    package struct Span {
        package var first: LogIndex
        package var last: LogIndex
        /// The times of the first and the last backup or record, in milliseconds since 1970.
        package var firstTime: UInt64
        package var lastTime: UInt64
    }

    /// The step of a clock, in milliseconds, that is not reported. Time daemons make such steps.
    static let clockTolerance: UInt64 = 1000
    /// The difference between the clocks of two hosts, in milliseconds, that is not reported.
    static let skewTolerance: UInt64 = 60_000

    package private(set) var spans: [Span] = []
    /// All corruption, timestamps that cannot be right, and the gaps after the oldest full backup.
    package private(set) var problems: [String] = []
    /// The incomplete records at the ends of files, which a crash explains.
    package private(set) var notes: [String] = []
    /// The intact full backups that no span has reached yet.
    private var backups: ArraySlice<BackupHeader> = []

    /// Reads all files. One that cannot be read is a problem, and the others still count, as they do for a restore.
    package init(_ folder: ArchiveFolder) throws(StorageError) {
        for index in folder.backups {
            do {
                let backup = try folder.openBackup(at: index)
                try backup.verify()
                backups.append(backup.header)
            } catch {
                problems.append(error.message)
            }
        }
        if backups.isEmpty { problems.append("\(folder.path) has no intact full backup") }
        let oldest = folder.backups.first ?? .zero
        let reader = folder.records(after: min(oldest, folder.files.first?.previous ?? oldest))
        reader.skipsUnreadableFiles = true
        var switches = LibrarySwitches()
        while let record = try reader.next(onLoss: { if reader.position > oldest { problems.append($0.message) } }) {
            var start = record.firstIndex.previous
            for index in switches.find(in: record.entries) {
                addEntries(after: start, through: index.previous, time: record.time)
                start = index
            }
            addEntries(after: start, through: record.lastIndex, time: record.time)
        }
        while let backup = backups.popFirst() { add(backup) }
        problems += reader.corruption.values.map(\.message).sorted().filter { corruption in
            !problems.contains { $0.hasSuffix(corruption) }
        }
        notes = reader.tornTails
        checkTimes(in: folder)
    }

    /// Reports the first step back of the archiver's clock, and an end in the future.
    private mutating func checkTimes(in folder: ArchiveFolder) {
        let text = ArchiveFolder.text(ofTime:)
        var last: UInt64 = 0
        var firstStep: String?
        var steps = 0
        folder.forEachHead { head in
            defer { last = head.time }
            guard head.time + Self.clockTolerance < last else { return }
            firstStep = firstStep ?? "from \(text(last)) to \(text(head.time)) before entry \(head.firstIndex)"
            steps += 1
        }
        if let firstStep {
            let others = steps > 1 ? " (the first of \(steps) steps)" : ""
            problems.append(
                "the archiver's clock stepped back \(firstStep)\(others): for times between these two, restore with "
                    + "--before in place of --until")
        }
        if last > Archiver.now + Self.skewTolerance {
            problems.append("the archive ends in the future, at \(text(last)): correct the clock that is wrong")
        }
    }

    private mutating func addEntries(after start: LogIndex, through end: LogIndex, time: UInt64) {
        while true {
            if let span = spans.last, span.last >= start {
                spans[spans.count - 1].last = end
                spans[spans.count - 1].lastTime = time
                spans[spans.count - 1].firstTime = min(span.firstTime, time)
            }
            guard let backup = backups.first, backup.snapshot.last.index <= end else { return }
            add(backups.removeFirst())
        }
    }

    private mutating func add(_ backup: BackupHeader) {
        let index = backup.snapshot.last.index
        if let span = spans.last, span.last >= index { return }
        spans.append(Span(first: index, last: index, firstTime: backup.taken, lastTime: backup.taken))
    }
}
