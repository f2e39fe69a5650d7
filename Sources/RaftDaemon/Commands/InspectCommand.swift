import ArgumentParser
import RaftCore

/// `inspect`
struct InspectCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "inspect",
        abstract: "Reads the data directory of a stopped node and verifies its log and its snapshot.",
        discussion: """
            Changes nothing. For a storage other than lmdb, use --config. That storage is then opened as at the start \
            of the node, and so is the state machine with --applied or --state.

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

    @Flag(help: "Also read the whole state of a state machine on disk. Needs --config.")
    var state = false

    func validate() throws {
        if state, config == nil { throw ValidationError("--state needs a configuration file: add --config") }
        if state, applied { throw ValidationError("--applied and --state exclude each other: give one of them") }
        if applied, config == nil { throw ValidationError("--applied needs a configuration file: add --config") }
        if (dataDirectory == nil) == (config == nil) {
            throw ValidationError("name either a data directory, or a configuration file with --config")
        }
    }

    func run(in registry: ModuleRegistry) throws {
        if applied { return printText("\(try appliedIndex(registry))\n") }
        var result = try inspection(registry)
        let isWitness = result.log?.membership.contains { $0.id == result.node && $0.role.contains("witness") } == true
        // The snapshot of a state on disk has no body, but neither has that of a witness.
        let snapshot = isWitness ? nil : result.log?.snapshot
        if state, let reason = try damageOfState(registry, snapshot: snapshot) {
            result.damage.append(InspectionReport.Damage(reason: reason))
        } else if !state, snapshot?.size == 0 {
            result.notices.append("the state on disk was not read: use --config with --state")
        }
        printText(output == .json ? try result.json() : result.text)
        if !result.isIntact { throw ExitStatus.failed }
    }

    private func storedMachine(_ registry: ModuleRegistry, for option: String) throws -> any StoredStateMachine {
        let configuration = try ConfigurationFile(path: config ?? "", settings: []).load(registry)
        let name = configuration.machineModule
        guard let stored = try registry.machine(name).make(ModuleContext(configuration: configuration)).stored else {
            throw DaemonError(.usage, "the state machine \(name) keeps no state on disk: leave out \(option)")
        }
        return stored
    }

    /// Reads the whole state on disk, and returns its first damage.
    private func damageOfState(_ registry: ModuleRegistry, snapshot: InspectionReport.Snapshot?) throws -> String? {
        let stored = try storedMachine(registry, for: "--state")
        let store = try StateStore(opening: stored)
        defer { store.close() }
        do { try stored.snapshot()?.writeForDigest(to: SnapshotSink { _ in }) } catch {
            if stored.health.corruption == nil { throw error }
        }
        if let damage = stored.health.corruption { return damage }
        let last = store.committed.last.index
        guard let snapshot, snapshot.size == 0, last.rawValue < snapshot.last.index else { return nil }
        return "the database of the state machine ends at entry \(last), but it had entry \(snapshot.last.index)"
    }

    private func appliedIndex(_ registry: ModuleRegistry) throws -> LogIndex {
        let store = try StateStore(opening: storedMachine(registry, for: "--applied"))
        defer { store.close() }
        return store.committed.last.index
    }

    private func inspection(_ registry: ModuleRegistry) throws -> InspectionReport {
        if let dataDirectory { return try .lmdb(dataDirectory) }
        let configuration = try ConfigurationFile(path: config ?? "", settings: []).load(registry)
        return try registry.storage(configuration.storageModule).inspection(of: configuration)
    }
}
