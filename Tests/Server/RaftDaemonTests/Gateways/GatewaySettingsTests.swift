import NIOCore
import RaftCore
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("The settings of gateways")
struct GatewaySettingsTests {
    private struct Idle: Gateway {
        func configure(_ channel: any Channel, for client: GatewayClient) {}
    }

    private func configuration(_ gateways: String) throws -> NodeSettings {
        let size = SettingKey("size", .integer(in: 1...9), default: 2, summary: "An even number")
        let registry = try ModuleRegistry(modules: [
            .machine("register") { _ in Register() }, .gateway("a", machine: Register.self) { _, _ in Idle() },
            .gateway("b", settings: [size], machine: Register.self) { context in
                guard try context.integer("size").isMultiple(of: 2) else { throw context.error("size", "must be even") }
            } make: { _, _ in
                Idle()
            },
        ])
        return try load(
            """
            node: { id: 1, data: /d }
            transport: { unix: { allowInsecureTCP: true } }
            members: ["1=tcp:10.0.0.1:7101"]
            clients: { listen: ["unix:/c"] }
            gateways: { \(gateways) }
            """, registry: registry)
    }

    @Test(
        "A mistake is found before the node starts, and the error names the setting (N3)",
        arguments: [
            ("a: {}", "gateways.a.listen", "is empty"),
            ("a: { listen: ['tcp:0.0.0.0:80'] }", "gateways.a.listen", "or set gateways.a.allowInsecureTCP"),
            ("a: { listen: ['tcp:127.example.org:80'] }", "gateways.a.listen", "anybody on the network"),
            ("a: { listen: ['tcp:127.0.0.1:80'] }", "gateways.a.listen", "or set gateways.a.allowInsecureTCP"),
            ("a: { listen: ['tcp:[::1]:80'], defaultRole: read }", "gateways.a.listen", "Upgrading in CHANGELOG.md"),
            ("a: { listen: ['tcp:0.0.0.0:80'], defaultRole: none }", "gateways.a.listen", "anybody on the network"),
            ("a: { listen: ['unix:/c'] }", "gateways.a.listen", "is the address for clients"),
            ("a: { listen: ['unix:/g'] }, b: { listen: ['unix:/g'] }", "gateways.b.listen", "address for gateway a"),
            ("a: { listen: ['unix:/g'], advertise: ['tcp:0.0.0.0:80'] }", "gateways.a.advertise", "wildcard"),
            ("b: { listen: ['unix:/g'], size: 3 }", "gateways.b.size", "must be even"),
            ("a: { roles: { api: admin } }", "gateways.a.roles", "“api=admin” is not a name with a role"),
            ("a: { roles: [ada=write bob=read] }", "gateways.a.roles", "“ada=write bob=read” has several names in one"),
            ("a: { roles: { api: [read] } }", "gateways.a.roles", "is not text"),
            ("a: { roles: [api=read, api=write] }", "gateways.a.roles", "api is given twice"),
            ("a: { tls: { certificate: /c, key: /k } }", "gateways.a.tls.certificate", "tls.authorities is not"),
        ])
    func mistakes(gateways: String, key: String, message: String) {
        let error = #expect(throws: SettingsError.self) { try configuration(gateways) }
        #expect(error?.key == key && error?.message.contains(message) == true, "\(error as Any)")
    }

    @Test(
        "A plaintext port on loopback needs consent, or clients with credentials (N3)",
        arguments: ["allowInsecureTCP: true", "defaultRole: none"])
    func loopback(setting: String) async throws {
        func isAccepted(_ more: String) -> Bool {
            (try? configuration("a: { listen: ['tcp:127.0.0.1:80'], \(more) }")) != nil
        }
        #expect(isAccepted(setting))
        #expect(!isAccepted("threads: 1"))
        #if TestBuild
        guard Mutation.hasSwitches else { return }
        #expect(await Mutation.openLoopbackGateway.during { isAccepted("threads: 1") })
        #endif
    }

    @Test("A gateway learns the addresses at which its clients reach it")
    func addresses() throws {
        let configuration = try configuration(
            "a: { listen: ['tcp:0.0.0.0:80'], allowInsecureTCP: true }, "
                + "b: { listen: ['tcp:[::1]:81'], advertise: ['tcp:raft.example.org:443'], allowInsecureTCP: true }")
        let contexts = ["a", "b"].map { ModuleContext(configuration: configuration).scoped(to: .gateway, $0) }
        #expect(
            contexts.map { $0.gatewayAddresses.map(\.description) } == [
                ["tcp:10.0.0.1:80"], ["tcp:raft.example.org:443"],
            ])
        #expect(contexts.allSatisfy { !$0.gatewayUsesTLS })
        #expect(!configuration.hints.contains { $0.key?.hasPrefix("gateways") == true })
    }
}
