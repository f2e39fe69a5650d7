import ArgumentParser
import RaftCore
import RaftPlatform
import RaftService

/// `check`
struct CheckCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Prints the effective settings with the origin of each value, or the first error.",
        discussion: "Starts no node. Exits 0, or 64 if a setting is invalid.")

    @OptionGroup var options: SettingsOptions

    func run(in registry: ModuleRegistry) throws { try Self.check(options.sources, registry) }

    static func check(_ settings: RaftSettings, _ registry: ModuleRegistry) throws {
        var configuration = try settings.load(registry)
        try configuration.checkOwner()
        configuration.hints += try configuration.checkCertificates()
        // `run` raises the limit too, and so accepts more threads than the shell's limit would allow.
        Platform.raiseDescriptorLimit()
        try DescriptorBudget(for: configuration).checkThreads()
        // These modules check their settings when they are made, and open nothing before the node starts.
        let context = ModuleContext(configuration: configuration)
        do {
            _ = try registry.machine(configuration.machineModule).make(context)
            _ = try registry.transport(configuration.transportModule).make(context)
            if case .module(let name) = configuration.spans {
                _ = try registry.spanExporter(name).make(context)
            }
        } catch let problem as SettingsProblem {
            throw configuration.settings.error(problem)
        } catch let error as StorageError where error.code == .foreign {
            throw DaemonError(.usage, error.message)
        }
        try printText(configuration.report)
    }
}
