import ArgumentParser
import RaftKeyValue

/// The command `raftctl delete`.
struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Removes a key; prints the index in the log.",
        discussion: "Exits 2 if the key does not exist.")

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key.")
    var key: String

    func run() async throws {
        let machine = try global.keyValue()
        let (output, index) = try await machine.apply(.delete(key: Array(key.utf8)))
        await machine.close()
        if case .delete(let result) = output, result.deleted == 0 {
            throw Failure(.keyNotFound, "key not found: \(key)")
        }
        try global.show(index)
    }
}
