import RaftCore
public import RaftDaemon
import RaftKeyValue

extension RaftModule {
    /// The gateway `etcd`, which speaks etcd's v3 API for the key-value state machine, as gRPC and as JSON.
    ///
    /// It needs the trait `Etcd`. Without it, a daemon rejects settings that have the section `gateways.etcd`.
    public static var etcd: RaftModule {
        let settings = [
            SettingKey(
                "progressInterval", .duration(in: .milliseconds(100) ... .seconds(86400)), default: "10m",
                summary: "The idle time after which a watch with progress_notify gets a progress notification"),
            SettingKey(
                "certificateUsers", .boolean, default: false,
                summary: "Take the common name of a client's certificate as its user if a request has no token, as "
                    + "etcd does with --client-cert-auth; a certificate named root then needs no password"),
            SettingKey(
                "name", .text,
                summary: "The node's name in the list of members, as etcd's --name; if not set, its id"),
        ]
        #if Etcd
        @Sendable func checkName(_ context: ModuleContext) throws {
            guard let name = try? context.text("name"), name.utf8.count > 512 else { return }
            throw context.error("name", "is longer than 512 bytes: shorten it")
        }
        return .gateway(
            "etcd", settings: settings, machine: KeyValueMachine.self, developmentPort: 2379, check: checkName,
            importers: [EtcdSnapshotImporter()]
        ) { context, node in
            var options = EtcdGateway.Options()
            options.progressInterval = try context.duration("progressInterval")
            options.hasCertificateUsers = try context.boolean("certificateUsers")
            options.name = (try? context.text("name")) ?? ""
            options.usesTLS = context.gatewayUsesTLS
            options.isReady = { context.nodeIsReady }
            options.highestPeerAppliedIndex = { context.highestPeerAppliedIndex }
            options.clientURLs = { context.gatewayAddresses.map { $0.url(usingTLS: context.gatewayUsesTLS) } }
            // The task keeps this work off the event loop.
            options.metrics = { await Task.detached { EtcdMetrics(of: await context.metricsText()) }.value }
            options.tracer = context.tracer
            return EtcdGateway(node, options)
        }
        #else
        @Sendable func reject(_ context: ModuleContext) throws -> Never {
            throw context.error(
                "listen",
                "needs etcd's API, which this \(context.daemon) lacks: build it with --traits default,Etcd")
        }
        return .gateway(
            "etcd", settings: settings, machine: KeyValueMachine.self, check: { try reject($0) },
            make: { context, _ in try reject(context) }
        ).lacking(trait: "Etcd")
        #endif
    }
}
