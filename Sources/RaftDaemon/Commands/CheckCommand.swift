import ArgumentParser
import RaftPlatform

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
        configuration.hints += try configuration.checkCertificates()
        printText(configuration.report)
    }
}
