import ArgumentParser
import RaftClient
import RaftCore
import RaftKeyValue

/// The command `raftctl copy`.
struct CopyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "copy", abstract: "Puts keys back, from an earlier revision or from another cluster.",
        discussion: """
            The command reads all keys with the prefix at one revision, and writes them to this cluster in batches. \
            It creates a key only if that is missing at the moment of the write, so it never overwrites newer data, \
            and you can repeat it after an interruption. Keys with a lease are skipped, because a copied lock would \
            be held for ever.
            """,
        example: "raftctl copy app/ --revision 41")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The prefix of the keys; '' for all.")
    var prefix: String

    @Option(help: ArgumentHelp("Read the keys at this revision. (default: the present)", valueName: "revision"))
    var revision: RevisionArgument?

    @Option(
        help: ArgumentHelp(
            "Read the keys from this endpoint, such as a restored node. (default: this cluster)", valueName: "address"))
    var from: String?

    @Flag(help: "Also replace keys that exist. Without --from, this first reads all values into memory.")
    var overwrite = false

    @Flag(help: "Also copy keys that have a lease. The copies have none.")
    var includeLeased = false

    @Flag(help: "Write nothing, and print the keys that would be written.")
    var dryRun = false

    func validate() throws {
        if revision == nil, from == nil { throw ValidationError("name the source with --revision, --from, or both") }
    }

    func run() async throws {
        let other = try from.map {
            KeyValueCalls(
                try global.client(
                    for: GlobalOptions.addresses([$0]), isOperator: false, machine: KeyValueCalls.machine,
                    isAnyCluster: true))
        }
        let progress = ProgressLine()
        var counts = KeyCopy.Counts()
        do {
            try await global.withKeyValue { calls in
                let copy = KeyCopy(
                    to: calls.store, limits: try await calls.store.status().limits, overwrites: overwrite,
                    includesLeased: includeLeased, isDryRun: dryRun)
                let pages = (other ?? calls).store.pages(prefix: prefix, at: revision?.revision)
                // Replaced values enter the history, and could have the source's revision compacted.
                try await copy.run(pages, readsFirst: overwrite && other == nil && !dryRun, counts: &counts) {
                    counts, keys in
                    if dryRun, global.output == .text {
                        progress.clear()
                        try StandardOutput.write(keys.flatMap { line($0) })
                    }
                    progress.show("copying", UInt64(counts.done), of: UInt64(counts.total), in: .keys)
                }
            }
        } catch var failure as Failure {
            progress.clear()
            if counts.written > 0, !dryRun { failure.message += " (\(counts.written) keys were copied before that)" }
            throw failure
        }
        progress.clear()
        await other?.close()
        try show(counts)
    }

    private func show(_ counts: KeyCopy.Counts) throws {
        var text = "\(dryRun ? "would copy" : "copied") \(counts.written) of \(counts.total) keys"
        if counts.existing > 0 { text += "; skipped \(counts.existing) that exist (see --overwrite)" }
        if counts.leased > 0 { text += "; skipped \(counts.leased) with a lease (see --include-leased)" }
        try global.show(
            text + "\n",
            [
                "keys": counts.total, "copied": counts.written, "existing": counts.existing, "leased": counts.leased,
                "dryRun": dryRun,
            ])
    }
}
