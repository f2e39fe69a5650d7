import ArgumentParser
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership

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

    @Flag(help: "With --prefix: remove the keys in several steps. Needed for more than 25,000.")
    var inParts = false

    func validate() throws {
        guard prefix || !inParts else { throw ValidationError("--in-parts needs --prefix") }
        // An empty variable in a script must not empty the store.
        guard all == (prefix && key.isEmpty) else {
            throw ValidationError(
                "to remove all keys, write delete --prefix --all ''; otherwise name a key or a prefix")
        }
    }

    func run() async throws {
        try await global.withKeyValue { calls in
            let change = try await delete(KeySpan(key, isPrefix: prefix), with: calls)
            guard case .delete(let result) = change.output else { throw Failure.unexpectedAnswer }
            guard result.deleted > 0 else {
                throw Failure(.keyNotFound, prefix ? "no key begins with '\(key)'" : "key not found: \(key)")
            }
            try global.show(change, ["deleted": result.deleted])
        }
    }

    private func delete(_ span: KeySpan, with calls: KeyValueCalls) async throws -> (
        output: KeyValueOutput, index: LogIndex?
    ) {
        guard inParts else { return try await calls.apply(.delete(DeleteRequest(span))) }
        do { return (.delete(try await calls.store.deleteInParts(span)), nil) } catch let error as RaftError {
            throw Failure(ofStore: error, isChange: true)
        }
    }
}
