import NIOCore
import NIOPosix
import RaftPlatform

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The folder, the settings and the welcome message of `run --dev`: a cluster of one node that needs no file.
final class DevelopmentSetup {
    private static let pagePort: UInt16 = 9464

    private let folder: DevelopmentFolder
    private let registry: ModuleRegistry
    /// Keeps a second process from deleting the files of this one.
    private let lock: Descriptor<SystemError>

    /// Locks the folder, and deletes the files that a killed node has left there.
    /// - Throws: `DaemonError` if another node uses the folder, or if it cannot be made.
    init(_ registry: ModuleRegistry, in folder: DevelopmentFolder = DevelopmentFolder()) throws {
        lock = try Self.lock(folder)
        self.folder = folder
        self.registry = registry
        try removeFiles()
    }

    private static func lock(_ folder: DevelopmentFolder) throws -> Descriptor<SystemError> {
        let advice = "or set TMPDIR to another directory, also for raftctl"
        do {
            if let lock = try folder.lock() { return lock }
        } catch {
            throw DaemonError(
                .failed, "cannot use \(folder.path): \(error): make it a directory of yours with mode 700, \(advice)")
        }
        throw DaemonError(.failed, "a node with --dev already runs in \(folder.path): stop it, \(advice)")
    }

    /// Empties the folder. The folder itself stays, because it is the lock.
    func removeFiles() throws {
        for name in try FileManager.default.contentsOfDirectory(atPath: folder.path) {
            try FileManager.default.removeItem(atPath: "\(folder.path)/\(name)")
        }
    }

    /// Returns the settings of the node, and the text that says where it listens and what to type next.
    /// - Parameter settings: The options `--set`. They and the environment have priority.
    /// - Throws: `SettingsError`.
    func configure(
        settings: [String], environment: [String: String]
    ) async throws -> (configuration: NodeSettings, banner: String) {
        let gateways = registry.modules.compactMap { module -> (module: RaftModule, port: UInt16)? in
            guard case .gateway(let gateway) = module.body else { return nil }
            return gateway.developmentPort.map { (module, $0) }
        }
        let ports = try await Self.freePorts(preferring: [Self.pagePort] + gateways.map(\.port))
        var preset = [
            "cluster=dev", "node.id=1", "node.data=\(folder.path)/data", "members=1=unix:\(folder.path)/peer.sock",
            "bootstrap=true", "clients.listen=unix:\(folder.clientSocket)", "tracing.level=warning",
            "raft.bootstrapDelay=0s", "raft.verifyReplay=false", "metrics.listen=tcp:127.0.0.1:\(ports[0])",
        ]
        func load(_ preset: [String]) throws(SettingsError) -> NodeSettings {
            try NodeSettings(
                yaml: nil, path: "", settings: settings, environment: environment, development: preset,
                registry: registry)
        }
        // Every user of the host can connect to a port, so only a gateway that this user has set up runs (rule N3).
        let required = try SettingsSource(settings: settings, registry.table).sections
            .union(SettingsSource(environment: environment, registry.table).sections)
        let listeners = zip(gateways, ports.dropFirst()).map {
            (module: $0.module, setting: "\($0.module.section).listen=tcp:127.0.0.1:\($1)")
        }
        preset += listeners.filter { required.contains($0.module.section) }.map(\.setting)
        let configuration = try load(preset)
        var omitted: [(String, String)] = []
        for (module, setting) in listeners where !required.contains(module.section) {
            guard try registry.machine(configuration.machineModule).suits(registry.gateway(module.name))
            else { continue }
            let request = "\(module.section).allowInsecureTCP=true"
            do {
                _ = try load(preset + [setting, request])
                omitted.append((module.name, "off; --set \(request) opens it to all users of this host"))
            } catch {
                omitted.append((module.name, "off: \(error.key ?? "it") \(error.message)"))
            }
        }
        return (configuration, banner(for: configuration, omitted: omitted))
    }

    /// Returns these ports of loopback, with another one in place of each that is in use.
    private static func freePorts(preferring ports: [UInt16]) async throws -> [Int] {
        // The singleton would keep a thread for each core.
        try ResourceShortage.check(eventLoops: 1)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { group.shutdownGracefully { _ in } }
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
        // All stay open until the end, so that no port is chosen twice.
        var channels: [any Channel] = []
        for port in ports {
            do {
                channels.append(try await bootstrap.bind(host: "127.0.0.1", port: Int(port)).get())
            } catch {
                channels.append(try await bootstrap.bind(host: "127.0.0.1", port: 0).get())
            }
        }
        let free = channels.map { $0.localAddress?.port ?? 0 }
        for channel in channels { try await channel.close() }
        return free
    }

    /// - Parameter omitted: The name of each gateway that does not run, and what it needs.
    private func banner(for configuration: NodeSettings, omitted: [(String, String)]) -> String {
        let scheme = configuration.tls == nil || configuration.metricsAllowInsecureTCP ? "http://" : "https://"
        let data = configuration.dataDirectory ?? ""
        let isTemporary = data.hasPrefix(folder.path + "/")
        var rows = [("data", isTemporary ? "deleted at the end; to keep it, use --set node.data=DIRECTORY" : data)]
        rows += configuration.clientsListen.map { ("clients", $0) }
        rows += configuration.metricsListen.map { ("page", $0.replacing("tcp:", with: scheme)) }
        for gateway in configuration.listeningGateways {
            let warning = gateway.usesTLS || gateway.roles.demandsCredentials ? "" : ", open to all users of this host"
            rows += gateway.listen.map { (gateway.name, $0.hasPrefix("tcp:") ? $0 + warning : $0) }
        }
        rows += omitted
        let width = rows.map(\.0.count).max() ?? 0
        let table = rows.map { "  \($0)\(String(repeating: " ", count: width - $0.count))  \($1)" }

        // raftctl has commands of its own for two state machines.
        let commands =
            switch configuration.machineModule {
            case "keyvalue": ["put colour red", "watch colour"]
            case "sql": ["sql 'CREATE TABLE note (text TEXT)'", "sql 'SELECT count(*) FROM note'"]
            default: ["status", "propose --help"]
            }
        let isFound = configuration.clientsListen.contains("unix:" + folder.clientSocket)
        let option = isFound ? "" : configuration.clientsListen.first.map { " --endpoint \($0)" } ?? ""
        // A program that SwiftPM has built is not on the path.
        let client = CommandLine.arguments.first?.contains(".build/") == true ? "swift run raftctl" : "raftctl"
        return """
            \(registry.daemon) runs one node for development. Ctrl-C stops it.

            \(table.joined(separator: "\n"))

            Try this in another terminal:

            \(commands.map { "  \(client)\(option) \($0)\n" }.joined())
            """
    }
}
