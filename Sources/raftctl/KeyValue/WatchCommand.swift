import ArgumentParser
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership

/// The command `raftctl watch`.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Prints a key and its value like list, and then each change, until interrupted.",
        discussion: """
            Each put has a line with the key and its value. A delete has a line without a tab and a value. With \
            --output json, each line is an object, in which modRevision is the revision of the change, and the value \
            of a deleted key is null.

            No change is missed or repeated, also if nodes fail. If no node answers, the command reports this on \
            standard error and continues. It exits 4 if a change that it needs was compacted, or if the cluster \
            was restored or formed again.
            """,
        example: "raftctl watch app/ --prefix")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key. (default: all keys)")
    var key: String?

    @Flag(help: "Watch all keys that begin with the key.")
    var prefix = false

    @Option(
        help: ArgumentHelp(
            "Print the changes from this revision on, and not the present values.", valueName: "revision"))
    var revision: RevisionArgument?

    @OptionGroup var freshness: FreshnessOptions

    func run() async throws {
        let span = key.map { KeySpan($0, isPrefix: prefix) } ?? .all
        try await global.withKeyValue { calls in
            let store = calls.store.reading(freshness.guarantee)
            var next = revision?.revision ?? 0
            if revision == nil {
                for try await page in store.pages(RangeRequest(span)) {
                    try show(page.items.map { KeyValueEvent(.put, $0) })
                    next = page.revision + 1
                }
            }
            try await follow(WatchRequest(span, from: next, reportsProgress: true), in: store, of: calls.client)
        }
    }

    /// Prints changes until the process is interrupted. Begins again where it was if the cluster cannot be reached.
    private func follow(_ request: WatchRequest, in store: KeyValueStore, of client: RaftClient) async throws {
        var request = request
        var cluster: ClusterID?
        var hasBegun = revision == nil
        var isCutOff = false
        while true {
            do {
                for try await update in store.watch(request).updates {
                    if case .created = update { cluster = try await identity(of: client, expecting: cluster) }
                    if isCutOff { StandardOutput.writeError("raftctl: the keys can be read again\n") }
                    hasBegun = true
                    isCutOff = false
                    try show(update.events)
                    switch update {
                    case .created: break
                    case .events(_, let last), .progress(let last): request.start = max(request.start ?? 0, last + 1)
                    }
                }
                throw Failure.unexpectedAnswer
            } catch {
                guard hasBegun, let failure = Failure.of(error), failure.isTemporary else { throw error }
                if !isCutOff { StandardOutput.writeError("raftctl: \(failure.message); retrying\n") }
                isCutOff = true
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    /// Returns the identity of the cluster. Throws if it has changed, because revisions then mean something else.
    private func identity(of client: RaftClient, expecting former: ClusterID?) async throws -> ClusterID? {
        guard let present = try await client.status().cluster else { return former }
        guard former == nil || present == former else {
            throw Failure(.refused, "the cluster was restored or formed again: start a new watch")
        }
        return present
    }

    private func show(_ events: [KeyValueEvent]) throws(Failure) {
        var bytes: [UInt8] = []
        for event in events {
            switch global.output {
            case .text: bytes += line(event.item.key, event.kind == .put ? event.item.value : nil)
            case .json: bytes += try (JSON.text(JSON(event.item, withValue: event.kind == .put)) + "\n").utf8
            }
        }
        try StandardOutput.write(bytes)
    }
}
