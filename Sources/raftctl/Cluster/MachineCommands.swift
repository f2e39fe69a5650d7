import ArgumentParser
import RaftClient
import RaftCore

/// The command `raftctl propose`.
struct ProposeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "propose", abstract: "Applies a command to the state machine, and prints its output.",
        discussion: """
            Works with any state machine. The command and the output are JSON, such as 5 or {"add":{"amount":5}}. If \
            the command is wrong, the error shows what the state machine expects. Write a date as \
            "2030-01-31T12:00:00Z", and a duration as "4s".
            """,
        example: #"raftctl propose '{"add":{"amount":5}}'"#)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The command as JSON; - reads it from standard input.")
    var command: String

    func run() async throws {
        let client = try global.client(isOperator: false)
        let json = Array(try ValueArgument.text(command, atMost: RaftOptions().maximumCommandBytes).utf8)
        let command = try await asking { () async throws(RaftError) in
            try await client.translate(json, .command)
        }
        let output = try await asking(isChange: true) { () async throws(RaftError) in
            try await client.propose(command)
        }
        do {
            try StandardOutput.write(try await client.translate(output, .output) + [UInt8(ascii: "\n")])
        } catch let error as RaftError {
            throw Failure(.failed, "the command was applied, but its output cannot be shown: \(error.message)")
        }
        await client.close()
    }
}

/// The command `raftctl query`.
struct QueryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "query", abstract: "Sends a query to the state machine, and prints the answer.",
        discussion: "Works with any state machine. The query and the answer are JSON, as for propose.",
        example: #"raftctl query '{"total":{}}'"#)

    @OptionGroup(title: "Global options") var global: GlobalOptions

    @Argument(help: "The query as JSON; - reads it from standard input.")
    var query: String

    @OptionGroup var freshness: FreshnessOptions

    func run() async throws {
        let client = try global.client(isOperator: false)
        let json = Array(try ValueArgument.text(query, atMost: RaftOptions().maximumCommandBytes).utf8)
        let answer = try await asking { () async throws(RaftError) in
            let query = try await client.translate(json, .query)
            return try await client.translate(
                try await client.query(query, freshness.guarantee), .answer)
        }
        await client.close()
        try StandardOutput.write(answer + [UInt8(ascii: "\n")])
    }
}
