import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("Advice fits how a node runs")
struct AdviceTests {
    private func cluster(_ manager: Deployment.Manager, prefix: String = "notes-") throws -> SampleCluster {
        try SampleCluster(machine: "sql").with(1, 2, 3) { report in
            let node = report?.status.node ?? 1
            var deployment = Deployment(of: node, manager, name: "\(prefix)\(node)")
            deployment.program = "notes"
            deployment.namespace = "shop"
            report?.deployment = manager == .embedded ? nil : deployment
        }
    }

    private func command(_ view: ClusterView) -> String? { Diagnosis(view).problems.first?.command }

    @Test(
        "A member that has never reported is assumed to run like the node that is asked",
        arguments: [
            (Deployment.Manager.systemd, "systemctl start notes-3"), (.systemdUser, "systemctl --user start notes-3"),
            (.kubernetes, "kubectl --namespace shop describe pod notes-3"),
            (.terminal, "notes run --config FILE_OF_NODE_3"), (.embedded, "raftctl status --watch"),
        ])
    func start(manager: Deployment.Manager, expected: String) throws {
        #expect(command(try cluster(manager).killing(3).view()) == expected)
    }

    @Test(
        "No problem names the tools of another manager, or another daemon",
        arguments: [Deployment.Manager.systemd, .kubernetes, .terminal, .embedded])
    func tools(manager: Deployment.Manager) throws {
        let all = try cluster(manager)
        let faults = [
            all.killing(2, 3), all.halted(2), all.failing(1, 2, 3), all.stalled(2), all.lowOnSpace(2),
            all.with(2) { $0?.state = .stopped }, all.with(1) { $0?.status.role = .removed },
            all.with(1) { $0?.status.outdatedMembers = [2] },
        ]
        let text = faults.map { Diagnosis($0.view()).text(isVerbose: false) }.joined()
        #expect(text.contains("systemctl") == (manager == .systemd))
        #expect(text.contains("journalctl") == (manager == .systemd))
        #expect(text.contains("kubectl") == (manager == .kubernetes))
        #expect(!text.contains("raftd@") && !text.contains("raftd recover"))
    }

    @Test("A member that is low on space is advised to delete data only while it can apply that")
    func deletion() throws {
        let lowOnSpace = try cluster(.systemd).lowOnSpace(2)
        #expect(Diagnosis(lowOnSpace.view()).text(isVerbose: false).contains("delete data"))
        let halted = Diagnosis(lowOnSpace.halted(2).view()).text(isVerbose: false)
        #expect(halted.contains("grow its volume") && !halted.contains("delete data"))
    }

    @Test(
        "A node that knows its cluster is not told to bootstrap, and one that had data is told to look for it (M10)",
        arguments: [(1, .notMember), (2, .lostData)] as [(UInt64, Diagnosis.Problem.Kind)])
    func missingDisk(incarnations: UInt64, kind: Diagnosis.Problem.Kind) throws {
        let empty = try cluster(.systemd).identified.killing(2, 3).with(1) { report in
            report?.status.member.incarnation = Incarnation(incarnations << 32)
            report?.status.membership = Membership()
            report?.status.role = .follower
            report?.status.leader = nil
        }
        let diagnosis = Diagnosis(empty.view())
        #expect(diagnosis.problems.map(\.kind) == [kind])
        let advice = try #require(diagnosis.problems.first?.advice)
        #expect(advice.hasPrefix("check that its disk is mounted") == (kind == .lostData))
        #expect(!diagnosis.text(isVerbose: false).contains("raftctl bootstrap"))
    }

    @Test("A member's own word counts, also when it is gone, and a name is not guessed without a pattern")
    func mixed() throws {
        let unit = Deployment(of: 3, .systemd, name: "third")
        let pods = try cluster(.kubernetes, prefix: "notes-1")
        #expect(command(pods.with(3) { $0?.deployment = unit }.halted(3).view()) == "systemctl restart third")
        var view = pods.killing(3).view()
        #expect(command(view) == "kubectl --namespace shop describe pod POD_OF_NODE_3")
        view.offline = [unit]
        #expect(command(view) == "systemctl start third")
    }

    @Test("A name that is not a plain word never gets into a command", arguments: ["a;b", "$(a)", "-H", "a b", "a\n"])
    func hostile(prefix: String) throws {
        #expect(command(try cluster(.systemd, prefix: prefix).halted(3).view()) == "systemctl restart UNIT_OF_NODE_3")
    }

    @Test("Without a quorum, the harmless commands come first, and recover last")
    func order() throws {
        let lines = Diagnosis(try cluster(.systemd).killing(2, 3).view()).text(isVerbose: false).split(separator: "\n")
        let commands = lines.filter { $0.hasPrefix("    ") }.map { String($0.dropFirst(4)) }
        #expect(
            commands == [
                "raftctl --endpoint ADDRESS_OF_ANOTHER_NODE status", "systemctl start notes-2",
                "systemctl start notes-3", "notes recover --config FILE --survivor 1",
            ])
    }
}
