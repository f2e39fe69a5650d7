import RaftPlatform

/// Writes complete results. Escapes control characters on a terminal, because answers may contain text from any client.
enum StandardOutput {
    static var isTerminal: Bool { isatty(STDOUT_FILENO) == 1 }

    static func write(_ text: String) throws(Failure) { try write(Array(text.utf8)) }

    static func write(_ bytes: [UInt8]) throws(Failure) {
        try writeUnchanged(isTerminal ? TerminalText.escapingControls(bytes) : bytes)
    }

    /// Clears the terminal and moves the cursor to the top.
    static func clearTerminal() throws(Failure) {
        if isTerminal { try writeUnchanged(Array("\u{1B}[H\u{1B}[2J".utf8)) }
    }

    private static func writeUnchanged(_ bytes: [UInt8]) throws(Failure) {
        if let error = write(bytes, to: STDOUT_FILENO) {
            throw Failure(.failed, "standard output cannot be written: \(SystemError(code: error))")
        }
    }

    /// Writes a line to standard error. Ignores errors, because they could not be reported.
    static func writeError(_ text: String) {
        // A message may quote a key or a value.
        let bytes = Array(text.utf8)
        _ = write(isatty(STDERR_FILENO) == 1 ? TerminalText.escapingControls(bytes) : bytes, to: STDERR_FILENO)
    }

    /// Whether standard error is a terminal on which a line can be redrawn.
    static var canRedrawError: Bool {
        isatty(STDERR_FILENO) == 1 && getenv("TERM").map { String(cString: $0) } != "dumb"
    }

    /// Replaces the present line of the terminal on standard error, unless this process runs in the background.
    static func redrawError(_ text: String) {
        let foreground = tcgetpgrp(STDERR_FILENO)
        guard foreground < 0 || foreground == getpgrp() else { return }
        // Wrapping is off meanwhile, because a carriage return would not reach the start of a wrapped line.
        let start = "\r\u{1B}[K\u{1B}[?7l"
        let end = "\u{1B}[?7h"
        _ = write(Array(start.utf8) + TerminalText.escapingControls(Array(text.utf8)) + end.utf8, to: STDERR_FILENO)
    }

    /// - Returns: The system's error, or nil.
    private static func write(_ bytes: [UInt8], to descriptor: CInt) -> CInt? {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { RaftPlatform.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                return errno
            }
            rest = rest.dropFirst(count)
        }
        return nil
    }
}
