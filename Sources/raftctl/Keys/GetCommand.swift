import ArgumentParser
import RaftClient
import RaftKeyValue

/// The command `raftctl get`.
struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Prints the value of a key, unchanged.",
        discussion: """
            On a terminal, a newline is added, and control characters are written as \\x1b. Exits 2 if the key does \
            not exist.
            """)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The key.")
    var key: String

    @OptionGroup var freshness: FreshnessOptions

    func run() async throws {
        let machine = try global.keyValue()
        let answer = try await machine.answer(.get(key: Array(key.utf8)), freshness.guarantee)
        await machine.close()
        guard let value = answer.value else { throw Failure(.keyNotFound, "key not found: \(key)") }
        switch global.output {
        case .text: try StandardOutput.write(value + (StandardOutput.isTerminal ? [UInt8(ascii: "\n")] : []))
        case .json: try StandardOutput.write(json: JSON(key: Array(key.utf8), value: value))
        }
    }
}
