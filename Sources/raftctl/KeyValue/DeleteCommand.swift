import ArgumentParser
import RaftClient
import RaftCore
import RaftKeyValue

/// The command `raftctl delete`.
struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Removes a key, or all keys with a prefix; prints the revision.",
        discussion: """
            Exits 2 if no key was removed. With --output json, the result also has the number of removed keys, and \
            the index in the log.
            """,
        example: "raftctl delete colour")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key.")
    var key: String

    @Flag(help: "Remove all keys that begin with the key, in one step.")
    var prefix = false

    @Flag(help: "With --prefix: allow an empty prefix, which removes all keys.")
    var all = false

    func validate() throws {
        // An empty variable in a script must not empty the store.
        guard all == (prefix && key.isEmpty) else {
            throw ValidationError(
                "to remove all keys, write delete --prefix --all ''; otherwise name a key or a prefix")
        }
    }

    func run() async throws {
        try await global.withKeyValue { calls in
            let change = try await calls.apply(.delete(DeleteRequest(KeySpan(key, isPrefix: prefix))))
            guard case .delete(let result) = change.output else { throw Failure.unexpectedAnswer }
            guard result.deleted > 0 else {
                throw Failure(.keyNotFound, prefix ? "no key begins with '\(key)'" : "key not found: \(key)")
            }
            try global.show(change, ["deleted": result.deleted])
        }
    }
}
