import ArgumentParser
import FoundationEssentials
import Logging
import RaftPlatform
import ServiceLifecycle
import UnixSignals

/// `run`
struct RunCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs the node until SIGTERM or SIGINT. SIGHUP reloads the settings.",
        discussion: "Exits 0 after a shutdown, 1 if the node cannot start, 64 if a setting is invalid, 65 if the "
            + "data is missing, outdated or a copy and no other member can help, 70 if the node stopped after an error."
    )

    @OptionGroup var options: ConfigurationOptions

    func run(in registry: ModuleRegistry) async throws {
        // A client that disconnects during an answer must not end the process.
        signal(SIGPIPE, SIG_IGN)
        // A limit on the size of files is handled like a full disk (rule D4).
        signal(SIGXFSZ, SIG_IGN)
        // These two are handled as soon as the node runs.
        signal(SIGHUP, SIG_IGN)
        signal(SIGUSR1, SIG_IGN)
        raiseDescriptorLimit()
        let file = options.file
        let service = ServiceEnvironment(variables: ProcessInfo.processInfo.environment)
        let node = try await DaemonNode.start(
            configuration: try file.load(registry), registry: registry, service: service)
        // The node records its own startup and shutdown, so the log of the group is not needed.
        let logger = Logger(label: registry.daemon, factory: { _ in SwiftLogNoOpLogHandler() })
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(
                services: node.services + [
                    .init(service: Reloading(node: node) { try file.load(registry) }),
                    .init(service: TraceLevelSignal(node: node)),
                    .init(service: MemoryTrimming()),
                ],
                gracefulShutdownSignals: [.sigterm, .sigint], logger: logger))
        do {
            try await group.run()
        } catch {
            report(error, by: registry.daemon)
            // Also for amnesia: the node has begun a new incarnation, and the cluster accepts it after a restart.
            throw ExitStatus.stoppedItself
        }
    }

    /// Raises the limit of open files and connections to the greatest value that needs no special rights.
    private func raiseDescriptorLimit() {
        var limit = rlimit()
        let descriptors = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        guard getrlimit(descriptors, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = limit.rlim_max
        _ = setrlimit(descriptors, &limit)
    }
}
