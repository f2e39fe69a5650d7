import ArgumentParser
import RaftKeyValue

/// The command `raftctl list`.
struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints keys and values, one pair per line, separated by a tab.",
        discussion: """
            The keys are in byte order. A backslash, a tab and line ends are written as \\\\, \\t, \\n and \\r. On a \
            terminal, other control characters are written as \\x1b. A long list is read in parts, which all show \
            the same revision. For more options, use get --prefix.
            """,
        example: "raftctl list app/")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "Only keys with this prefix.")
    var prefix: String = ""

    @OptionGroup var freshness: FreshnessOptions

    func run() async throws {
        try await global.withKeyValue { calls in
            try await StandardOutput.write(
                RangeRequest(KeySpan(prefix, isPrefix: true)), of: calls.store.reading(freshness.guarantee),
                as: global.output, isSummarized: false)
        }
    }
}
