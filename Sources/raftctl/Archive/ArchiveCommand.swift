import ArgumentParser
import RaftBackups
import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform

/// The command `raftctl archive`.
struct ArchiveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "archive",
        abstract: "Keeps a continuous backup, from which raftd restore can reach any entry.",
        discussion: """
            The command stores full backups, and all log entries after them, until it is stopped. Run it on another \
            host than the nodes. No node waits for it, so set raft.logRetained to 1000000: entries that leave \
            the log before they are archived are a gap. It leaves 1 GiB of its disk free, and prunes the oldest \
            backups early if it must. It exits at a disk error, or if that is not enough.

            With --verify, it contacts no node, checks all files, and prints what can be restored. It exits with 1 at \
            corruption, at a gap, at timestamps that cannot be right, or if the end is older than --max-age.

            The default of --timeout is 30s for entries, and 10m for the snapshot of a full backup.
            """,
        example: "raftctl archive /srv/archive")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The directory of the archive. It gets a folder for each cluster.", transform: ValueText.path)
    var directory: String?

    @Option(name: .long, help: ArgumentHelp("The time between two full backups. (default: 1d)", valueName: "time"))
    var fullEvery: TimeArgument?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Keep this number of full backups, and all that a restore needs to go back as many periods of "
                + "--full-every. (default: 7)", valueName: "number"), transform: ValueText.number)
    var keep: Int?

    @Flag(name: .long, help: "Store only full backups.")
    var noEntries = false

    @Flag(name: .long, help: "Check an existing archive without contacting a node.")
    var verify = false

    @Option(name: .long, help: ArgumentHelp("With --verify, the greatest age of the archive's end.", valueName: "time"))
    var maxAge: TimeArgument?

    @Flag(name: .long, help: "Tell the cluster that its archiver was stopped on purpose, which clears the warning.")
    var retire = false

    func validate() throws {
        if retire, directory != nil || verify || fullEvery != nil || keep != nil || noEntries {
            throw ValidationError("--retire touches no archive: leave out the directory and its options")
        }
        if verify, fullEvery != nil || keep != nil || noEntries {
            throw ValidationError("--verify only reads: leave out --full-every, --keep and --no-entries")
        }
        if !verify, maxAge != nil { throw ValidationError("--max-age needs --verify") }
        if !retire, directory?.isEmpty != false {
            throw ValidationError("the directory is missing: write one such as /srv/archive")
        }
        if let keep, !(1...100_000).contains(keep) { throw ValidationError("--keep must be from 1 to 100000") }
        if let fullEvery, fullEvery.duration < .seconds(1) { throw ValidationError("--full-every must be at least 1s") }
    }

    func run() async throws {
        guard let directory else { return try await retireArchiver() }
        do {
            if verify { try check(directory) } else { try await archive(to: directory) }
        } catch let error as StorageError {
            throw Failure(.failed, error.message)
        } catch ArchiverError.requestFailed(let error) {
            throw Failure(error, isChange: false)
        } catch ArchiverError.diverged(let message) {
            throw Failure(.refused, message)
        }
    }

    private func retireArchiver() async throws {
        let client = try global.client(defaultTimeout: .seconds(30))
        try await asking(isChange: true) { () async throws(RaftError) in
            guard let cluster = try await client.status().cluster else {
                throw RaftError(.refused, "this node belongs to no cluster: ask a member", outcome: .rejected)
            }
            var report = ReportArchive(cluster: cluster)
            report.isRetired = true
            _ = try await client.call(report)
        }
        await client.close()
        switch global.output {
        case .text: try StandardOutput.write("the cluster expects no archiver, until one reports again\n")
        case .json: try StandardOutput.write(json: ["retired": true])
        }
    }

    private func archive(to directory: String) async throws {
        // The first process of a container ignores signals without a handler. No file needs to be closed.
        for number in [SIGTERM, SIGINT] { signal(number) { _ in _exit(0) } }
        let options = Archiver.Options(
            directory: directory, period: UInt64((fullEvery?.duration ?? .seconds(86_400)).milliseconds),
            keep: keep ?? 7, storesEntries: !noEntries)
        // The clients load their keys here, which only root may be able to read.
        let archiver = try Archiver(
            options, entryClient: global.client(defaultTimeout: .seconds(30), readsEntries: true),
            backupClient: global.client(defaultTimeout: .seconds(600)), report: Self.report
        )
        if let user = try DirectoryUser(of: DataDirectory(directory)) {
            // That user can read the whole archive.
            guard !user.mayBeStranger else {
                throw StorageError(
                    .io,
                    "root does not archive into \(directory), because user \(user.name) controls it, and any user "
                        + "could have created it: use another directory, or run this as that user")
            }
            try user.switchProcess()
            Self.report(.progress("running as user \(user.name), who owns \(directory) or its parent"))
        }
        try await archiver.run()
    }

    private static func report(_ event: Archiver.Event) {
        let line =
            switch event {
            case .progress(let message): message
            case .warning(let message): "warning: \(message)"
            case .waitingForLeader(let error):
                "warning: waiting for a leader: \(Failure(error, isChange: false).message)"
            }
        StandardOutput.writeError("raftctl: \(line)\n")
    }

    private func check(_ directory: String) throws {
        // Reading may take minutes, and sees no file that is added meanwhile.
        let now = Archiver.now
        let folder = try ArchiveFolder(directory)
        let check = try ArchiveCheck(folder)
        var problems = check.problems
        if let maxAge, let end = check.spans.last?.lastTime, now - min(now, end) > maxAge.duration.milliseconds {
            problems.append("the archive is older than \(maxAge): check that raftctl archive runs, and what it reports")
        }
        switch global.output {
        case .text:
            for span in check.spans {
                try StandardOutput.write(
                    "can restore from entry \(span.first) (\(ArchiveFolder.text(ofTime: span.firstTime))) "
                        + "through entry \(span.last) (\(ArchiveFolder.text(ofTime: span.lastTime)))\n")
            }
        case .json:
            let spans = check.spans.map { span -> JSON in
                [
                    "from": span.first.rawValue, "through": span.last.rawValue, "fromMs": span.firstTime,
                    "throughMs": span.lastTime,
                ]
            }
            try StandardOutput.write(json: [
                "cluster": "\(folder.cluster)", "restorable": spans, "problems": problems, "notes": check.notes,
            ])
        }
        for note in check.notes { StandardOutput.writeError("raftctl: note: \(note)\n") }
        guard let last = problems.popLast() else { return }
        for problem in problems { StandardOutput.writeError("raftctl: \(problem)\n") }
        throw Failure(.failed, last)
    }
}
