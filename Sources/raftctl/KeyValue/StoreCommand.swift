import ArgumentParser
import RaftClient
import RaftKeyValue
import RaftPlatform

/// The command `raftctl store`.
struct StoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store", abstract: "Shows the size of the key-value store, limits it, and compacts its history.",
        subcommands: [Status.self, Limits.self, Compact.self, RootPasswordCommand.self],
        example: "raftctl store status")

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints the revisions, and the numbers of keys, leases and bytes.",
            example: "raftctl store status")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @OptionGroup var freshness: FreshnessOptions

        func run() async throws {
            let status = try await global.withKeyValue { try await $0.store.reading(freshness.guarantee).status() }
            let limit = status.limits.sizeBytes == 0 ? "" : " of \(ByteCountText(status.limits.sizeBytes))"
            try global.show(
                """
                revision   \(status.revision)
                compacted  \(status.compactedRevision)
                keys       \(status.keys)
                leases     \(status.leases)
                size       \(status.bytes) bytes\(limit)\(status.isOverLimit ? ": full, puts are refused" : "")
                history    \(status.historyBytes) bytes

                """,
                [
                    "revision": status.revision, "compactedRevision": status.compactedRevision, "keys": status.keys,
                    "leases": status.leases, "bytes": status.bytes, "historyBytes": status.historyBytes,
                    "full": status.isOverLimit, "limits": JSON(status.limits),
                ])
        }
    }

    struct Limits: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints the limits of the store, after it has set those that are given.",
            discussion: """
                The limits are a part of the replicated state. Write none to turn off that of the size or the history. \
                For requests above 2MiB, also set raft.maximumCommandBytes to 12MiB on each node.
                """,
            example: "raftctl store limits --size 2GiB --history-age 1h")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @Option(
            help: ArgumentHelp(
                "The size of keys, history and leases above which puts are refused, such as 2GiB.", valueName: "bytes"))
        var size: Limit<ByteCountText>?

        @Option(help: ArgumentHelp("The age at which history is compacted, such as 1h.", valueName: "time"))
        var historyAge: Limit<DurationText>?

        @Option(help: ArgumentHelp("The size above which history is compacted, such as 256MiB.", valueName: "bytes"))
        var historySize: Limit<ByteCountText>?

        @Option(
            help: ArgumentHelp("The size of a value, and of a request to a gateway: up to 10MiB.", valueName: "bytes"))
        var requestSize: Limit<ByteCountText>?

        @Option(
            help: ArgumentHelp("The operations in a list of a transaction: up to 10000.", valueName: "number"),
            transform: ValueText.number)
        var operations: Int?

        func run() async throws {
            let limits = try await global.withKeyValue { calls in
                var limits = try await calls.store.status().limits
                guard size != nil || historyAge != nil || historySize != nil || requestSize != nil || operations != nil
                else { return limits }
                if let size { limits.sizeBytes = size.value?.bytes ?? 0 }
                if let historyAge { limits.historyAge = historyAge.value?.duration ?? .zero }
                if let historySize { limits.historyBytes = historySize.value?.bytes ?? 0 }
                if let requestSize { limits.requestBytes = requestSize.value?.bytes ?? KeyValueLimits.valueBytes }
                if let operations { limits.operations = operations }
                _ = try await calls.apply(.setLimits(limits))
                return limits
            }
            try global.show(
                """
                size          \(limits.sizeBytes > 0 ? "\(ByteCountText(limits.sizeBytes))" : "none")
                history-age   \(limits.historyAge > .zero ? "\(DurationText(limits.historyAge))" : "none")
                history-size  \(limits.historyBytes > 0 ? "\(ByteCountText(limits.historyBytes))" : "none")
                request-size  \(ByteCountText(limits.requestBytes))
                operations    \(limits.operations)

                """, JSON(limits))
        }
    }

    struct Compact: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Discards the history before a revision; prints that revision.",
            discussion: """
                The revision itself can still be read and watched. Watches that are further behind are cancelled. The \
                store also compacts by itself: see store limits. For the Raft log, use raftctl compact-log.
                """,
            example: "raftctl store compact 1000")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @Argument(help: "The oldest revision to keep. (default: the present one)")
        var revision: RevisionArgument?

        func run() async throws {
            let compacted = try await global.withKeyValue { calls in
                let wanted = if let revision { revision.revision } else { try await calls.store.status().revision }
                do throws(Failure) {
                    _ = try await calls.apply(.compact(wanted))
                } catch {
                    guard revision == nil, let refusal = error.refusal as? KeyValueError, refusal.code == .compacted
                    else { throw error }
                    return refusal.revision ?? wanted
                }
                return wanted
            }
            try global.show("\(compacted)\n", ["compactedRevision": compacted])
        }
    }

    /// A limit with its unit, or `none`.
    struct Limit<Value: LosslessStringConvertible & Sendable>: ExpressibleByArgument {
        let value: Value?

        init?(argument: String) {
            value = Value(argument)
            guard value != nil || ValueText.word(argument, among: ["none"]) != nil else { return nil }
        }
    }
}

extension JSON {
    /// Creates the object of the limits, in which 0 means none.
    fileprivate init(_ limits: KeyValueLimits) {
        self = [
            "sizeBytes": limits.sizeBytes, "historyAgeMs": limits.historyAge.wholeMilliseconds,
            "historyBytes": limits.historyBytes, "requestBytes": limits.requestBytes, "operations": limits.operations,
        ]
    }
}
