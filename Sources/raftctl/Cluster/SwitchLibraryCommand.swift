import ArgumentParser
import RaftClient
import RaftCore

/// The command `raftctl switch-library`.
struct SwitchLibraryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "switch-library", abstract: "Begins an upgrade of the state machine's library, such as SQLite.",
        discussion: """
            Run it before you upgrade any member. The cluster then rejects commands, and answers reads. Commands \
            resume as soon as you have restarted one voter with the new library. The other members then halt, and \
            answer only stale reads until you have upgraded them too, one at a time.
            """,
        example: "raftctl switch-library 'SQLite 3.45.1'")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The new library, as raftctl status names it for a node that has it.")
    var library: String?

    @Flag(help: "Cancel a switch that has not completed.")
    var cancel = false

    func validate() throws {
        guard (library == nil) == cancel else { throw ValidationError("give either a library or --cancel") }
    }

    func run() async throws {
        let client = try global.client()
        try await asking(isChange: true) { () async throws(RaftError) in
            guard let library else { return try await client.cancelLibrarySwitch() }
            try await client.switchLibrary(to: library)
        }
        await client.close()
        let text = library.map { "commands are rejected until a voter runs with \($0): upgrade one now" }
        try global.show((text ?? "the switch is cancelled") + "\n", ["nextLibrary": library])
    }
}
