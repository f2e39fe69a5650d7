package import ArgumentParser
import RaftCore
import RaftPlatform

/// The exit codes of a daemon, and of the recovery commands in any program.
package enum ExitStatus {
    /// The command failed, for example because of a locked directory, an occupied address or a corrupt file.
    package static let failed = ExitCode(1)
    /// The command line or the configuration is wrong.
    package static let usage = ExitCode(64)
    /// The data is missing, outdated or a copy, and no other member can help (rule M10).
    static let amnesiac = ExitCode(65)
    /// The node ran and stopped itself.
    package static let stoppedItself = ExitCode(70)
    /// The system gives the process no more threads or file descriptors.
    static let outOfResources = ExitCode(71)

    /// Reports the error that ended a command, unless it is an `ExitCode`, and returns its exit code.
    package static func reporting(_ error: any Error, by program: String) -> ExitCode {
        if let code = error as? ExitCode { return code }
        report(error, by: program)
        if error is any UsageError || (error as? DaemonError)?.kind == .usage { return usage }
        if error is ResourceShortage { return outOfResources }
        return isAmnesia(error) ? amnesiac : failed
    }

    /// Returns whether a node stopped or could not start because its data is missing, outdated or a copy (rule M10). A
    /// node that stopped can join again after a restart. A node that could not start has no other member that could
    /// help.
    package static func isAmnesia(_ error: any Error) -> Bool {
        switch error {
        case let error as StorageError: error.code == .amnesiac
        case let error as RaftError: error.code == .amnesiac
        default: false
        }
    }
}

/// An error that ends a command with ``ExitStatus/usage``.
package protocol UsageError: Error {}

/// Writes an error to standard error, in one line.
package func report(_ error: any Error, by program: String) { report("\(error)", by: program) }

/// Writes a message to standard error, in one line.
package func report(_ message: String, by program: String) {
    let line = "\(program): " + message.onOneLine + "\n"
    // Standard error may be closed; then there is no other place for the line.
    _ = line.withCString { write(STDERR_FILENO, $0, line.utf8.count) }
}

/// Writes a text to standard output, without a buffer.
/// - Throws: `DaemonError` if it cannot be written, so that no script takes an incomplete output for a whole one.
package func printText(_ text: String) throws(DaemonError) {
    // What an embedding program has printed comes first.
    fflush(nil)
    do {
        var bytes = ArraySlice(text.utf8)
        try Descriptor<SystemError>(duplicating: STDOUT_FILENO, name: "standard output").append(&bytes)
    } catch {
        throw DaemonError(.failed, "standard output cannot be written: \(error)")
    }
}
