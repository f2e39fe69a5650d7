import RaftPlatform

/// Rejects arguments that the argument parser would silently misread: text that is not valid UTF-8, and bundles of
/// one-letter options such as `-5h`, which it would take for a request for help.
enum ArgumentCheck {
    static func check() throws {
        if let position = CommandLine.positionOfInvalidArgument {
            throw Failure(
                .usage, "argument \(position) is not valid UTF-8: write - and send other bytes to standard input")
        }
        for text in CommandLine.arguments.dropFirst().prefix(while: { $0 != "--" }) {
            if text.hasPrefix("-"), !text.hasPrefix("--"), text != "-", text != "-h" {
                throw Failure(
                    .usage,
                    "there is no option \(text): options have long names, such as --output; write -- before "
                        + "values that begin with -")
            }
        }
    }
}
