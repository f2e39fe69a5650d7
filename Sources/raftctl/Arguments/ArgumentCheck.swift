import RaftPlatform

/// Rejects arguments that the argument parser would silently misread: text that is not valid UTF-8, and bundles of
/// one-letter options such as `-5h`, which it would take for a request for help.
enum ArgumentCheck {
    static func check() throws {
        var hasEnded = false
        for position in 1..<max(1, Int(CommandLine.argc)) {
            guard let argument = CommandLine.unsafeArgv[position] else { continue }
            let bytes = UnsafeBufferPointer(start: argument, count: strlen(argument)).map { UInt8(bitPattern: $0) }
            guard let text = String(validating: bytes, as: UTF8.self) else {
                throw Failure(
                    .usage, "argument \(position) is not valid UTF-8: write - and send other bytes to standard input")
            }
            hasEnded = hasEnded || text == "--"
            if hasEnded { continue }
            if text.hasPrefix("-"), !text.hasPrefix("--"), text != "-", text != "-h" {
                throw Failure(
                    .usage,
                    "there is no option \(text): options have long names, such as --output; write -- before "
                        + "values that begin with -")
            }
        }
    }
}
