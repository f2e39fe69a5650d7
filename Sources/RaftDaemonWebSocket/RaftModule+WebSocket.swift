import RaftCore
public import RaftDaemon
import RaftTransportWebSocket

extension RaftModule {
    /// The transport `websocket`, for members behind an HTTP proxy. Addresses with `wss://` need the trait `TLS`.
    ///
    /// Pass it to `withRaft` as `modules: [.webSocket]`. The product `RaftDaemon` includes this Swift module.
    public static var webSocket: RaftModule {
        let settings = [
            SettingKey(
                "secretsFile", .path,
                summary: "The file with the members' secret, and during a rotation a second one; read every second"),
            SettingKey(
                "authorities", .path,
                summary: "The authorities of wss:// addresses, as a PEM file; if not set, those of the system"),
            SettingKey(
                "allowInsecureTCP", .boolean, default: false,
                summary: "Connect to ws:// addresses, where anybody on the network can read the secret and the data"),
        ]
        return .transport("websocket", settings: settings, supportsDiscovery: false) { context in
            var options = WebSocketTransport.Options(secretsFile: try context.text("secretsFile"))
            options.authorities = try? context.text("authorities")
            options.allowInsecureTCP = try context.boolean("allowInsecureTCP")
            let transport: WebSocketTransport
            do {
                transport = try WebSocketTransport(options, tracer: context.tracer)
            } catch let error as WebSocketTransport.OptionError {
                if error.isUnreadable { throw context.error(unreadableFile: error.option, error.message) }
                throw context.error(error.option, error.message)
            }
            try context.checkAddresses(
                listening: { try transport.check(listeningAddress: $0) },
                ofMembers: { try transport.check(memberAddress: $0) })
            return .webSocket(transport, listeningOn: context.listen)
        }
    }
}
