package import ArgumentParser
import RaftBackups
import RaftCore
import RaftMembership
import RaftPlatform

/// `log`
package struct LogCommand<Node: NodeArguments>: RecoveryCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "log",
            abstract: "Prints the commands in an archive, each with its index and its time.",
            discussion: """
                Use it to find the index for restore --before. It does not open the node's data, so the node may run. \
                The list also has commands that were refused, or repeated by their client. The time is that at which \
                the archiver received a command.

                Exit codes: 0 done; 1 the list is not complete; 64 usage.
                """)
    }

    @OptionGroup var arguments: Node

    @Argument(help: "The directory of raftctl archive, or the folder of one cluster in it.", transform: ValueText.path)
    var archive: String

    @Option(help: ArgumentHelp("Begin at this time, such as 2027-01-05T14:00Z.", valueName: "moment"))
    var since: MomentArgument?

    package init() {}

    package func perform() throws {
        try printCommands(of: arguments.machineType())
    }

    /// The size of the lines that are written together.
    private static var bufferBytes: Int { 64 << 10 }

    private func printCommands(of machine: (some StateMachine).Type) throws {
        var last: (time: Duration, text: String)?
        var lines = ""
        let listing = Result {
            try RaftArchive(at: archive).commands(of: machine, since: since?.time ?? .zero) { entry in
                if last?.time != entry.time {
                    last = (entry.time, ArchiveFolder.text(ofTime: UInt64((entry.time / .milliseconds(1)).rounded())))
                }
                lines += "\(entry.index)  \(last?.text ?? "")  \(Self.escaped("\(entry.command)"))\n"
                guard lines.utf8.count >= Self.bufferBytes else { return }
                defer { lines = "" }
                try printText(lines)
            }
        }
        // The commands that could be read are printed also if others could not.
        try printText(lines)
        try listing.get()
    }

    /// Escapes the characters with which a client could forge a line, or control the operator's terminal.
    private static func escaped(_ text: String) -> String {
        if text.utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7F }) { return text }
        return text.unicodeScalars.map { $0.isControl ? $0.escaped(asASCII: true) : String($0) }.joined()
    }
}

/// `replay`
package struct ReplayCommand<Node: NodeArguments>: RecoveryCommand {
    package static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "replay",
            abstract: "Applies the entries of an archive, and compares the states with its full backups.",
            discussion: """
                Run it with the next release before an upgrade, to see that it reaches the same states on your real \
                history. The data directory must have no data of a cluster: it gets temporary files. If an entry \
                crashes the program, repeat the command to see its index.

                Exit codes: 0 all compared states are equal; 1 a state has diverged, the state machine halts, or \
                nothing was compared; 64 usage.
                """)
    }

    @OptionGroup var arguments: Node

    @Argument(help: "The directory of raftctl archive, or the folder of one cluster in it.", transform: ValueText.path)
    var archive: String

    package init() {}

    package func perform() throws {
        let node = try arguments.node()
        let input = try RaftArchive(at: archive, opensAhead: node.switchesUser)
        try node.switchToOwner()
        var recovery = node.recovery
        // A replay makes no cluster, so the addresses need not be valid.
        recovery.addresses = []
        var printing = Result<Void, any Error>.success(())
        try recovery.replay(input) { line in
            printing = printing.flatMap { Result { try printText(line.onOneLine + "\n") } }
        }
        try printing.get()
    }
}

/// A time with its zone, such as `2027-01-05T14:02Z`.
struct MomentArgument: ExpressibleByArgument {
    /// The time since 1970.
    let time: Duration

    init?(argument: String) {
        guard let text = DateText(argument) else { return nil }
        time = text.since1970
    }
}
