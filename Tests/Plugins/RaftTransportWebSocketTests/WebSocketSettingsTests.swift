import RaftClient
import RaftCore
import RaftdModules
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftService
@testable import RaftTransportWebSocket

#if TLS
import NIOSSL
#endif

@Suite("The settings and addresses of the transport websocket", .timeLimit(.minutes(1)))
struct WebSocketSettingsTests {
    /// Returns the line with which a node rejects these values of `--set`; nil if it accepts them.
    private func problem(_ changes: [String], members: String = "['1=ws://node-1:80/raft']") throws -> String? {
        try rejection(changes, members: members)?.description
    }

    private func rejection(_ changes: [String], members: String = "['1=ws://node-1:80/raft']") throws -> SettingsError?
    {
        let directory = try TemporaryDirectory()
        let registry = try ModuleRegistry(modules: RaftModule.raftd)
        let yaml = """
            node: { id: 1, data: /d }
            members: \(members)
            transport:
              module: websocket
              listen: ['ws://0.0.0.0:7101/raft']
              websocket: { secretsFile: \(try directory.write(oldSecret, to: "secrets")), allowInsecureTCP: true }
            """
        defer { withExtendedLifetime(directory) {} }
        var settings: NodeSettings?
        do {
            settings = try NodeSettings(yaml: yaml, path: "node.yaml", settings: changes, registry: registry)
            _ = try registry.transport("websocket").make(ModuleContext(configuration: try #require(settings)))
            return nil
        } catch let problem as SettingsProblem {
            return settings?.settings.error(problem)
        } catch let error as SettingsError {
            return error
        }
    }

    @Test("Valid settings are accepted")
    func valid() throws { #expect(try problem([]) == nil) }

    @Test("A scheme may be in upper case, and is recorded in lower case")
    func upperCase() throws {
        #expect(try problem(["members=1=WS://node-1/raft", "transport.listen=Ws://0.0.0.0:7101/raft"]) == nil)
        #expect(try MemberAddress.parse("WSS://node-1/Raft") == "wss://node-1/Raft")
    }

    @Test(
        "A mistake is found before the node starts, and the error names the setting (N3)",
        arguments: [
            ("transport.websocket.allowInsecureTCP=false", "members: address ws://node-1:80/raft is in clear text"),
            ("transport.websocket.secretsFile=/missing", "transport.websocket.secretsFile: /missing cannot be read"),
            ("members=1=tcp:node-1:80", "members: address tcp:node-1:80 is not that of a WebSocket"),
            ("members=1=ws://0.0.0.0:80/raft", "members: ws://0.0.0.0:80/raft is a wildcard address"),
            ("members=1=ws://node-1:80", "members: address ws://node-1:80 needs a path"),
            ("members=1=ws://node-1:99999/raft", "has no valid host and port"),
            ("members=1=ws://user:password@node-1/raft", "members: an address has a user or a query"),
            ("transport.advertise=/raft", "transport.advertise: address /raft is not that of a WebSocket"),
            ("transport.listen=wss://0.0.0.0:443/raft", "it does not terminate TLS"),
            ("transport.listen=ws://node-1:80/raft", "transport.listen: the node cannot listen on the host name"),
            ("transport.listen=/raft", "transport.listen: address /raft is not that of a WebSocket"),
        ])
    func mistake(change: String, expected: String) throws {
        let line = try #require(try problem([change]))
        #expect(line.contains(expected))
    }

    @Test("A file of secrets that is missing may be late, so the node exits with a code that systemd retries")
    func lateFile() throws {
        #expect(try rejection(["transport.websocket.secretsFile=/missing"])?.isFileUnavailable == true)
    }

    @Test("An address with wss:// needs the trait TLS, and no consent")
    func tls() throws {
        let line = try problem(["members=1=wss://node-1/raft", "transport.websocket.allowInsecureTCP=false"])
        #if TLS
        #expect(line == nil)
        #expect(try problem(["transport.websocket.authorities=/missing"])?.contains("not a readable PEM file") == true)
        #else
        #expect(line?.contains("build it with the trait TLS") == true)
        #endif
    }

    @Test(
        "Discovery and the autopilot are rejected in one line",
        arguments: ["discovery.addresses=tcp:raft:7100", "autopilot.voters=3"])
    func discovery(change: String) throws {
        let line = try #require(try problem([change], members: "[]"))
        #expect(line.contains("transport.module: is websocket, which supports neither discovery nor the autopilot"))
    }

    @Test(
        "A recovery rejects an address to which the transport would never connect",
        arguments: [("tcp:node-1:80", "is not that of a WebSocket"), ("ws://node-1:80", "needs a path")])
    func recovery(address: String, expected: String) throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let registry = try ModuleRegistry(modules: RaftModule.raftd)
        let yaml = """
            node: { id: 1, data: \(directory.path)/data }
            members: ['1=ws://127.0.0.1:7101/raft']
            transport:
              module: websocket
              websocket: { secretsFile: \(try directory.write(oldSecret, to: "secrets")), allowInsecureTCP: true }
            """
        let settings = try NodeSettings(yaml: yaml, path: "node.yaml", settings: [], registry: registry)
        let node = try StoppedNode(settings, registry)
        #expect(try node.checked(address: "ws://node-1:80/raft") == "ws://node-1:80/raft")
        let error = #expect(throws: DaemonError.self) {
            try QuorumRecovery(of: node, survivors: [.init(id: 1)], address: address)
        }
        #expect(error?.description.contains(expected) == true)
    }

    @Test("Discovery rejects the transport in a module of the user too")
    func embeddedDiscovery() async throws {
        try await TestHost().withNode { raft in
            let error = Discoverer(.addresses(["ws://127.0.0.1:1/raft"]), advertising: nil, autopilot: nil).problem(
                of: raft)
            #expect(error?.message.contains("supports neither discovery nor the autopilot") == true)
        }
    }

    @Test(
        "An address has a host, a port that its scheme can imply, and a path",
        arguments: [
            ("wss://node-1/raft/a", "tcp:node-1:443"), ("ws://node-1/raft/a", "tcp:node-1:80"),
            ("wss://[::1]/raft/a", "tcp:[::1]:443"), ("wss://[::1]:8443/raft/a", "tcp:[::1]:8443"),
        ])
    func address(text: String, socket: String) throws {
        let address = try WebSocketAddress(text)
        #expect(address.socket.description == socket)
        #expect(address.path == "/raft/a")
    }

    @Test(
        "The header Host has a port only if it is not the default of the scheme",
        arguments: [
            ("wss://a:443/r", "a"), ("ws://a:80/r", "a"), ("ws://[::1]:80/r", "[::1]"), ("ws://a/r", "a"),
            ("wss://a:80/r", "a:80"), ("ws://a:443/r", "a:443"), ("ws://a:8080/r", "a:8080"),
        ])
    func host(text: String, header: String) throws {
        #expect(try WebSocketAddress(text).authority == header)
    }

    #if TLS
    @Test("A host without certificate authorities has a transport, which says what wss:// lacks")
    func withoutAuthorities() throws {
        let tls = try ClientTLS(authorities: nil, system: .file("/missing"))
        let error = #expect(throws: TransportError.self) { try tls.checkAvailable(for: WebSocketAddress("wss://a/r")) }
        #expect(error?.message.contains("install the package ca-certificates") == true)
    }
    #endif
}
