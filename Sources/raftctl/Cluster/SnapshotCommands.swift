import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform

/// The command `raftctl snapshot`.
struct SnapshotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot", abstract: "Takes a snapshot of the state, and removes older entries from the log.",
        discussion: """
            The leader does this, or with --no-follow, the node that was asked. The log keeps raft.logRetained \
            entries.
            """,
        example: "raftctl snapshot --timeout 5m")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await takeSnapshot(global, compacting: false) }
}

/// The command `raftctl compact-log`.
struct CompactLogCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact-log", abstract: "Removes all log entries that are in a snapshot.",
        discussion: """
            The leader does this, or with --no-follow, the node that was asked. It takes a snapshot if the last one is \
            not up to date. Entries that connected followers or a running archiver still need stay in the log. For \
            the history of keys, use raftctl store compact.
            """,
        example: "raftctl compact-log")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    func run() async throws { try await takeSnapshot(global, compacting: true) }
}

private func takeSnapshot(_ global: GlobalOptions, compacting: Bool) async throws {
    // A snapshot of a large state takes long. The node continues even if the client stops waiting.
    let client = try global.client(defaultTimeout: .seconds(60))
    let taken = try await asking(isChange: true) { () async throws(RaftError) in
        try await client.takeSnapshot(compacting: compacting)
    }
    await client.close()
    let snapshot = taken.snapshot
    let purged = taken.purged
    // A state on disk is its own snapshot, which then has no body to measure (rule S11).
    let bytes: UInt64? = snapshot.isInState ? nil : snapshot.size
    let checksum: String? = snapshot.isInState ? nil : hexadecimal(snapshot.checksum)
    switch global.output {
    case .text:
        let body = checksum.map { "\(snapshot.size) bytes, checksum \($0)" } ?? "in the state machine's own files"
        try StandardOutput.write("snapshot at entry \(snapshot.last), \(body); the log begins after entry \(purged)\n")
    case .json:
        try StandardOutput.write(json: [
            "index": snapshot.last.index.rawValue, "term": snapshot.last.term.rawValue, "bytes": bytes,
            "checksum": checksum, "purgedIndex": purged.rawValue,
        ])
    }
}
