import ArgumentParser
import RaftCore
import RaftPlatform
import RaftService

/// Prints an error of `withRaft` to standard error in one line, and exits with the code that `raftd` has for it.
///
/// ```swift
/// do {
///     try await withRaft(Desk(), settings: settings) { node in … }
/// } catch {
///     exitProcess(reporting: error)
/// }
/// ```
///
/// Swift treats an error that escapes `main` as a crash, and a service manager then restarts the program even if only a
/// setting is mistyped. See <doc:RunningANode#Exit-codes>.
public func exitProcess(reporting error: any Error) -> Never {
    exit(ExitStatus.reporting(failureOfNode: error, by: ModuleRegistry.programName).rawValue)
}

extension ExitStatus {
    /// Reports why a node has not started or has stopped, and returns the exit code. A service manager does not restart
    /// a node after the codes for wrong settings and for lost data.
    static func reporting(failureOfNode error: any Error, by program: String) -> ExitCode {
        let usual = reporting(error, by: program)
        return code(forNode: error) ?? usual
    }

    /// Returns the exit code for an error of a node; nil if it is the same as in any other command.
    static func code(forNode error: any Error) -> ExitCode? {
        switch error {
        // An agent or a mount may yet provide the file.
        case let error as SettingsError where error.isFileUnavailable: failed
        // The settings name another node, cluster or state machine than the data, and no restart changes that.
        case let error as StorageError where error.code == .foreign: usage
        // Only a node that has run throws these. After amnesia it has prepared its next start, which can succeed.
        case let error as RaftError where [.failed, .amnesiac, .formation].contains(error.code): stoppedItself
        case let error as DaemonError where error.kind == .stopped: stoppedItself
        default: nil
        }
    }
}
