import RaftMembership
import RaftService
import Testing

@testable import RaftDaemon

@Suite("The settings of discovery and the autopilot")
struct AutopilotSettingTests {
    private static let base = "node: { id: 1, data: /d }\ntransport.listen: ['unix:/a']\n"
    private static let discovery = "discovery.addresses=unix:/a,unix:/b"

    @Test("The autopilot is off unless its voters are set", arguments: [(nil, nil), ("3..5", 3...5), ("3", 3...3)])
    func voters(text: String?, expected: ClosedRange<Int>?) throws {
        let configuration = try load(
            Self.base, settings: [Self.discovery] + (text.map { ["autopilot.voters=\($0)"] } ?? []))
        #expect(configuration.autopilot?.voters == expected && configuration.raft.autopilotVoters == expected)
        #expect(configuration.raft.usesDiscovery)
        #expect(try load(configuration.report).autopilot == configuration.autopilot)
    }

    @Test(
        "A contradiction is an error that says what to do (N7)",
        arguments: [
            (["autopilot.voters=3..5"], "set discovery.addresses"),
            (["discovery.module=static"], "is empty: list addresses"),
            ([discovery, "autopilot.voters=5..3"], "such as 3..5"),
            ([discovery, "autopilot.voters=0..3"], "is out of range"),
            ([discovery, "autopilot.deadAfter=1m"], "set autopilot.voters"),
            ([discovery, "node.id=auto"], "auto needs the autopilot"),
            ([discovery, "autopilot.voters=3", "node.id=4294967296"], "below 2^32"),
            ([discovery, "bootstrap=true"], "run raftctl bootstrap once"),
            ([discovery, "members=1=unix:/a"], "move them to discovery.addresses"),
            (["discovery.addresses=tcp:0.0.0.0:7100"], "is a wildcard address"),
            (["discovery.addresses=tcp:raft:7100"], "is TCP in clear text"),
        ])
    func contradictions(settings: [String], expected: String) throws {
        #expect(try problem(Self.base, settings: settings).contains(expected))
    }

    @Test("A module of a plugin gets its own settings")
    func module() throws {
        let key = SettingKey("seed", .text, summary: "An address")
        let registry = try builtins(.discovery("one", settings: [key]) { .addresses([try $0.text("seed")]) })
        let yaml = Self.base + "discovery.module: one\n"
        #expect(throws: SettingsError.self) { try load(yaml, registry: registry) }
        #expect(try load(yaml + "discovery.one.seed: unix:/b", registry: registry).discoveryModule == "one")
    }

    @Test("An automatic id lasts as long as the data directory or the mark (M10)")
    func automaticID() async throws {
        try await withTemporaryDirectory { directory in
            func id(data: String, mark: String) throws -> NodeID {
                let settings = [
                    Self.discovery, "autopilot.voters=3", "node.id=auto", "node.data=\(directory)/\(data)",
                    "node.mark=\(directory)/\(mark)",
                ]
                return try load(Self.base, settings: settings).resolvingID(builtins()).id
            }
            let first = try id(data: "data", mark: "mark")
            let raft = try await Raft.start(
                builtins().machine("keyvalue").make(ModuleContext(configuration: load(exampleYAML))), as: first,
                storage: .lmdb(at: "\(directory)/data", mark: "\(directory)/mark"),
                transport: .unix(listeningOn: "unix:\(directory)/peer"), tracer: .silent)
            await raft.shutdown()
            #expect(first.isAutomatic)
            #expect(try id(data: "data", mark: "new.mark") == first)
            #expect(try id(data: "new", mark: "mark") == first)
            #expect(try id(data: "new", mark: "new.mark") != first)
        }
    }
}
