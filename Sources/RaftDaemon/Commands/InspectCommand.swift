import ArgumentParser
import RaftCore

/// `inspect`
struct InspectCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Reads the data directory of a stopped node and verifies every checksum in it.",
        discussion: """
            Changes nothing. For a storage other than lmdb, use --config. That storage is then opened as at the start \
            of the node, and so is the state machine with --applied.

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

    @Flag(help: "Print only the last entry that a state machine on disk has applied. Needs --config.")
    var applied = false

    func validate() throws {
        if applied, config == nil { throw ValidationError("--applied needs a configuration file: add --config") }
        if (dataDirectory == nil) == (config == nil) {
            throw ValidationError("name either a data directory, or a configuration file with --config")
        }
    }

    func run(in registry: ModuleRegistry) throws {
        if applied { return printText("\(try appliedIndex(registry))\n") }
        let result = try inspection(registry)
        printText(output == .json ? try result.json() : result.text)
        if !result.isIntact { throw ExitStatus.failed }
    }

    private func appliedIndex(_ registry: ModuleRegistry) throws -> LogIndex {
        let configuration = try ConfigurationFile(path: config ?? "", settings: []).load(registry)
        let name = configuration.machineModule
        guard let stored = try registry.machine(name).make(ModuleContext(configuration: configuration)).stored else {
            throw DaemonError(.usage, "the state machine \(name) keeps no state on disk: leave out --applied")
        }
        let store = try StateStore(opening: stored)
        defer { store.close() }
        return store.committed.last.index
    }

    private func inspection(_ registry: ModuleRegistry) throws -> InspectionReport {
        if let dataDirectory { return try .lmdb(dataDirectory) }
        let configuration = try ConfigurationFile(path: config ?? "", settings: []).load(registry)
        return try registry.storage(configuration.storageModule).inspection(of: configuration)
    }
}
