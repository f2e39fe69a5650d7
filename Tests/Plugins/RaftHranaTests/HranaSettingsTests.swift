import RaftKeyValue
import Testing

@testable import RaftDaemon
@testable import RaftHrana

@Suite("The settings of the gateway hrana")
struct HranaSettingsTests {
    @Test("The section of the gateway says what it needs: the trait, and then the state machine sql")
    func section() {
        let error = #expect(throws: (any Error).self) {
            try NodeSettings(
                yaml: """
                    cluster: test
                    node: { id: 1 }
                    storage: { module: memory }
                    members: ["1=unix:member.sock"]
                    gateways: { hrana: { listen: ["unix:hrana.sock"] } }
                    """, path: "/tmp/node.yaml", settings: [],
                registry: ModuleRegistry(modules: [.machine("keyvalue") { _ in KeyValueMachine() }, .hrana]))
        }
        #if SQLite
        #expect(error.map { "\($0)" }?.contains("gateway hrana serves a SQLiteMachine") == true)
        #else
        #expect(error.map { "\($0)" }?.hasSuffix("build it with --traits default,SQLite") == true)
        #endif
    }
}
