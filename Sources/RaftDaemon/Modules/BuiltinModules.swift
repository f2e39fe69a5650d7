import RaftCore
import RaftFiles
import RaftMemory
import RaftPlatform
import RaftService
import RaftStorageLMDB
import RaftTracing
import RaftTracingJournald
import RaftTransportUnix

extension RaftModule {
    /// The modules that every daemon has.
    static let builtin: [RaftModule] = [
        storage("lmdb") { context in
            .lmdb(at: try context.dataDirectory(), tracer: context.tracer)
        },
        storage("memory") { context in
            // The node would begin empty beside its data. A storage on disk checks this when it is opened.
            try context.configuration.dataDirectory.map { try DataDirectory($0).checkStorage(is: "memory") }
            return .memory
        },
        transport("unix", settings: [insecureTCP], check: UnixAddresses.check) { context in
            var options = UnixTransportOptions()
            options.allowInsecureTCP = try context.boolean(insecureTCP.name)
            if !options.allowInsecureTCP { options.certificates = context.certificates }
            options.inheritedDescriptors = context.inheritedSockets
            options.maximumConnections = min(
                options.maximumConnections, DescriptorBudget(for: context.configuration).peerSockets)
            return .unix(listeningOn: context.listen, options: options)
        },
        discovery("static") { .addresses(try $0.configuration.settings.list("discovery.addresses")) },
        directSink("journald") { context in
            guard Platform.supportsSystemd else {
                throw SettingsProblem("tracing.sink", "is journald, which needs Linux: use auto, stderr or json")
            }
            return JournaldSink(identifier: context.daemon, fallback: StandardErrorSink(format: .text))
        },
        directSink("stderr") { _ in StandardErrorSink(format: .text) },
        directSink("json") { _ in StandardErrorSink(format: .json) },
    ]

    static let insecureTCP = SettingKey(
        "allowInsecureTCP", .boolean, default: false,
        summary: "Connect members over TCP in clear text, also if the node has certificates; every program that can "
            + "connect can take part in the cluster")
}
