import ArgumentParser
import RaftBackups
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform

/// The command `raftctl backup`.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Writes a backup to a file; prints its size, its position in the log and its checksum.",
        discussion: """
            The leader takes a snapshot, which contains all writes that were acknowledged before. The file appears \
            only when the backup is complete and verified. With -, the backup goes to standard output, and the report \
            to standard error. With --verify, the command contacts no node, and compares all checksums in an existing \
            file.

            A snapshot of a large state takes long. So the default of --timeout is a minute.
            """,
        example: "raftctl backup monday.backup")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: "The file to write, or - for standard output. With --verify, the file to read.",
        transform: ValueText.pathOrDash
    )
    var file: String

    @Flag(name: .long, help: "Replace an existing file. Devices, pipes, links and directories are never replaced.")
    var force = false

    @Flag(name: .long, help: "Check an existing file without contacting a node.")
    var verify = false

    @Flag(
        name: .long,
        help: "Accept a backup from any node. It may lack the latest acknowledged writes.")
    var stale = false

    func validate() throws {
        if verify, force || stale { throw ValidationError("--verify only reads: leave out --force and --stale") }
        if verify, isStream { throw ValidationError("--verify cannot read standard input: name a file") }
    }

    private var isStream: Bool { file == "-" }

    func run() async throws {
        if isStream, StandardOutput.isTerminal {
            throw Failure(.usage, "a backup is not text: redirect standard output to a file or a pipe")
        }
        let (header, size) = verify ? try read() : try await write()
        let report = BackupReport(header: header, fileBytes: size)
        if isStream {
            StandardOutput.writeError(try report.line(global.output))
        } else {
            try StandardOutput.write(report.line(global.output))
        }
    }

    private func read() throws -> (BackupHeader, UInt64) {
        let progress = ProgressLine()
        defer { progress.clear() }
        return try onFile { () throws(StorageError) in
            let reader = try BackupFileReader(file)
            try reader.verify { progress.show("verifying the backup", $0, of: $1) }
            return (reader.header, reader.fileBytes)
        }
    }

    private func write() async throws -> (BackupHeader, UInt64) {
        let client = try global.client(defaultTimeout: .seconds(60))
        let progress = ProgressLine()
        defer { progress.clear() }
        for attempt in 1... {
            progress.show("waiting for a snapshot")
            let writer = try onFile { () throws(StorageError) in
                isStream
                    ? try BackupFileWriter(descriptor: STDOUT_FILENO, name: "standard output")
                    : try BackupFileWriter(to: file, replacing: force)
            }
            do {
                let written = try await client.backup(to: writer, stale: stale, taken: Self.now) {
                    progress.show("writing the backup", $0, of: $1)
                }
                await client.close()
                return written
            } catch let error as RaftError where isStream && writer.hasBegun {
                // Bytes that were written to a stream cannot be taken back.
                let failure = Failure(error, isChange: false)
                throw Failure(failure.status, "\(failure.message); the output is not a complete backup")
            } catch let error as RaftError {
                // The node stopped, or restarted without the snapshot. Another attempt takes a new snapshot.
                let again: [RaftError.Code] = [
                    .connectionLost, .unreachable, .timedOut, .stopped, .snapshotFailed,
                ]
                // Before the first byte, the client has already tried every member until its timeout.
                let isInterrupted = writer.hasBegun || error.code == .connectionLost
                guard attempt < 3, isInterrupted, again.contains(error.code) else {
                    throw Failure(error, isChange: false)
                }
            } catch let error as StorageError {
                throw Failure(error)
            }
        }
        preconditionFailure("the last attempt returns or throws")
    }

    /// The present time in milliseconds since 1970.
    private static var now: UInt64 { WallClock.nanoseconds() / 1_000_000 }
}

/// Converts an error of a file to a `Failure`.
func onFile<Value>(_ body: () throws(StorageError) -> Value) throws(Failure) -> Value {
    do {
        return try body()
    } catch {
        throw Failure(error)
    }
}

extension Failure {
    init(_ error: StorageError) {
        switch error.code {
        // The file exists, and is not corrupt.
        case .misuse: self.init(.refused, "\(error.message): use --force to replace it")
        case .foreign: self.init(.refused, "\(error.message): use another name, or - for standard output")
        default: self.init(.failed, error.message)
        }
    }
}

/// The description of a backup that commands print.
struct BackupReport {
    var header: BackupHeader
    var fileBytes: UInt64

    private var checksum: String { hexadecimal(header.snapshot.checksum) }

    func line(_ format: OutputFormat) throws(Failure) -> String {
        let snapshot = header.snapshot
        switch format {
        case .text:
            return "\(fileBytes) bytes, through entry \(snapshot.last), checksum \(checksum), of cluster "
                + "\(snapshot.cluster)\n"
        case .json:
            let object: JSON = [
                "bytes": fileBytes, "index": snapshot.last.index.rawValue, "term": snapshot.last.term.rawValue,
                "checksum": checksum, "stateBytes": snapshot.size, "cluster": "\(snapshot.cluster)",
                "clusterName": header.clusterName, "machine": header.machine, "node": header.node.rawValue,
                "takenMs": header.taken, "members": snapshot.configuration.membership.members.map(\.member.id.rawValue),
            ]
            return try JSON.text(object) + "\n"
        }
    }
}
