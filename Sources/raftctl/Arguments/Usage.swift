import ArgumentParser
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing

extension CommandConfiguration {
    private static let exampleTitle = "Example:\n  "

    /// Creates the configuration of a command whose help has an example. Usage errors show it too.
    init(
        commandName: String? = nil, abstract: String, usage: String? = nil, discussion: String? = nil,
        subcommands: [any ParsableCommand.Type] = [], example: String
    ) {
        self.init(
            commandName: commandName, abstract: abstract, usage: usage,
            discussion: (discussion.map { $0 + "\n\n" } ?? "") + Self.exampleTitle + example, subcommands: subcommands)
    }

    /// The example in the help; nil if there is none.
    var example: String? { discussion.firstRange(of: Self.exampleTitle).map { String(discussion[$0.upperBound...]) } }
}

extension Raftctl {
    /// How to write each kind of value, by its name in the help.
    private static let forms = [
        "time": "a duration above 0 with its unit (ms, s, m, h or d), such as 30s",
        "bytes": "a size with a binary unit (KiB, MiB or GiB; G and GB are ambiguous), such as 256MiB, or none",
        "revision": "a number from 1, as put prints it",
        "lease": "the hexadecimal number that lease grant or lease list prints",
        "id": "the number of a node, as member list shows it",
        "id=address": "the number of the node and its address, such as 4=unix:/run/raftd/4.sock or 4=tcp:10.0.0.4:7101",
        "id[=address]": "the number of a member, or a new node such as 4=tcp:10.0.0.4:7101",
        "index@term": "the entry that member list shows, such as 12@3",
    ]

    /// Returns one line with the mistake that the parser has found in `arguments`, and its correction.
    static func advice(for error: any Error, arguments: [String]) -> String {
        func outline(_ type: any ParsableCommand.Type) -> UsageAdvice.Command {
            UsageAdvice.Command(
                name: type._commandName, example: type.configuration.example,
                subcommands: type.configuration.subcommands.map(outline))
        }
        if let command = arguments.first, ["restore", "recover", "inspect", "log", "replay"].contains(command) {
            return "'\(command)' is a command of the daemon, on the host of a node: see raftd \(command) --help"
        }
        let advice = UsageAdvice(for: outline(Self.self), help: helpMessage(), forms: forms)
        let mistake = addressMistake(in: arguments) ?? message(for: error)
        return EscapedText.line(advice.line(for: mistake, arguments: arguments))
    }

    /// Returns what is wrong with the first invalid address of an `ID=ADDRESS`; nil if there is none.
    ///
    /// The parser's own message has no reason, and quotes the value, which may contain a password.
    private static func addressMistake(in arguments: [String]) -> String? {
        guard arguments.contains("member") || arguments.contains("bootstrap") else { return nil }
        for argument in arguments {
            let value = argument.trimmingPrefix("--member=")
            guard let sign = value.firstIndex(of: "="), NodeID(typed: value[..<sign]) != nil else { continue }
            do { _ = try MemberAddress.parse(String(value[sign...].dropFirst())) } catch { return error.message }
        }
        return nil
    }
}
