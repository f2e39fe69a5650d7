import ArgumentParser
import RaftFiles
import RaftPlatform

/// `inspect`
struct InspectCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: InspectOptions.abstract,
        discussion: """
            Changes nothing. Without a data directory, the settings name the storage, which may be other than lmdb. \
            It is then opened as at the start of the node, and so is the state machine with --applied or --state.

            Exits 0 if all checksums match, 1 if the directory is corrupt, in use, or not a data directory.
            """)

    @Argument(help: "The data directory of a node with storage lmdb.", transform: ValueText.path)
    var dataDirectory: String?

    @OptionGroup var settings: SettingsOptions

    @OptionGroup var options: InspectOptions

    func validate() throws {
        guard dataDirectory != nil else { return }
        if settings.config != nil || !settings.overrides.settings.isEmpty {
            throw ValidationError("name either a data directory, or the settings with --config or --set")
        }
        if options.state || options.applied {
            throw ValidationError("--state and --applied need the settings: use --config in place of the directory")
        }
    }

    func run(in registry: ModuleRegistry) throws {
        if let dataDirectory {
            func read(_ path: String) throws -> InspectionReport {
                try .lmdb(path, advice: "for another storage, use inspect --config FILE")
            }
            var report = try DirectoryUser(of: DataDirectory(dataDirectory))?.withRights(read) ?? read(dataDirectory)
            report.directory = dataDirectory
            return try options.finish(report, advice: "use --config with --state")
        }
        try options.inspect(StoppedNode(settings.sources.load(registry), registry))
    }
}
