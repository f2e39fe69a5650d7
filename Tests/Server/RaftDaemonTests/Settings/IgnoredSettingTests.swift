import RaftCore
import RaftMembership
import Testing

@testable import RaftDaemon

@Suite("Settings without effect say so")
struct IgnoredSettingTests {
    /// Returns the remarks of node 1 in a cluster of the nodes 1 and 2.
    private func hints(_ settings: [String]) throws -> [SettingsHint] {
        let records = [
            Membership.Record(member: Member(id: 1, incarnation: 1), addresses: ["unix:/1"]),
            Membership.Record(member: Member(id: 2, incarnation: 1), addresses: ["unix:/2"]),
        ]
        let membership = try Membership(members: records, voters: [1, 2])
        let yaml = "node: { id: 1, data: /d }\ntransport.listen: ['unix:/1']"
        return try load(yaml, settings: settings).makeHints(comparedWith: membership)
    }

    @Test("A list that matches the cluster, or no list, gets no remark")
    func matching() throws {
        #expect(try hints(["members=1=unix:/1,2=unix:/2"]).isEmpty)
        #expect(try hints([]).isEmpty)
    }

    @Test(
        "Each difference from the cluster names the command that has an effect",
        arguments: [
            ("members=1=unix:/1,2=unix:/2,3=unix:/3", "raftctl member add 3=unix:/3", true),
            ("members=1=unix:/1", "raftctl member remove 2", false),
            ("members=1=unix:/1,2=unix:/new", "raftctl member address 2=unix:/new", false),
            ("transport.advertise=unix:/new", "raftctl member address 1=unix:/new", false),
        ])
    func differing(setting: String, command: String, isWarning: Bool) throws {
        let found = try hints([setting])
        #expect(found.map(\.isIgnored) == [isWarning])
        #expect(found.first?.message.contains(command) == true)
    }

    @Test("A setting of a module that is not chosen is ignored, unless it has its default")
    func otherModule() throws {
        let size = SettingKey("size", .integer(in: 1...9), default: 1, summary: "The size")
        let registry = try builtins(.storage("other", settings: [size]) { _ in throw CancellationError() })
        func ignored(_ setting: String) throws -> [String?] {
            try load(exampleYAML, settings: [setting], registry: registry).hints.filter(\.isIgnored).map(\.key)
        }
        #expect(try ignored("storage.other.size=2") == ["storage.other.size"])
        #expect(try ignored("storage.other.size=1").isEmpty)
    }
}
