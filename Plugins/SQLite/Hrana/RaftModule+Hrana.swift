import RaftCore
public import RaftDaemon

#if SQLite
import RaftSQLite
#endif

extension RaftModule {
    /// The gateway `hrana`, which serves the state machine `sql` to the drivers of libSQL over HTTP.
    ///
    /// It needs the trait `SQLite`. Without it, a daemon rejects settings that have the section `gateways.hrana`.
    public static var hrana: RaftModule {
        let settings = [
            SettingKey(
                "tokens", .path,
                summary: "A file of bearer tokens, with a role and the SHA-256 hash of a token on each line; a reload "
                    + "reads it again"),
            SettingKey(
                "reads", .choice(["linearizable", "lease", "stale"]), default: "linearizable",
                summary: "The guarantee of queries outside transactions"),
            SettingKey(
                "maximumResponseBytes", .bytes(in: (8 << 20)...(256 << 20)), default: "32MiB",
                summary: "The size of a response, without the rows that a cursor streams"),
        ]
        #if SQLite
        return .gateway(
            "hrana", settings: settings, machine: SQLiteMachine.self, developmentPort: 8080,
            check: { try checkTokens($0) },
            make: { context, node in
                let reads: ReadGuarantee =
                    switch try context.text("reads") {
                    case "lease": .lease
                    case "stale": .stale
                    default: .linearizable
                    }
                var limits = Limits()
                limits.responseBytes = try context.bytes("maximumResponseBytes")
                limits.bufferedBytes = max(limits.bufferedBytes, 2 * limits.responseBytes)
                return try HranaGateway(
                    node, relay: context.gatewayRelay, tokensPath: try? context.text("tokens"),
                    limits: limits, reads: reads, isReady: { context.nodeIsReady })
            })
        #else
        @Sendable func reject(_ context: ModuleContext) throws -> Never {
            throw context.error(
                "listen", "needs SQLite, which this \(context.daemon) lacks: build it with --traits default,SQLite")
        }
        return .gateway(
            "hrana", settings: settings, machine: AnyStateMachine.self, check: { try reject($0) },
            make: { context, _ in try reject(context) }
        ).lacking(trait: "SQLite")
        #endif
    }

    #if SQLite
    private static func checkTokens(_ context: ModuleContext) throws {
        guard let path = try? context.text("tokens") else { return }
        do {
            _ = try Tokens(readingFrom: path)
        } catch {
            if error.isUnreadable { throw context.error(unreadableFile: "tokens", error.description) }
            throw context.error("tokens", error.description)
        }
        guard context.gatewayUsesTLS || (try? context.text("defaultRole")) != nil else {
            throw context.error(
                "tokens",
                "protects nothing while clients without a token have the role operate: set "
                    + "gateways.hrana.defaultRole to none")
        }
    }
    #endif
}
