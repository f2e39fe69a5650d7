import ArgumentParser
import RaftPlatform

/// The options that name the configuration file and override settings.
struct SettingsOptions: ParsableArguments {
    @Option(
        name: .long,
        help: ArgumentHelp("The configuration file, in YAML. Optional if the variables suffice.", valueName: "file"),
        transform: ValueText.path)
    var config: String?

    @OptionGroup var overrides: OverrideOptions

    var sources: RaftSettings { overrides.applied(to: RaftSettings(file: config)) }
}

/// The option `--set`.
struct OverrideOptions: ParsableArguments {
    @Option(
        name: .customLong("set"), parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "Sets a key. It has priority over environment variables and the file. May be repeated.",
            valueName: "key=value")
    )
    var settings: [String] = []

    /// Returns the sources of settings with these options above them.
    func applied(to sources: RaftSettings) -> RaftSettings {
        var sources = sources
        sources.setOptions = settings
        return sources
    }
}
