import ArgumentParser
import RaftCore
import RaftFiles
import RaftPlatform
import ServiceLifecycle
import UnixSignals

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// `run`
struct RunCommand: DaemonCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs the node until SIGTERM or SIGINT. SIGHUP reloads the settings.",
        discussion: "Exits 0 after a shutdown, 1 if the node cannot start, 64 if a setting is invalid, 65 if the "
            + "data is missing, outdated or a copy and no other member can help, 70 if the node stopped after an "
            + "error, 71 if it is out of threads or file descriptors.")

    @OptionGroup var options: SettingsOptions

    @Flag(
        name: .customLong("dev"),
        help: """
            Run one node for development, without a file. Its page listens on loopback, raftctl finds it without \
            options, and its data is deleted at the end. It opens a gateway only if --set configures it.
            """)
    var isDevelopment = false

    func validate() throws {
        guard !isDevelopment || options.config == nil else {
            throw ValidationError("use either --config FILE, or --dev for one node without a file")
        }
    }

    func run(in registry: ModuleRegistry) async throws {
        // A client that disconnects during an answer must not end the process.
        signal(SIGPIPE, SIG_IGN)
        // These two are handled as soon as the node runs.
        signal(SIGHUP, SIG_IGN)
        signal(SIGUSR1, SIG_IGN)
        Platform.raiseDescriptorLimit()
        guard isDevelopment else {
            do {
                let configuration = try options.sources.load(registry)
                try Self.switchToOwner(of: configuration, registry)
                return try await run(configuration, in: registry, reloading: options.sources)
            } catch {
                throw ExitStatus.reporting(failureOfNode: error, by: registry.daemon)
            }
        }
        let setup = try DevelopmentSetup(registry)
        defer { try? setup.removeFiles() }
        let (configuration, banner) = try await setup.configure(
            settings: options.overrides.settings, environment: ProcessInfo.processInfo.environment)
        try await run(configuration, in: registry, reloading: nil, banner: banner)
    }

    /// - Parameters:
    ///   - sources: The settings that SIGHUP reloads. With nil, SIGHUP stops the node, so it exits with its terminal.
    ///   - banner: The text to print as soon as there is a leader.
    private func run(
        _ configuration: NodeSettings, in registry: ModuleRegistry, reloading sources: RaftSettings?,
        banner: String? = nil
    ) async throws {
        let service = ServiceEnvironment(variables: ProcessInfo.processInfo.environment)
        let node = try await DaemonNode.start(
            configuration: configuration, registry: registry, service: service, ownsProcess: true)
        // The signals are trapped before the node reports that it is ready.
        let stop = await UnixSignalsSequence(trapping: [.sigterm, .sigint] + (sources == nil ? [.sighup] : []))
        var services: [any Service] = [TraceLevelSignal(node: node), MemoryTrimming()]
        if let sources { services.append(Reloading(node: node) { try sources.load(registry) }) }
        async let _ = Self.printBanner(banner, node)
        // A second signal must not interrupt the leadership transfer.
        defer { withExtendedLifetime(stop) {} }
        do {
            try await node.run(while: { [services] in
                await withTaskGroup(of: Void.self) { group in
                    // These throw only when they are cancelled.
                    for service in services { group.addTask { try? await service.run() } }
                    _ = await stop.first { _ in true }
                    group.cancelAll()
                }
            })
        } catch {
            report(error, by: registry.daemon)
            // Also for amnesia: the node has prepared its next start, and the cluster accepts it after a restart.
            throw ExitStatus.stoppedItself
        }
    }

    /// Continues as the owner of the data directory if the process runs as root. The service could not open root's
    /// files later, so this comes before any is created: the data, the mark, sockets, spans or the flight recorder.
    private static func switchToOwner(of configuration: NodeSettings, _ registry: ModuleRegistry) throws {
        let storage = try registry.storage(configuration.storageModule).make(
            ModuleContext(configuration: configuration))
        guard let path = storage.directory?.path ?? configuration.dataDirectory,
            let user = try DirectoryUser.running(in: DataDirectory(path))
        else { return }
        try user.switchProcess()
        // It explains a denied permission, which root would not expect.
        report("running as user \(user.name), who owns \(path) or its parent", by: registry.daemon)
    }

    private static func printBanner(_ text: String?, _ node: DaemonNode) async {
        guard let text, (try? await node.raft.waitForLeader()) != nil else { return }
        // The node serves whether or not anybody reads its banner.
        try? printText(text)
    }
}
