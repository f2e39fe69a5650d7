import ArgumentParser
import RaftKeyValue

/// The command `raftctl cas`.
struct CompareAndSetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cas", abstract: "Sets the value of a key if it has the old value; prints the revision.",
        discussion: "Exits 4 if the key has another value or does not exist.",
        example: "raftctl cas colour red blue")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key.")
    var key: String

    @Argument(help: "The value that the key must have; - reads it from standard input.")
    var old: String

    @Argument(help: "The value to set; - reads it from standard input.")
    var new: String

    func validate() throws {
        if old == "-", new == "-" { throw ValidationError("only one of the two values can come from standard input") }
    }

    func run() async throws {
        let command = KeyValueCommand.compareAndSet(
            key: Array(key.utf8), expected: try ValueArgument.bytes(old, atMost: KeyValueLimits.valueBytes),
            new: try ValueArgument.bytes(new, atMost: KeyValueLimits.valueBytes))
        try await global.withKeyValue { calls in
            // Sent in a session, because a later read could not show whether this command set the value.
            let change = try await calls.apply(command, isRepeated: true)
            guard case .transaction(let result) = change.output else { throw Failure.unexpectedAnswer }
            if result.succeeded { return try global.show(change) }
            guard case .range(let found)? = result.results.first, let current = found.items.first?.value else {
                throw Failure(.refused, "nothing was changed: key \(key) does not exist")
            }
            let shown = String(decoding: escaped(Array(current.prefix(100))), as: UTF8.self)
            let rest = current.count > 100 ? "…" : ""
            throw Failure(.refused, "nothing was changed: the value of key \(key) is \(shown)\(rest)")
        }
    }
}
