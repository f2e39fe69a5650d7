import ArgumentParser
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftPlatform

/// The command `raftctl restore`.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract:
            "Replaces the state of a running cluster with a backup; prints its size, position and checksum.",
        discussion: """
            All current keys are lost, and also all writes during the restore. So make a backup first. The nodes first \
            collect the whole backup, and then replace the state in one step. If the command fails before, nothing is \
            changed. Clients stay connected. The revision jumps, so watches end as compacted, and tokens of locks do \
            not repeat. The leases of the backup begin anew, and all others end. The limits of the store stay.

            A backup of another cluster is refused if there are keys, unless you use --accept foreign. This command \
            works only with the key-value state machine. For other state machines, or if there is no running cluster, \
            use raftd restore.

            Exit codes: 0 done; 1 the file is damaged; 4 refused; 5 the outcome is unknown.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The backup file, from raftctl backup.")
    var file: String

    /// A risk that the operator must accept explicitly.
    enum Risk: String, ExpressibleByArgument, CaseIterable {
        /// The backup comes from another cluster.
        case foreign
    }

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Continue although the backup comes from another cluster and this one has keys (foreign).",
            valueName: "risk"))
    var accept: [Risk] = []

    /// The maximum size of the entries in one command. Far below the default limit for commands. If the limit is lower,
    /// the entries are split in half.
    private static let chunkBytes = 128 << 10
    /// The maximum number of entries in one command, so that applying it does not block a node for long.
    fileprivate static let chunkEntries = 1000

    func run() async throws {
        let progress = ProgressLine()
        defer { progress.clear() }
        // The whole file is verified before anything is sent.
        let (reader, machine) = try Self.read(file, progress)
        let client = try global.client(standardTimeout: .seconds(60), machine: KeyValueCalls.machine)
        do {
            if !accept.contains(.foreign) { try await refuseForeign(reader.header, client) }
        } catch {
            await client.close()
            throw error
        }
        var restore = RunningRestore(client, chunkBytes: Self.chunkBytes, progress: progress)
        let restored: (before: UInt64, index: LogIndex?)
        do {
            restored = try await restore.run(machine)
        } catch {
            await restore.close()
            throw error
        }
        await restore.close()
        progress.clear()
        let (before, index) = restored
        try BackupReport(header: reader.header, fileBytes: reader.fileBytes).show(
            global.output,
            ["restoredAt": index?.rawValue, "keys": machine.count, "keysBefore": before],
            text: ": restored; keys before: \(before), now: \(machine.count)"
                + (index.map { ", at entry \($0)" } ?? ""))
    }

    /// Refuses a backup of another cluster, unless the present state is empty.
    private func refuseForeign(_ header: BackupHeader, _ client: RaftClient) async throws(Failure) {
        let status = try await asking { () async throws(RaftError) in try await client.status() }
        guard let cluster = status.cluster, cluster != header.snapshot.cluster else { return }
        let present = try await asking { () async throws(RaftError) in
            try await client.machine(KeyValueMachine.self).query(.status)
        }
        if case .status(let store) = present, store.keys == 0 { return }
        throw Failure(
            .refused,
            "\(file) is a backup of cluster \(header.snapshot.cluster), called \(header.clusterName), and would "
                + "replace all keys of cluster \(cluster), called \(status.clusterName): to do this, use --accept "
                + "foreign"
        )
    }

    private static func read(_ file: String, _ progress: ProgressLine) throws -> (BackupFileReader, KeyValueMachine) {
        do {
            let reader = try BackupFileReader(file)
            try reader.verify { progress.show("verifying the backup", $0, of: $1) }
            let header = reader.header
            guard header.machine.isEmpty || header.machine == KeyValueCalls.machine else {
                throw Failure(
                    .refused,
                    "\(file) is a backup of state machine \(header.machine), but this command supports only keyvalue: "
                        + "use raftd restore")
            }
            progress.show("loading the backup")
            var machine = KeyValueMachine()
            try SnapshotBody.read(header.snapshot, from: reader, isCancelled: { false }) {
                try machine.restore(from: $0)
            }
            return (reader, machine)
        } catch let error as StorageError {
            throw Failure(.failed, error.message)
        }
    }
}

/// A running restore through the log. If the outcome of a command is unknown, it is sent again, and the state machine
/// recognises it by its number. So a change of leader only delays the restore.
private struct RunningRestore {
    /// Uses one session for all commands. A session for each would displace those of other clients.
    private let machine: KeyValueCalls
    private let id = UInt64.random(in: 1...UInt64.max)
    private let progress: ProgressLine
    private var chunkBytes: Int
    /// The number of chunks that the state machine has received.
    private var chunks: UInt32 = 0
    /// The maximum number of times that a command with an unknown outcome is sent.
    private static let attempts = 10

    init(_ client: RaftClient, chunkBytes: Int, progress: ProgressLine) {
        self.progress = progress
        machine = KeyValueCalls(client)
        self.chunkBytes = chunkBytes
    }

    func close() async { await machine.close() }

    /// - Returns: The number of keys before the restore, and the index of the entry that made it effective.
    mutating func run(_ backup: KeyValueMachine) async throws(Failure) -> (before: UInt64, index: LogIndex?) {
        do {
            try await gather(backup)
        } catch {
            await abandon()
            // Without the final command, the chunks have no effect, whatever their outcome.
            throw Self.withoutEffect(error.status == .unknown ? .unreachable : error.status, error.message)
        }
        progress.show("replacing the state")
        let (output, index) = try await end(backup)
        guard case .restored(let before, _) = output else {
            await abandon()
            throw Self.withoutEffect(.refused, Self.why(output))
        }
        return (before, index)
    }

    private func end(_ backup: KeyValueMachine) async throws(Failure) -> (KeyValueOutput, LogIndex?) {
        let wallClock = Duration.nanoseconds(WallClock.nanoseconds())
        // The backup may come from a cluster that was further than this one.
        var backup = backup
        backup.beginNewCluster(at: wallClock)
        do {
            return try await apply(
                .endRestore(
                    id, chunks: chunks, keys: UInt64(backup.count), revision: backup.revision, wallClock: wallClock))
        } catch {
            throw error.status == .unknown ? error : Self.withoutEffect(error.status, error.message)
        }
    }

    private static func withoutEffect(_ status: ExitStatus, _ message: String) -> Failure {
        Failure(status, "\(message): nothing was restored, and the state was not changed")
    }

    private mutating func gather(_ backup: KeyValueMachine) async throws(Failure) {
        try await send(.beginRestore(id), expecting: 0)
        try await send("leases", all: backup.leases, size: { _ in 32 }) { [id] in
            .restore(id, chunk: $0, items: [], leases: $1)
        }
        try await send("keys", all: backup.items, size: { 40 + $0.key.count + $0.value.count }) { [id] in
            .restore(id, chunk: $0, items: $1)
        }
    }

    /// Returns the command for the chunk with this number.
    private typealias Chunk<Entry> = (UInt32, [Entry]) -> KeyValueCommand

    private mutating func send<Entry>(
        _ name: String, all entries: @autoclosure () -> some Sequence<Entry>, size: (Entry) -> Int,
        as chunk: Chunk<Entry>
    ) async throws(Failure) {
        var batch: [Entry] = []
        var bytes = 0
        var sent: UInt64 = 0
        let total = progress.isVisible ? entries().reduce(0) { $0 + UInt64(size($1)) } : 0
        for entry in entries() {
            if !batch.isEmpty, bytes + size(entry) > chunkBytes || batch.count >= RestoreCommand.chunkEntries {
                try await send(batch[...], as: chunk)
                sent += UInt64(bytes)
                progress.show("sending the \(name)", sent, of: total)
                batch = []
                bytes = 0
            }
            batch.append(entry)
            bytes += size(entry)
        }
        if !batch.isEmpty { try await send(batch[...], as: chunk) }
    }

    /// Sends the next chunk. Splits it in half if the cluster refuses a command of this size.
    private mutating func send<Entry>(_ batch: ArraySlice<Entry>, as chunk: Chunk<Entry>) async throws(Failure) {
        do {
            try await send(chunk(chunks, Array(batch)), expecting: chunks + 1)
            chunks += 1
        } catch {
            guard error.code == .tooLarge, batch.count > 1 else { throw error }
            chunkBytes = max(1, chunkBytes / 2)
            let middle = batch.startIndex + batch.count / 2
            try await send(batch[..<middle], as: chunk)
            try await send(batch[middle...], as: chunk)
        }
    }

    private func send(_ command: KeyValueCommand, expecting next: UInt32) async throws(Failure) {
        let (output, _) = try await apply(command)
        guard output == .restoring(next: next) else { throw Failure(.refused, Self.why(output)) }
    }

    private static func why(_ output: KeyValueOutput) -> String {
        output == .noRestoration
            ? "another restore replaced this one, or it paused for ten minutes"
            : "unexpected answer from the state machine"
    }

    private func apply(_ command: KeyValueCommand) async throws(Failure) -> (KeyValueOutput, LogIndex?) {
        var attempt = 1
        while true {
            do {
                return try await machine.apply(command, isRepeated: true)
            } catch {
                // If the outcome of one attempt is unknown, it stays unknown even if a later attempt is refused.
                // The code is kept, so that a chunk that is too large is still split.
                guard error.status == .unknown, attempt < Self.attempts else {
                    throw attempt > 1 ? Failure(.unknown, error.message, code: error.code) : error
                }
                attempt += 1
            }
        }
    }

    /// Tells the state machine to discard the chunks. If that fails, the next restore discards them.
    private func abandon() async { _ = try? await machine.apply(.abandonRestore(id), isRepeated: true) }
}
