import ArgumentParser
import RaftPlatform

/// The command line of a daemon.
struct RootCommand<Program: Daemon>: ProgramCommand {
    private typealias Node = ConfiguredNode<Program>

    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: Program.name,
            abstract: "A node of a Raft cluster.",
            discussion:
                "Exit codes: 0 done, 1 failed, 64 usage or settings, 65 missing or outdated data, 70 the node stopped "
                + "after an error, 71 out of threads or file descriptors.",
            version: "\(Program.name) \(Program.version)",
            subcommands: [
                RunCommand.self, CheckCommand.self, InspectCommand.self, RecoverCommand<Node>.self,
                RestoreCommand<Node>.self, LogCommand<Node>.self, ReplayCommand<Node>.self, PluginsCommand.self,
                EventsCommand.self, SpansCommand.self, NewCommand.self,
            ])
    }

    static func registry() throws -> ModuleRegistry {
        try ModuleRegistry(
            daemon: Program.name, version: Program.version, bootstrapsLogging: Program.bootstrapsLogging,
            modules: Program.modules)
    }
}

/// The root of a command line whose subcommands work on a node: a daemon's, or that of an embedded node.
protocol ProgramCommand: ParsableCommand {
    /// Returns the program's name and modules.
    static func registry() throws -> ModuleRegistry
}

extension ProgramCommand {
    /// Returns one line with the mistake that the parser has found in `arguments`, and its correction.
    static func advice(for error: any Error, arguments: [String]) -> String {
        let commands = configuration.subcommands.map { UsageAdvice.Command(name: $0._commandName) }
        let advice = UsageAdvice(
            for: UsageAdvice.Command(name: _commandName, subcommands: commands), help: helpMessage(),
            forms: [
                "id[=directory]": "the number of a node, such as 2, or with its data, such as 2=/mnt/copy",
                "moment": "a time with its zone, such as 2027-01-05T14:02Z or 2027-01-05T15:02:07+01:00",
            ])
        return advice.line(for: message(for: error), arguments: arguments)
    }

    /// Runs the command that the process was started with. A failure terminates the process with one line and its exit
    /// code.
    static func runProcess(arguments: [String] = Array(CommandLine.arguments.dropFirst())) async {
        if let position = CommandLine.positionOfInvalidArgument {
            report("argument \(position) is not valid UTF-8: use a name in UTF-8", by: _commandName)
            exit(withError: ExitStatus.usage)
        }
        let command: any DaemonCommand
        do {
            var parsed = try parseAsRoot(arguments)
            // A recovery command reports its own errors. Without a subcommand, only the help is printed.
            guard let daemonCommand = parsed as? any DaemonCommand else { return try parsed.run() }
            command = daemonCommand
        } catch {
            if error is ExitCode { exit(withError: error) }
            // The parser also throws to print help and the version. By itself it would ignore a failed write.
            if exitCode(for: error) == .success {
                do { try printText(fullMessage(for: error) + "\n") } catch {
                    exit(withError: ExitStatus.reporting(error, by: _commandName))
                }
                exit()
            }
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            let line = advice(for: error, arguments: arguments)
            report(DaemonError(.usage, line), by: _commandName)
            exit(withError: ExitStatus.usage)
        }
        do {
            try await command.run(in: registry())
        } catch {
            exit(withError: ExitStatus.reporting(error, by: _commandName))
        }
    }
}

/// A command of a daemon.
protocol DaemonCommand: ParsableCommand {
    /// - Parameter registry: The daemon's name and modules.
    /// - Throws: An error whose description is one line, which is printed; or an `ExitCode` when that was done.
    func run(in registry: ModuleRegistry) async throws
}
