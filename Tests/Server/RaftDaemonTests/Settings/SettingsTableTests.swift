import FoundationEssentials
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

    @Test("The page Settings has the current table")
    func guide() throws {
        try GeneratedText(section: "keys", of: "Documentation.docc/Settings.md")
            .expect(try builtins().table.markdown)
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
