import ArgumentParser
import RaftPlatform

/// The exit codes of a daemon.
enum ExitStatus {
    /// The command failed, for example because of a locked directory, an occupied address or a damaged file.
    static let failed = ExitCode(1)
    /// The command line or the configuration is wrong.
    static let usage = ExitCode(64)
    /// The data is missing, outdated or a copy, and no other member can help (rule M10).
    static let amnesiac = ExitCode(65)
    /// The node ran and stopped itself.
    static let stoppedItself = ExitCode(70)

    /// Returns the exit code for an error that ended a command.
    static func of(_ error: any Error) -> ExitCode {
        switch error {
        case let error as ExitCode: error
        case is ConfigurationError: usage
        case let error as DaemonError: error.kind == .usage ? usage : failed
        default: DaemonNode.isAmnesia(error) ? amnesiac : failed
        }
    }
}

/// Writes an error to standard error, in one line.
func report(_ error: any Error, by daemon: String) {
    let line = "\(daemon): " + "\(error)".onOneLine + "\n"
    // Standard error may be closed; then there is no other place for the line.
    _ = line.withCString { write(STDERR_FILENO, $0, line.utf8.count) }
}

/// Writes a text to standard output, and flushes it.
func printText(_ text: String) {
    print(text, terminator: "")
    fflush(nil)
}
