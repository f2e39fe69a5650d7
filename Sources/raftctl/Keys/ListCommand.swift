import ArgumentParser
import RaftClient
import RaftKeyValue

/// The command `raftctl list`.
struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "Prints keys and values, one pair per line, separated by a tab.",
        discussion: """
            The keys are in byte order. A backslash, a tab and line ends are written as \\\\, \\t, \\n and \\r. On a \
            terminal, other control characters are written as \\x1b. A long list is read in parts, so writes during \
            the command may be partly visible.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "Only keys with this prefix.")
    var prefix: String = ""

    @OptionGroup var freshness: FreshnessOptions

    func run() async throws {
        let machine = try global.keyValue()
        var isFirst = true
        if global.output == .json { try StandardOutput.write(#"{"entries":["#) }
        try await machine.list(prefix, guarantee: freshness.guarantee) { (entries, _) throws(Failure) in
            try show(entries, isFirst: isFirst)
            isFirst = isFirst && entries.isEmpty
        }
        await machine.close()
        if global.output == .json { try StandardOutput.write("]}\n") }
    }

    private func show(_ entries: [KeyValueItem], isFirst: Bool) throws(Failure) {
        var bytes: [UInt8] = []
        for (position, entry) in entries.enumerated() {
            switch global.output {
            case .text:
                bytes += escaped(entry.key) + [UInt8(ascii: "\t")] + escaped(entry.value) + [UInt8(ascii: "\n")]
            case .json:
                if !isFirst || position > 0 { bytes.append(UInt8(ascii: ",")) }
                bytes += try JSON.text(JSON(key: entry.key, value: entry.value)).utf8
            }
        }
        try StandardOutput.write(bytes)
    }
}
