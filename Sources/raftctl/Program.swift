import ArgumentParser
import RaftClient
import RaftPlatform

/// Runs `raftctl`. Prints a failure as one line on standard error, and exits with its exit code.
@main
enum Program {
    static func main() async {
        #if os(Linux)
        if var lockGuard = LockGuard(arguments: CommandLine.arguments) { lockGuard.run() }
        #endif
        // If the reader of the output has closed it, `write` returns an error instead of ending the process.
        signal(SIGPIPE, SIG_IGN)
        ProcessSetup.run()
        RaftClient.startSingleEventLoop()
        do {
            try ArgumentCheck.check()
            var command = try Raftctl.parseAsRoot()
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            CommandTrace.end()
        } catch let failure as Failure {
            CommandTrace.end(failure.reasonForSpan)
            StandardOutput.writeError("raftctl: \(failure.message)\n")
            exit(failure.status.rawValue)
        } catch let code as ExitCode {
            // The command of `raftctl lock` has failed, and has said why.
            CommandTrace.end("the command exited with \(code.rawValue)")
            exit(code.rawValue)
        } catch {
            CommandTrace.end("\(error)")
            // The parser also throws to print help and the version, which go to standard output.
            guard Raftctl.exitCode(for: error) == .validationFailure else { Raftctl.exit(withError: error) }
            let message = Raftctl.advice(for: error, arguments: Array(CommandLine.arguments.dropFirst()))
            StandardOutput.writeError("raftctl: \(message)\n")
            exit(ExitStatus.usage.rawValue)
        }
    }
}
