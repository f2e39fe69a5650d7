import ArgumentParser
public import RaftCore
import RaftPlatform
import RaftService

/// Runs one of `raftd`'s commands for a stopped node and exits, if the program's first argument is `raft`. Otherwise
/// it returns at once.
///
/// ```swift
/// await runRaftCommand(Desk(), settings: settings)  // desk raft restore FILE
/// try await withRaft(Desk(), settings: settings) { node in … }
/// ```
///
/// The commands are `check`, `inspect`, `recover`, `restore`, `log`, `replay`, `plugins`, `events` and `spans`. Call it
/// before the program parses its arguments, with what you pass to `withRaft`. See <doc:RunningANode#Recovery-commands>.
public func runRaftCommand(_ machine: some StateMachine, settings: RaftSettings, modules: [RaftModule] = []) async {
    await runRaftCommand({ _ in machine }, settings: settings, modules: modules)
}

/// Runs one of `raftd`'s commands for a node whose state machine depends on the settings, if the program's first
/// argument is `raft`.
public func runRaftCommand<Machine: StateMachine>(
    _ makeMachine: @escaping @Sendable (ModuleContext) throws -> Machine, settings: RaftSettings,
    modules: [RaftModule] = []
) async {
    let arguments = CommandLine.arguments.dropFirst()
    guard arguments.first == EmbeddedRootCommand.word else { return }
    let program = EmbeddedRootCommand.Program(settings: settings) {
        try ModuleRegistry(embedding: makeMachine, settings: settings, modules: modules)
    }
    await EmbeddedRootCommand.$current.withValue(program) {
        await EmbeddedRootCommand.runProcess(arguments: Array(arguments.dropFirst()))
    }
    EmbeddedRootCommand.exit()
}

/// The command line of an embedded node.
struct EmbeddedRootCommand: ProgramCommand {
    /// The arguments of `runRaftCommand`.
    struct Program: Sendable {
        let settings: RaftSettings
        let registry: @Sendable () throws -> ModuleRegistry
    }

    /// The argument that separates these commands from the program's own.
    static let word = "raft"

    /// The program whose command runs. ArgumentParser creates commands from their types, so they cannot be passed it.
    @TaskLocal static var current: Program?

    static var program: Program {
        guard let current else { preconditionFailure("only runRaftCommand runs these commands") }
        return current
    }

    static var configuration: CommandConfiguration {
        typealias Node = EmbeddedNodeOptions
        return CommandConfiguration(
            commandName: "\(ModuleRegistry.programName) \(word)",
            abstract: "Checks, inspects and recovers the Raft node of this program.",
            discussion: "Exit codes: 0 done, 1 failed, 64 usage or settings, 65 missing or outdated data.",
            subcommands: [
                EmbeddedCheckCommand.self, EmbeddedInspectCommand<Node>.self, RecoverCommand<Node>.self,
                RestoreCommand<Node>.self, LogCommand<Node>.self, ReplayCommand<Node>.self, PluginsCommand.self,
                EventsCommand.self, SpansCommand.self,
            ])
    }

    static func registry() throws -> ModuleRegistry { try program.registry() }
}

/// The options with which the commands of an embedded node amend the program's settings.
struct EmbeddedNodeOptions: NodeArguments {
    static var program: String { EmbeddedRootCommand._commandName }

    @Option(
        name: .long, help: ArgumentHelp("A settings file in YAML, in place of the program's.", valueName: "file"),
        transform: ValueText.path)
    var config: String?

    @OptionGroup var overrides: OverrideOptions

    var settings: RaftSettings {
        var settings = overrides.applied(to: EmbeddedRootCommand.program.settings)
        settings.fileOption = config
        return settings
    }

    func node() throws -> StoppedNode {
        let registry = try EmbeddedRootCommand.registry()
        return try StoppedNode(settings.load(registry), registry)
    }

    func machineType() throws -> any StateMachine.Type {
        try EmbeddedRootCommand.registry().machine(ModuleRegistry.embeddedMachine).type
    }
}

/// `check`
struct EmbeddedCheckCommand: DaemonCommand {
    static let configuration = CheckCommand.configuration

    @OptionGroup var options: EmbeddedNodeOptions

    func run(in registry: ModuleRegistry) throws { try CheckCommand.check(options.settings, registry) }
}
