import ArgumentParser
import RaftClient
import RaftKeyValue
import RaftPlatform

/// The command `raftctl get`.
struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Prints the value of a key, unchanged; or all keys with a prefix.",
        discussion: """
            On a terminal, a newline is added, and control characters are written as \\x1b. Exits 2 if the key does \
            not exist. With --output json, a key also has its revisions, its version and its lease.

            With --prefix, keys and values are printed as by list. No key is not an error.
            """,
        example: "raftctl get colour")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key.")
    var key: String

    @Flag(help: "Read all keys that begin with the key.")
    var prefix = false

    @Option(help: ArgumentHelp("Read the past, at this revision. (default: the present)", valueName: "revision"))
    var revision: RevisionArgument?

    @Option(
        help: ArgumentHelp("With --prefix: print only the first keys. (default: all)", valueName: "number"),
        transform: ValueText.number)
    var limit: Int?

    @Flag(help: "With --prefix: print no values.")
    var keysOnly = false

    @Flag(help: "With --prefix: print only the number of keys.")
    var count = false

    @OptionGroup var freshness: FreshnessOptions

    func validate() throws {
        guard prefix || limit == nil && !keysOnly && !count else {
            throw ValidationError("--limit, --keys-only and --count need --prefix")
        }
        guard !count || limit == nil && !keysOnly else {
            throw ValidationError("--count prints no keys: leave out --limit and --keys-only")
        }
        guard limit ?? 1 > 0 else { throw ValidationError("--limit must be at least 1") }
    }

    func run() async throws {
        let request = RangeRequest(
            KeySpan(key, isPrefix: prefix), revision: revision?.revision ?? 0, limit: limit ?? 0, keysOnly: keysOnly,
            countOnly: count)
        try await global.withKeyValue { calls in
            let store = calls.store.reading(freshness.guarantee)
            guard !prefix || count else {
                return try await StandardOutput.write(request, of: store, as: global.output, isSummarized: true)
            }
            let page = try await store.range(request)
            if count {
                return try global.show(
                    "\(page.count)\n", ["count": page.count, "revision": revision?.revision ?? page.revision])
            }
            guard let item = page.items.first else { throw Failure(.keyNotFound, "key not found: \(key)") }
            switch global.output {
            case .text: try StandardOutput.write(item.value + (StandardOutput.isTerminal ? [UInt8(ascii: "\n")] : []))
            case .json: try StandardOutput.write(json: JSON(item))
            }
        }
    }
}
