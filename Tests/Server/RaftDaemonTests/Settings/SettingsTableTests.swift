import FoundationEssentials
import RaftdModules
import TestHelpers
import Testing

@testable import RaftDaemon

@Suite("The table of keys is complete")
struct SettingsTableTests {
    @Test("Each key has accepted values, a meaning and its own environment variable")
    func keys() throws {
        let table = try builtins().table
        let names = [
            "cluster", "node.id", "node.data", "node.mark", "storage.module", "transport.module", "transport.listen",
            "transport.unix.allowInsecureTCP", "clients.listen", "machine.module", "members", "bootstrap",
            "raft.heartbeat",
            "raft.election", "raft.snapshotEntries", "tracing.sink", "tracing.level",
        ]
        for name in names { #expect(table[name] != nil, "\(name)") }
        for key in table.keys {
            #expect(!key.type.accepted.isEmpty)
            #expect(!key.summary.isEmpty && !key.summary.hasSuffix("."))
        }
        #expect(Set(table.keys.map(table.environmentVariable)).count == table.keys.count)
        #expect(table["raft.snapshotEntries"].map(table.environmentVariable) == "RAFTD_RAFT_SNAPSHOT_ENTRIES")
    }

    @Test("Every default is a value that the key accepts")
    func defaults() throws {
        let table = try builtins().table
        for key in table.keys {
            // Other nodes could not reach a node without members.
            guard let defaultValue = key.defaultValue, key.name != "members" else { continue }
            let text =
                if case .list(let elements) = defaultValue.content { elements.joined(separator: ",") } else {
                    "\(defaultValue)"
                }
            // Set the default value explicitly. The other settings are valid.
            let autopilot = "discovery.addresses: ['unix:/a']\nautopilot.voters: 3\ntransport.listen: ['unix:/a']"
            let cluster = key.name.hasPrefix("autopilot.") ? autopilot : "members: ['1=unix:/a']"
            _ = try load("node: { id: 1, data: /d }\n" + cluster, settings: ["\(key.name)=\(text)"])
        }
    }

    // One test writes all tables of the page, because parallel ones would overwrite each other's.
    @Test("The page Settings has the current tables, with every key of raftd")
    func guide() throws {
        var unlisted = try ModuleRegistry(modules: RaftModule.raftd).table.keys
        func extractKeys(below prefix: String) -> [SettingKey] {
            defer { unlisted.removeAll { $0.name.hasPrefix(prefix) } }
            return unlisted.filter { $0.name.hasPrefix(prefix) }
        }

        var commonKeys = ConfiguredGateway.keys
        for index in commonKeys.indices {
            let name = commonKeys[index].name
            unlisted.removeAll { ["gateways.etcd.\(name)", "gateways.hrana.\(name)"].contains($0.name) }
            commonKeys[index].name = "gateways.NAME.\(name)"
        }
        try expectTable(of: commonKeys, in: "gateway keys")
        for section in ["machine.sql", "gateways.etcd", "gateways.hrana", "transport.websocket", "tracing.otlp"] {
            try expectTable(of: extractKeys(below: section + "."), in: section)
        }
        try expectTable(of: unlisted, in: "keys")
    }

    /// Compares a table of the page Settings. Its rows leave out the spellings that the page explains once.
    private func expectTable(of keys: [SettingKey], in section: String) throws {
        let table = SettingsTable(daemon: "raftd", keys, sections: []).markdown
            .replacing(#/(?:, such as \w+)? \(units [^)]+\)/#, with: "")
            .replacing("a number of bytes from", with: "a size from")
            .replacing(", absolute or relative to the configuration file", with: "")
            .replacing(": unix:/path, unix:@name, tcp:host:port", with: "")
        try GeneratedText(section: section, of: "Documentation.docc/Settings.md").expect(table)
    }

    @Test("The page Settings says who can connect to each socket, and what that allows")
    func sockets() throws {
        let path = packageDirectory + "/Documentation.docc/Settings.md"
        let guide = String(decoding: try Data(contentsOf: URL(filePath: path)), as: UTF8.self)
        let section = try #require(guide.split(separator: "\n### ").first { $0.hasPrefix("Who can reach a node") })
        let rows = section.split(separator: "\n").filter { $0.hasPrefix("|") }
        let keys = try builtins().table.keys.map(\.name).filter { $0.hasSuffix(".listen") }
        #expect(keys.count == 3)
        for key in keys { #expect(rows.contains { $0.contains("`\(key)`") }, "\(key)") }
    }

    @Test("The packaged example is accepted")
    func packagedExample() throws {
        let path = packageDirectory + "/packaging/example.yaml"
        let text = String(decoding: try Data(contentsOf: URL(filePath: path)), as: UTF8.self)
        #expect(try load(text).hints.isEmpty)
    }
}
