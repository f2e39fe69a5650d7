import ArgumentParser
import RaftClient
import RaftKeyValue
import RaftMembership

/// The command `raftctl txn`.
struct TransactionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "txn", abstract: "Compares, reads and changes several keys in one step.",
        discussion: """
            A transaction is a list of operations, or: if CONDITION [and CONDITION]... then OPERATION... [else \
            OPERATION...].

            Conditions: exists KEY; missing KEY; value KEY = VALUE; version KEY = NUMBER; created KEY = REVISION; \
            modified KEY = REVISION; lease KEY = LEASE (or none). In place of = you can write !=, < or >; quote them \
            for the shell. For a missing key, a condition on its value is false, and its numbers are 0.

            Operations: put KEY VALUE [lease LEASE]; get KEY; delete KEY; get-prefix PREFIX; delete-prefix PREFIX.

            Without arguments, the words come from standard input. There # begins a comment, and a word in double \
            quotes may contain spaces and \\\\, \\", \\t, \\n, \\r and \\xFF.

            Prints succeeded or failed with the revision, and then the keys that were read, as list does. Exits 4 if a \
            condition does not hold; the operations after else have run then.
            """,
        example: "raftctl txn if value a = 1 and missing b then put a 2 put b 1 else get a")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(
        help: ArgumentHelp("The words of the transaction. Write -- first if one begins with a dash.", valueName: "word")
    )
    var words: [String] = []

    @Flag(help: "Run each line of standard input as its own transaction, as it arrives. Stop at the first that fails.")
    var eachLine = false

    private static let maximumBytes = 16 << 20
    private var readsStandardInput: Bool { words.isEmpty || words == ["-"] }

    func validate() throws {
        guard readsStandardInput || !eachLine else {
            throw ValidationError("--each-line reads standard input, and takes no words")
        }
    }

    func run() async throws {
        if eachLine { return try await global.withKeyValue(runLines) }
        let text =
            readsStandardInput
            ? try TransactionText(text: try ValueArgument.standardInputText(atMost: Self.maximumBytes))
            : TransactionText(arguments: words)
        let transaction = try text.transaction()
        let (result, index) = try await global.withKeyValue { try await Self.run(transaction, $0) }
        try report(result, of: transaction, at: index)
    }

    private func runLines(_ calls: KeyValueCalls) async throws {
        for number in 1... {
            guard let line = try ValueArgument.nextLine("line \(number)", atMost: Self.maximumBytes) else { return }
            let text = try TransactionText(
                text: try ValueArgument.decode(line: line, number: number), firstLine: number)
            guard !text.isEmpty else { continue }
            let transaction = try text.transaction()
            do {
                let (result, index) = try await Self.run(transaction, calls)
                try report(result, of: transaction, at: index)
            } catch {
                guard var failure = Failure.of(error) else { throw error }
                failure.message = "line \(number): \(failure.message)"
                throw failure
            }
        }
    }

    /// Prints a result, and throws if a condition did not hold.
    private func report(_ result: TransactionResult, of transaction: KeyValueTransaction, at index: LogIndex?) throws {
        switch global.output {
        case .text:
            var bytes = Array("\(result.succeeded ? "succeeded" : "failed") at revision \(result.revision)\n".utf8)
            for case .range(let range) in result.results {
                for item in range.items { bytes += line(item.key, item.value) }
            }
            try StandardOutput.write(bytes)
        case .json:
            try StandardOutput.write(json: [
                "succeeded": result.succeeded, "revision": result.revision, "index": index?.rawValue,
                "results": result.results.map(Self.json),
            ])
        }
        guard !result.succeeded else { return }
        let effect = transaction.failure.isEmpty ? "nothing was changed" : "only the operations after else have run"
        throw Failure(.refused, "a condition does not hold: \(effect)")
    }

    private static func run(
        _ transaction: KeyValueTransaction, _ calls: KeyValueCalls
    ) async throws -> (TransactionResult, LogIndex?) {
        if transaction.isReadOnly { return (try await calls.store.transaction(transaction), nil) }
        // Sent in a session, because a later read could not show which branch has run.
        let (output, index) = try await calls.apply(.transaction(transaction), isRepeated: true)
        guard case .transaction(let result) = output else { throw Failure.unexpectedAnswer }
        return (result, index)
    }

    private static func json(_ result: OperationResult) -> JSON {
        switch result {
        case .range(let range): ["operation": "get", "entries": range.items.map { JSON($0) }]
        case .put: ["operation": "put"]
        case .delete(let delete): ["operation": "delete", "deleted": delete.deleted]
        case .transaction: ["operation": "txn"]
        }
    }
}
