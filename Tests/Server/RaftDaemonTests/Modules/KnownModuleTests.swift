import RaftdModules
import Testing

@testable import RaftDaemon

@Suite("A setting for a module that the program lacks")
struct KnownModuleTests {
    private static let advice = "import RaftDaemonWebSocket, and add .webSocket to the program's modules"

    @Test("Every module of raftd is known, except its state machines")
    func complete() {
        let modules = RaftModule.raftd.filter { $0.kind != .machine }
        #expect(KnownModule.all.map(\.section).sorted() == modules.map(\.section).sorted())
    }

    @Test(
        "The error in a file names the import and the argument",
        arguments: [
            ("transport: { module: websocket }", advice),
            ("transport: { websocket: { secretsFile: /s }, module: websocket }", advice),
            ("storage: { module: sqlite }", "import RaftdModules, and add .sqliteStorage "),
            ("tracing: { spans: otlp }", "import RaftTracingOTLP, and add .otlp "),
            ("gateways: { hrana: {} }", "for the gateway hrana, import RaftHrana, and add .hrana "),
        ])
    func file(yaml: String, expected: String) throws { #expect(try problem(yaml).contains(expected)) }

    @Test(
        "The error in a variable does so too",
        arguments: ["RAFTD_TRANSPORT_MODULE", "RAFTD_TRANSPORT_WEBSOCKET_SECRETS_FILE"])
    func variable(name: String) throws {
        #expect(try problem(nil, environment: [name: "websocket"]).contains(Self.advice))
    }

    @Test("With the module, a mistyped key gets the usual suggestion")
    func present() throws {
        let error = #expect(throws: SettingsError.self) {
            try load("transport: { websocket: { secretFile: /s } }", registry: try builtins(.webSocket))
        }
        #expect(error?.description.hasSuffix("did you mean transport.websocket.secretsFile?") == true)
    }
}
