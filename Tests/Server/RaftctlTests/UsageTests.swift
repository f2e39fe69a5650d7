import ArgumentParser
import TestHelpers
import Testing

@testable import raftctl

@Suite("raftctl shows how to use it")
struct UsageTests {
    /// Returns all commands below `parent`.
    private func commands(of parent: any ParsableCommand.Type = Raftctl.self) -> [any ParsableCommand.Type] {
        parent.configuration.subcommands.flatMap { [$0] + commands(of: $0) }
    }

    /// Splits a line as a shell does, with single quotes.
    private func words(_ line: String) -> [String] {
        line.split(separator: "'", omittingEmptySubsequences: false).enumerated().flatMap { position, part in
            position % 2 == 1 ? [String(part)] : part.split(separator: " ").map(String.init)
        }
    }

    private func advice(_ arguments: [String]) -> String {
        do {
            _ = try Raftctl.parseAsRoot(arguments)
            return "accepted"
        } catch {
            return Raftctl.advice(for: error, arguments: arguments)
        }
    }

    @Test("Each command is in a group, and its help has an example that the command accepts", .slow)
    func examples() throws {
        #expect(Raftctl.configuration.ungroupedSubcommands.isEmpty && commands().count > 30)
        for command in commands() {
            let example = try #require(command.configuration.example, "\(command)")
            #expect(Raftctl.helpMessage(for: command, columns: 80).contains(example))
            let parsed = type(of: try Raftctl.parseAsRoot(Array(words(example).dropFirst())))
            let isOwn = ([command] + commands(of: command)).contains { $0 == parsed }
            #expect(isOwn, "\(example)")
        }
    }

    @Test("Each option that refuses a value says how to write one", .slow)
    func values() throws {
        var refused: Set<String> = []
        for command in commands() {
            let example = words(command.configuration.example ?? "").dropFirst().prefix { $0 != "--" }
            for line in Raftctl.helpMessage(for: command, columns: 200).split(separator: "\n")
            where line.hasPrefix("  --") && line.contains(" <") {
                let option = String(line.dropFirst(2).prefix { $0 != " " })
                if Self.globalHelp.contains(" \(option) <"), command != StatusCommand.self { continue }
                let text = advice(example + [option, "?"])
                guard text.contains("is invalid") else { continue }
                refused.insert(option)
                #expect(text.contains(": write "), "\(text)")
            }
        }
        #expect(refused.isSuperset(of: ["--ttl", "--timeout", "--size", "--expect"]))
    }

    private static let globalHelp = Raftctl.helpMessage()

    @Test(
        "A usage error is one line with the correction", .slow,
        arguments: [
            ("stauts --watch", "unknown command 'stauts'; did you mean 'raftctl status'?"),
            ("--cluster get --no-follow del a", "'raftctl delete'?"), ("set a b", "'raftctl put'?"),
            ("member ad 4", "'raftctl member add'?"), ("promote 4", "'raftctl member promote'?"),
            ("frobnicate", "raftctl --help lists the commands"), ("'a\nb'", "unknown command"),
            ("get a --prefx", "unknown option '--prefx'; did you mean '--prefix'?"),
            ("--endpont unix:/a status", "unknown option '--endpont'"),
            ("put a b --ttl 30", "(ms, s, m, h or d), such as 30s; see raftctl put --help"),
            ("--timeout 5 status", "such as 30s"), ("lease grant 30", "such as 30s"), ("member add 4", "4=unix:"),
            ("member remove x", "the number of a node"), ("member change x", "4=tcp:"),
            ("put a", "'<value>'; example: raftctl put colour red"), ("get a b", "example: raftctl get colour"),
            ("member add 4=ws://0.0.0.0:80/raft", "is a wildcard address"),
            ("member change 1 4=node4:7101", "does not begin with unix: or tcp:"),
            ("restore monday.backup", "see raftd restore --help"),
            ("trace --level loud", "write one of trace, debug, "),
        ])
    func corrections(line: String, correction: String) {
        let text = advice(words(line))
        #expect(text.contains(correction) && !text.contains("\n"), "\(text)")
    }

    @Test(
        "An address with credentials is rejected, and not quoted", .slow,
        arguments: ["member add 4=", "member change 1 4=", "bootstrap --member=1="],
        ["wss://u:SEKRET@host/raft", "wss://host/raft?token=SEKRET", "tcp:u:SEKRET@host:1"])
    func credentials(command: String, address: String) {
        let text = advice(words(command + address))
        #expect(text.contains("has a user or a query"), "\(text)")
        #expect(!text.contains("SEKRET"))
    }

    @Test("A URL as endpoint is called an HTTP address")
    func url() throws {
        let options = try GlobalOptions.parse(["--endpoint", "http://127.0.0.1:2379"])
        let failure = #expect(throws: Failure.self) { try options.endpoints() }
        #expect(failure?.status == .usage && failure?.message.contains("is an HTTP address") == true)
    }
}
