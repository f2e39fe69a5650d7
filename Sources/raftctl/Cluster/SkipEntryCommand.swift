import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform

/// The command `raftctl skip-entry`.
struct SkipEntryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip-entry", abstract: "Rejects a command that halts every member, without running it.",
        discussion: """
            Every member first promises not to run the entry. The skip is then recorded in the log, and the state \
            machines continue after the entry. Nothing is skipped if a member has applied it, or does not answer. If \
            the outcome is unknown, repeat the command. The default of --timeout is a minute.
            """,
        example: "raftctl skip-entry 1234")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: "The entry before which the state machines have halted, as raftctl status names it.",
        transform: ValueText.number)
    var index: UInt64

    @Flag(help: "Skip the entry although a member that is offline or was restarted may have acknowledged it.")
    var acceptLoss = false

    @Flag(help: "Only collect the promises. A node that restarts then halts before the entry, and can give a backup.")
    var prepare = false

    @Flag(help: "Release the members from their promises, unless the entry is skipped already.")
    var cancel = false

    func validate() throws {
        if cancel, prepare || acceptLoss { throw ValidationError("--cancel takes no other flag: leave it out") }
    }

    func run() async throws {
        let goal: SkipGoal = cancel ? .cancel : prepare ? .prepare : .skip
        let client = try global.client(defaultTimeout: .seconds(60))
        let reply = try await asking(isChange: true) { () async throws(RaftError) in
            try await client.call(SkipEntry(LogIndex(index), goal: goal, acceptsLoss: acceptLoss))
        }
        await client.close()
        var text =
            switch goal {
            case .skip: "entry \(index) is skipped\n"
            case .prepare: "the members do not run entry \(index) until you skip it, or use --cancel\n"
            case .cancel: "the members may run entry \(index)\n"
            }
        for node in reply.needRestart {
            text += "restart node \(node): the failed command may have changed a part of its state\n"
        }
        try global.show(
            text, ["index": index, "skipped": goal == .skip, "needRestart": reply.needRestart.map(\.rawValue)])
    }
}
