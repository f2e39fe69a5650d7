import ArgumentParser

/// `inspect`
struct InspectCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Reads the data directory of a stopped node and verifies every checksum in it.",
        discussion: """
            Changes nothing. For a storage other than lmdb, use --config. That storage is then opened as at the start \
            of the node.

            Exits 0 if all checksums match, 1 if the directory is damaged, in use, or not a data directory.
            """)

    enum Format: String, ExpressibleByArgument, CaseIterable {
        case text, json
    }

    @Argument(help: "The data directory of a node with storage lmdb.")
    var dataDirectory: String?

    @Option(
        help: ArgumentHelp(
            "The configuration file of the node, which names its storage and its directory.", valueName: "file"))
    var config: String?

    @Option(help: ArgumentHelp("text or json.", valueName: "format"))
    var output = Format.text

    func validate() throws {
        if (dataDirectory == nil) == (config == nil) {
            throw ValidationError("name either a data directory, or a configuration file with --config")
        }
    }

    func run(in registry: ModuleRegistry) throws {
        let result = try inspection(registry)
        printText(output == .json ? try result.json() : result.text)
        if !result.isIntact { throw ExitStatus.failed }
    }

    private func inspection(_ registry: ModuleRegistry) throws -> InspectionReport {
        if let dataDirectory { return try .lmdb(dataDirectory) }
        let configuration = try ConfigurationFile(path: config ?? "", settings: []).load(registry)
        return try registry.storage(configuration.storageModule).inspection(of: configuration)
    }
}
