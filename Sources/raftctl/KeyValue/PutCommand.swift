import ArgumentParser
import RaftClient
import RaftKeyValue

/// The command `raftctl put`.
struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put", abstract: "Sets the value of a key; prints the revision.",
        discussion: """
            Without --ttl and --lease, the key stays until it is deleted, also if it had a lease before. With --output \
            json, the result also has the lease and the index in the log. get and watch take the revision as --revision.
            """,
        example: "raftctl put colour red")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key.")
    var key: String

    @Argument(help: "The value; - reads it from standard input. Write -- before a value that begins with a dash.")
    var value: String

    @Option(
        name: .customLong("ttl"),
        help: ArgumentHelp(
            "Delete the key after this time, such as 30s or 1h; at least 2s. It gets a new lease.", valueName: "time"))
    var timeToLive: TimeArgument?

    @Option(help: ArgumentHelp("Delete the key when this lease expires.", valueName: "lease"))
    var lease: LeaseArgument?

    func validate() throws {
        guard timeToLive == nil || lease == nil else { throw ValidationError("use --ttl or --lease, not both") }
    }

    func run() async throws {
        let value = try ValueArgument.bytes(value, atMost: KeyValueLimits.valueBytes)
        try await global.withKeyValue { calls in
            let own = try await ownLease(calls)
            let lease = own ?? lease?.id
            do throws(Failure) {
                let change = try await calls.apply(.put(key: Array(key.utf8), value: value, lease: lease))
                try global.show(change, ["lease": lease?.description])
            } catch {
                if let own, error.status == .refused { _ = try? await calls.apply(.revoke(own)) }
                throw error
            }
        }
    }

    private func ownLease(_ calls: KeyValueCalls) async throws(Failure) -> LeaseID? {
        guard let timeToLive else { return nil }
        do {
            return try await calls.grant(timeToLive.duration).id
        } catch {
            guard error.status == .unknown else { throw error }
            throw Failure(.unreachable, "the request for a lease got no answer, so the key was not set: retry")
        }
    }
}
