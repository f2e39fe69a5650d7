package import ArgumentParser
import RaftBackups
import RaftCore
import RaftMembership
import RaftPlatform

/// `restore`
package struct RestoreCommand<Node: NodeArguments>: RecoveryCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "restore",
            abstract: "Creates a new cluster from a backup or an archive, in an empty data directory.",
            discussion: """
                Use this if a cluster is lost, or to copy one. Restore on one node only, and then start it. It serves \
                nothing until all other members that it lists run with empty directories, and then adds them. To run \
                it alone, list no other member. The backup is verified first. A directory with data is not changed.

                An archive is restored to its end, or as far as --before or --until say. If that state cannot be \
                reached, no cluster is created, and the message names one that can. If an entry crashes the program, \
                repeat the command to see its index.

                Exit codes: 0 done; 1 not possible; 64 usage; 65 the node's mark shows that it had data before.
                """)
    }

    @OptionGroup var arguments: Node

    @Argument(
        help: """
            The backup file, from raftctl backup; the directory of raftctl archive; a file snapshot-… of a data \
            directory that is lost; an SQLite database, for a state machine that has one; or a snapshot of etcd, for a \
            daemon with etcd's API. With -, a file is read from standard input.
            """, transform: ValueText.pathOrDash)
    var backup: String

    @Option(
        help: ArgumentHelp("With an archive: exclude this entry and all later ones.", valueName: "index"),
        transform: ValueText.number)
    var before: UInt64?

    @Option(
        help: ArgumentHelp(
            "With an archive: exclude all writes after this time, such as 2027-01-05T14:02Z.", valueName: "moment"))
    var until: MomentArgument?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "The address at which other members will reach this node. (default: the node's own)",
            valueName: "address"))
    var address: String?

    @Option(
        name: .long,
        help: ArgumentHelp(
            "Continue although the node's mark shows that it had data before (amnesia), or a snapshot of etcd has no "
                + "SHA-256 or has the alarm CORRUPT (corruption).", valueName: "risk"))
    var accept: [RiskArgument] = []

    @Option(help: ArgumentHelp("text or json.", valueName: "format"))
    var output = ReportFormat.text

    package init() {}

    package func perform() throws {
        guard before == nil || until == nil else {
            throw DaemonError(.usage, "--before and --until are mutually exclusive: specify only one")
        }
        let target: RaftArchive.Target? = before.map { .before(LogIndex($0)) } ?? until.map { .time($0.time) }
        let report = try BackupRestoration.carryOut(
            on: arguments.node(), backup: backup, upTo: target, address: address, accepting: Set(accept.map(\.risk)))
        do { try printText(output == .json ? report.json() : report.text) } catch {
            throw DaemonError(.failed, "the backup is restored, but the report is lost: \(error)")
        }
    }
}
