import ArgumentParser
import RaftClient
import RaftKeyValue
import RaftPlatform

/// The command `raftctl lease`.
struct LeaseCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lease", abstract: "Manages leases, whose keys are deleted when they expire.",
        discussion: "Attach a key with put --lease. A command exits 2 if its lease does not exist or has expired.",
        subcommands: [Grant.self, Revoke.self, KeepAlive.self, Show.self, List.self],
        example: "raftctl lease grant 30s")

    struct Grant: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Creates a lease; prints its number in hexadecimal.",
            example: "raftctl lease grant 30s")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @Argument(help: ArgumentHelp("The time to live, such as 30s or 1h; at least 2s.", valueName: "time"))
        var timeToLive: TimeArgument

        func run() async throws {
            let lease = try await global.withKeyValue { try await $0.grant(timeToLive.duration) }
            try global.show("\(lease.id)\n", ["lease": "\(lease.id)", "ttlMs": lease.timeToLive.wholeMilliseconds])
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Revokes a lease and deletes its keys; prints the revision.",
            example: "raftctl lease revoke 694d77aa9e38260f")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @Argument(help: "The lease.")
        var lease: LeaseArgument

        func run() async throws {
            try global.show(try await global.withKeyValue { try await $0.apply(.revoke(lease.id)) })
        }
    }

    struct KeepAlive: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Renews a lease until interrupted; prints its time to live each time.",
            discussion: """
                If no node answers after the first renewal, the command reports this on standard error and continues.
                """,
            example: "raftctl lease keep-alive 694d77aa9e38260f")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @Argument(help: "The lease.")
        var lease: LeaseArgument

        @Flag(help: "Renew the lease only once.")
        var once = false

        func run() async throws {
            try await global.withKeyValue { calls in
                var timeToLive = try await renew(calls)
                var isCutOff = false
                while !once {
                    try await Task.sleep(for: isCutOff ? .milliseconds(100) : timeToLive / 3)
                    do throws(Failure) {
                        timeToLive = try await renew(calls)
                        isCutOff = false
                    } catch {
                        guard error.isTemporary else { throw error }
                        if !isCutOff { StandardOutput.writeError("raftctl: the lease was not renewed; retrying\n") }
                        isCutOff = true
                    }
                }
            }
        }

        private func renew(_ calls: KeyValueCalls) async throws(Failure) -> Duration {
            // In a session, the client fails over to another node if one hangs.
            guard case .renewed(let times, _) = try await calls.apply(.keepAlive([lease.id]), isRepeated: true).output,
                times.count == 1
            else { throw .unexpectedAnswer }
            guard let time = times[0] else { throw LeaseCommand.notFound(lease.id) }
            try global.show("\(DurationText(time))\n", ["lease": "\(lease.id)", "ttlMs": time.wholeMilliseconds])
            return time
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints the time to live of a lease, the time that is left, and its keys.",
            example: "raftctl lease show 694d77aa9e38260f")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        @Argument(help: "The lease.")
        var lease: LeaseArgument

        func run() async throws {
            try await global.withKeyValue { calls in
                guard let found = try await calls.store.lease(lease.id, withKeys: true),
                    let left = try await calls.store.timeLeft(of: lease.id)
                else { throw LeaseCommand.notFound(lease.id) }
                try show(found, left: left)
            }
        }

        private func show(_ lease: KeyValueLease, left: Duration) throws(Failure) {
            guard global.output == .text else {
                return try StandardOutput.write(json: [
                    "lease": "\(lease.id)", "ttlMs": lease.timeToLive.wholeMilliseconds,
                    "leftMs": left.wholeMilliseconds, "keyCount": lease.keyCount,
                    "keys": lease.keys.map { JSON(key: $0, value: nil) },
                ])
            }
            let head = [
                "lease  \(lease.id)", "ttl    \(DurationText(lease.timeToLive))", "left   \(left.components.seconds)s",
                "keys   \(lease.keyCount)" + (lease.keys.count < lease.keyCount ? ", of which the first are:" : ""),
            ]
            try StandardOutput.write(head.flatMap { ($0 + "\n").utf8 } + lease.keys.flatMap { line($0) })
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Prints the numbers of all leases, one per line.",
            example: "raftctl lease list")

        @OptionGroup(title: "Global options") var global: GlobalOptions

        func run() async throws {
            let leases = try await global.withKeyValue { try await $0.store.leases() }.map(\.description)
            try global.show(leases.map { $0 + "\n" }.joined(), ["leases": leases])
        }
    }

    private static func notFound(_ lease: LeaseID) -> Failure {
        Failure(.keyNotFound, "lease \(lease) does not exist or has expired")
    }
}

extension Duration {
    /// The duration in milliseconds, rounded towards zero.
    var wholeMilliseconds: Int64 { Int64(clamping: attoseconds / 1_000_000_000_000_000) }
}
