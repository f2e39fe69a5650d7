import FoundationEssentials
import Glibc
import TestHelpers
import Testing

/// Users search the guides for the words of a message, so these must quote the messages that the programs print.
@Suite("The guides to repairs")
struct TroubleshootingTests {
    private static let pages = [
        "QuorumProblems", "ResourceProblems", "HaltsAndCrashes", "DataProblems", "ConnectionProblems", "Backups",
        "Restoring",
    ]

    @Test("Every message that a page quotes is printed by some source file", .slow)
    func messages() throws {
        let text = try Self.pages.map { try Self.text(of: "Documentation.docc/\($0).md") }.joined()
        let messages = text.split(separator: "\n").compactMap(Self.message)
        #expect(messages.count > 40, "each message must be on its own line")
        try Self.sources().withCString { sources in
            for message in messages {
                // An ellipsis stands for a value. What is left beside it may be a single word.
                for part in message.split(separator: "…") where part.count > 3 && strstr(sources, String(part)) == nil {
                    Issue.record("a guide quotes “\(message)”, but no source file has “\(part)”")
                }
            }
        }
    }

    /// Returns the message if the line consists of one code span, with or without the mark of a list before it.
    private static func message(in line: Substring) -> Substring? {
        let span = line.hasPrefix("- ") ? line.dropFirst(2) : line
        guard span.count > 2, span.first == "`", span.last == "`" else { return nil }
        let message = span.dropFirst().dropLast()
        return message.contains("`") ? nil : message
    }

    /// Returns all Swift sources as one text, in which strings that are broken over lines are whole again.
    private static func sources() throws -> String {
        var text = ""
        let paths = try ["Sources/", "Plugins/"].flatMap { folder in
            try FileManager.default.subpathsOfDirectory(atPath: packageDirectory + "/" + folder).map { folder + $0 }
        }
        for path in paths where path.hasSuffix(".swift") {
            for line in try Self.text(of: path).split(separator: "\n") {
                let code = line.drop { $0 == " " }
                if code.hasPrefix("+ \""), text.last == "\"" {
                    text.removeLast()
                    text += code.dropFirst(3)
                } else {
                    text += "\n"
                    text += code
                }
            }
        }
        return text
    }

    private static func text(of path: String) throws -> String {
        String(decoding: try Data(contentsOf: URL(filePath: packageDirectory + "/" + path)), as: UTF8.self)
    }
}
