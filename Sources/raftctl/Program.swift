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
        #if os(Linux)
        OpenDescriptors.closeOnExec(openedBy: RaftClient.startSingleEventLoop)
        #else
        RaftClient.startSingleEventLoop()
        #endif
        do {
            try await run()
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
            guard Raftctl.exitCode(for: error) == .validationFailure else {
                StandardOutput.writeError("raftctl: \(Raftctl.message(for: error))\n")
                exit(ExitStatus.failed.rawValue)
            }
            let message = Raftctl.advice(for: error, arguments: Array(CommandLine.arguments.dropFirst()))
            StandardOutput.writeError("raftctl: \(message)\n")
            exit(ExitStatus.usage.rawValue)
        }
    }

    private static func run() async throws {
        do {
            try ArgumentCheck.check()
            var command = try Raftctl.parseAsRoot()
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch let request where !(request is ExitCode) && Raftctl.exitCode(for: request) == .success {
            // The parser throws to print help and the version. By itself it would ignore a failed write.
            try StandardOutput.write(Raftctl.fullMessage(for: request) + "\n")
        }
    }
}
