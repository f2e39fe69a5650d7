import RaftKeyValue
import Testing

@testable import RaftDaemon
@testable import RaftEtcd

@Suite("The settings of the gateway etcd")
struct EtcdSettingsTests {
    private func configuration(_ gateways: String) throws -> NodeSettings {
        try NodeSettings(
            yaml: """
                cluster: test
                node: { id: 1 }
                storage: { module: memory }
                members: ["1=unix:member.sock"]
                \(gateways)
                """, path: "/tmp/node.yaml", settings: [],
            registry: ModuleRegistry(modules: [.machine("keyvalue") { _ in KeyValueMachine() }, .etcd]))
    }

    @Test("The section of the gateway is accepted with the trait, and says how to get it otherwise")
    func section() throws {
        let section = #"gateways: { etcd: { listen: ["unix:etcd.sock"] } }"#
        #expect(try configuration("").gateways.isEmpty)
        #if Etcd
        #expect(try configuration(section).gateways == ["etcd"])
        #else
        let error = #expect(throws: (any Error).self) { try configuration(section) }
        #expect(error.map { "\($0)" }?.hasSuffix("build it with --traits default,Etcd") == true)
        #endif
    }

    #if Etcd
    @Test("An overlong name is rejected with the settings, so that the command check finds it")
    func overlongName() throws {
        func section(nameBytes: Int) -> String {
            let name = String(repeating: "a", count: nameBytes)
            return "gateways: { etcd: { listen: ['unix:etcd.sock'], name: \(name) } }"
        }
        #expect(try configuration(section(nameBytes: 512)).gateways == ["etcd"])
        let error = #expect(throws: SettingsError.self) { try configuration(section(nameBytes: 513)) }
        #expect(error.map { "\($0)" }?.contains("longer than 512 bytes") == true)
    }
    #endif
}
