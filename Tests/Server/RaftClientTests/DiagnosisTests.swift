import RaftClient
import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("The diagnosis of a cluster")
struct DiagnosisTests {
    struct Case: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let view: ClusterView
        /// The level, the number of members that may be lost, and the kinds of the problems with their nodes.
        let expected: String

        init(_ name: String, _ cluster: SampleCluster, from node: NodeID? = nil, is expected: String) {
            testDescription = name
            view = cluster.view(of: node)
            self.expected = expected
        }
    }

    private static func quorums() throws -> [Case] {
        let three = try SampleCluster()
        let five = try SampleCluster(voters: [1, 2, 3, 4, 5])
        let joint = try SampleCluster(voters: [1, 2, 3, 4, 5], old: [1, 2, 3])
        let learners = try SampleCluster(learners: [4, 5])
        return [
            Case("one node", try SampleCluster(voters: [1]), is: "healthy 0"),
            Case("three", three, from: 2, is: "healthy 1"),
            Case("four", try SampleCluster(voters: [1, 2, 3, 4]), is: "healthy 1"),
            Case("five", five, is: "healthy 2"),
            Case("five without one", five.killing(5), is: "degraded 1 unreachable:5"),
            Case("an election", three.killing(1), is: "unavailable noLeader unreachable:1"),
            Case("a lost quorum", three.killing(1, 3), is: "unavailable noQuorum unreachable:1 unreachable:3"),
            Case("a leader alone", three.killing(2, 3), is: "unavailable noQuorum unreachable:2 unreachable:3"),
            Case("learners add nothing", learners, is: "healthy 1"),
            Case("lost learners take nothing", learners.killing(4, 5), is: "degraded 1 unreachable:4 unreachable:5"),
            Case(
                "learners are not a quorum", learners.killing(2, 3),
                is: "unavailable noQuorum unreachable:2 unreachable:3"),
            Case("both halves count", joint, is: "healthy 1 changing"),
            Case("a new voter is lost", joint.killing(5), is: "degraded 1 unreachable:5 changing"),
            Case("an old voter is lost", joint.killing(3), is: "degraded 0 unreachable:3 changing"),
            Case(
                "the old half is lost", joint.killing(2, 3),
                is: "unavailable noQuorum unreachable:2 unreachable:3 changing"),
        ]
    }

    private static func namesake(_ id: NodeID, restored files: String? = nil) -> Namesake {
        Namesake(
            member: Member(id: id, incarnation: 1), cluster: ClusterID(high: 2, low: id.rawValue), restoredFiles: files)
    }

    @Test("A pending restore advises wiping a peer only if that is a pending restore with a higher id (M12)")
    func wipingAdvice() throws {
        let restored = try SampleCluster(voters: [2]).identified.with(2) { report in
            report?.state = .restoring
            report?.status.pendingRestore = RaftStatus.PendingRestore(missing: [1, 3, 4, 5], files: "/2")
            report?.status.namesakes = [
                Self.namesake(1, restored: "/1"), Self.namesake(3, restored: "/3"), Self.namesake(4),
            ]
        }
        let diagnosis = Diagnosis(restored.view())
        let moved = diagnosis.problems.map { problem in (1...4).filter { problem.advice.contains("move away /\($0)") } }
        #expect(diagnosis.problems.map(\.node) == [1, 3, 4, 2] && moved == [[2], [3], [2], []])
        #expect(diagnosis.problems.last?.message.contains("until node 5 answers") == true)
        #expect(diagnosis.level == .unavailable && diagnosis.headline.contains("4 cluster identities"))
    }

    private static func faults() throws -> [Case] {
        let three = try SampleCluster()
        let notStoring = three.with(3) { $0?.status.standing.stores = false }
        let suspect = RaftStatus.Peer(id: 3, matchIndex: 100, state: "suspect")
        return [
            Case("a voter that lags still stores", three.behind(3), is: "degraded 1 lagging:3"),
            Case("no successor serves", three.behind(2).behind(3), is: "degraded 0 lagging:2 lagging:3"),
            Case("a leader lags", three.behind(1), is: "unavailable lagging:1"),
            Case("a learner lags", try SampleCluster(learners: [4]).behind(4), is: "degraded 1 lagging:4"),
            Case("a voter does not store", notStoring, is: "degraded 0 notStoring:3"),
            Case(
                "no follower stores", notStoring.with(2) { $0?.status.standing.stores = false },
                is: "unavailable notStoring:2 notStoring:3"),
            Case("a broken link", three.with(2) { $0?.status.standing.reaches = [1] }, is: "degraded 0 unlinked:3"),
            Case("an unknown cause", three.rejecting, is: "unavailable notWritable"),
            Case(
                "a corrupt voter cannot take over", three.with(3) { $0?.isCorrupt = true }, is: "degraded 0 corrupt:3"),
            Case("all members are founders", three.with(1) { $0?.founders = [1, 2, 3, 4] }, is: "healthy 1"),
            Case(
                "a member is not a founder", three.with(2) { $0?.founders = [1, 2] },
                is: "degraded 1 standingBootstrap:2"),
            Case(
                "a follower has met a namesake", three.with(3) { $0?.status.namesakes = [namesake(4)] }.identified,
                is: "degraded 1 namesake:4"),
            Case("a snapshot", three.behind(3, .snapshot), is: "degraded 0 snapshot:3"),
            Case("a halted follower still votes", three.halted(3), is: "degraded 1 halted:3"),
            Case("a halted follower does not store", notStoring.halted(3), is: "degraded 0 halted:3 notStoring:3"),
            Case("a halted leader", three.halted(1), is: "unavailable halted:1"),
            Case("a full follower", three.full(3), is: "degraded 0 diskFull:3"),
            Case("a short follower", three.lowOnSpace(3), is: "degraded 0 diskLow:3"),
            Case(
                "an outgrown disk", three.lowOnSpace(3).with(3) { $0?.status.hasOutgrownDisk = true }.rejecting,
                is: "unavailable diskLow:3"),
            Case("two short voters", three.lowOnSpace(2).lowOnSpace(3), is: "unavailable diskLow:2 diskLow:3"),
            Case("a full leader", three.full(1), is: "unavailable diskFull:1"),
            Case("a full disk and a lost node", three.killing(2).full(3), is: "unavailable diskFull:3 unreachable:2"),
            Case("a disk hangs", three.stalled(3), is: "degraded 0 diskStalled:3"),
            Case("both followers hang", three.stalled(2).stalled(3), is: "unavailable diskStalled:2 diskStalled:3"),
            Case(
                "a leader of two hangs", try SampleCluster(voters: [1, 2]).stalled(1), is: "unavailable diskStalled:1"),
            Case("little space", three.with(2) { $0?.freeBytes = 1 << 20 }, is: "degraded 1 diskLow:2"),
            Case(
                "another state",
                three.with(1) { $0?.status.membership.audit.record(.init(on: 2, foundAt: 9)) }.behind(2, .quarantined),
                is: "degraded 1 stateDiverged:2"),
            Case("a node stops", three.with(2) { $0?.state = .stopped }, is: "degraded 0 stopped:2"),
            Case("lost entries", three.with(1) { $0?.status.peers = [suspect] }, is: "degraded 0 lostData:3"),
            Case("a new incarnation", three.with(3) { $0?.status.member.incarnation = 9 }, is: "degraded 0 lostData:3"),
            Case(
                "a learner after lost data", try SampleCluster(voters: [1, 2], learners: [3], returned: [3]),
                is: "degraded 0 lostData:3"),
            Case("an old release", three.with(1) { $0?.status.outdatedMembers = [3] }, is: "healthy 1 version"),
            Case(
                "a wrong address", three.with(2) { $0?.status.unreachableMembers = [3] },
                is: "degraded 1 wrongAddress:3"),
        ]
    }

    private static func views() throws -> [Case] {
        let three = try SampleCluster()
        let withoutThird = three.with(3) { $0 = nil }
        return [
            Case("a voter without reports keeps up", withoutThird, is: "healthy 1 noReport:3"),
            Case(
                "only the leader misses a node", three.with(1) { $0?.lost[3] = .seconds(5) }, from: 2,
                is: "degraded 0 unreachable:3"),
            Case(
                "only a follower misses a node", withoutThird.with(2) { $0?.lost[3] = .seconds(5) }, from: 2,
                is: "degraded 1 noReport:3"),
            Case("a leader without reports", three.with(1) { $0 = nil }, is: "healthy 1 noReport:1"),
            Case(
                "a leader of an earlier term",
                three.with(2, 3) { report in
                    report?.status.term = 4
                    report?.status.leader = nil
                }, from: 2, is: "unavailable noLeader"),
            Case(
                "a follower that knows no members yet", three.with(3) { $0?.status.membership = Membership() }, from: 3,
                is: "healthy 1"),
            Case(
                "a removed node", three.with(3) { $0?.status.role = .removed }, from: 3, is: "unavailable notMember:3"),
        ]
    }

    @Test("A withheld vote explains why two running voters elect nobody, and that node is no survivor (M10)")
    func rolledBack() throws {
        let cluster = try SampleCluster().killing(1).with(2) { $0?.withholdsVotesFrom = [3] }
        let diagnosis = Diagnosis(cluster.view())
        #expect(diagnosis.problems.map(\.kind) == [.noQuorum, .unreachable, .lostData])
        #expect(diagnosis.problems.last?.message.hasSuffix("so it exchanges no votes with node 2") == true)
        #expect(diagnosis.lastResort?.command?.hasSuffix("FILE --survivor 2") == true)
    }

    @Test("A voter that runs without its data is not said to be down (M10)", arguments: [false, true])
    func emptied(isRunning: Bool) throws {
        let view = try SampleCluster().killing(1).with(2) { $0?.withholdsVotesFrom = [3] }.view()
        var emptied = view.own.status
        emptied.member = Member(id: 1, incarnation: 7)
        emptied.cluster = nil
        emptied.membership = Membership()
        let problems = Diagnosis(view, endpoints: isRunning ? [emptied] : []).problems
        #expect(problems.map(\.kind) == [.noQuorum, isRunning ? .lostData : .unreachable, .lostData])
        #expect(problems[0].advice.hasPrefix("no voter is down") == isRunning)
    }

    /// Returns cold copies of five nodes, each taken after that node had given up its vote, and node 5 last.
    private static func coldCopies(isLastCommitted: Bool) throws -> SampleCluster {
        var cluster = try SampleCluster(voters: [1, 2, 3, 4, 5])
        let records = cluster.view().own.status.membership.members
        for id in records.map(\.member.id) {
            let membership = try Membership(members: records, voters: records.map(\.member.id).filter { $0 != id })
            cluster = cluster.with(id) { report in
                report?.status.role = .learner
                report?.status.leader = nil
                report?.status.membership = membership
                report?.status.isMembershipCommitted = id != 5 || isLastCommitted
                report?.lastEntry = LogID(term: 3, index: LogIndex(10 * id.rawValue))
            }
        }
        return cluster
    }

    @Test("If no node can be elected, the advice is a recovery of the newest data, and not to wait (M15, Q1)")
    func noCandidate() throws {
        let diagnosis = Diagnosis(try Self.coldCopies(isLastCommitted: true).view(of: 3))
        #expect(diagnosis.headline.hasSuffix("no node can be elected"))
        #expect(diagnosis.problems.first?.message.hasSuffix("node 5 has the newest data") == true)
        #expect(diagnosis.lastResort?.advice.contains("recover node 5") == true)
    }

    @Test("No recovery is advised while a node can still be elected (V12)")
    func lastCandidate() throws {
        let diagnosis = Diagnosis(try Self.coldCopies(isLastCommitted: false).view(of: 3))
        #expect(diagnosis.headline.hasSuffix("no node leads"))
        #expect(diagnosis.lastResort == nil)
    }

    @Test("Neither side of a rejected handshake is told to start the other one (M10)", arguments: [false, true])
    func rejected(isAskedNodeOlder: Bool) throws {
        let cluster = try SampleCluster().killing(3).with(1) { report in
            if isAskedNodeOlder { report?.rejectedBy = [3] } else { report?.rejects = [3] }
        }
        let problems = Diagnosis(cluster.view()).problems
        let cause = "the data of node \(isAskedNodeOlder ? 1 : 3) is older than it was"
        #expect(problems.map(\.kind) == [.lostData])
        #expect(problems.first?.message.hasSuffix(cause) == true)
        #expect(problems.first?.command == "raftctl status --watch")
    }

    @Test(
        "It has the level, the number of members that can be lost, and the problems",
        arguments: try quorums() + faults() + views())
    func table(_ test: Case) {
        let diagnosis = Diagnosis(test.view)
        let problems = diagnosis.problems.map { $0.kind.rawValue + ($0.node.map { ":\($0)" } ?? "") }
        let words = [diagnosis.level.rawValue] + (diagnosis.canLose.map { ["\($0)"] } ?? []) + problems
        #expect(words.joined(separator: " ") == test.expected)
    }

    @Test("A false field without a known cause is explained with the entry or the link (H6)")
    func unknownCauses() throws {
        let slow = Diagnosis(try SampleCluster().behind(1).behind(2).behind(3).view())
        #expect(slow.headline.hasSuffix("all members lag, and its leader, node 1, is still applying entry 41"))
        #expect(slow.problems.last?.message.hasPrefix("node 3 does not serve: it has not applied entry 41") == true)
        let cut = Diagnosis(try SampleCluster().with(3) { $0?.status.standing.reaches = [1] }.view())
        #expect(cut.problems.map(\.message) == ["nodes 2 and 3 do not reach each other"])
    }

    @Test("The absence of problems does not raise the level (H6)")
    func noProblems() throws {
        var view = try SampleCluster().view()
        view.own.status.assessment.isHealthy = false
        #expect(Diagnosis(view).level == .degraded)
        view.own.status.assessment = Assessment()
        #expect(Diagnosis(view).level == .unavailable)
    }

    @Test("raftctl status fails for an outage or a critical problem, and with --strict for any problem (H6)")
    func exitCodes() throws {
        func codes(_ cluster: SampleCluster) throws -> [Int32] {
            let view = cluster.view()
            let row = StatusReport.Row(
                address: try RaftAddress("unix:a"), result: .success(view.own.status), view: view)
            return [false, true].map { StatusReport(rows: [row]).failure(isStrict: $0)?.status.rawValue ?? 0 }
        }
        #expect(try codes(SampleCluster()) == [0, 0])
        #expect(try codes(SampleCluster().killing(3)) == [0, 9])
        #expect(try codes(SampleCluster().halted(3)) == [9, 9])
        #expect(try codes(SampleCluster().rejecting) == [8, 8])
    }

    private static func commands() throws -> [Case] {
        let five = try SampleCluster(voters: [1, 2, 3, 4, 5], learners: [6])
        let returned = five.with(3) { report in
            report?.status.member.incarnation = 9
            report?.status.membershipID = LogID(term: 3, index: 50)
        }
        return [
            Case(
                "the node has missed that another one returned and votes again", returned.killing(1, 2, 4), from: 6,
                is: "raftctl --endpoint ADDRESS_OF_NODE_3 status"),
            Case(
                "a node without data is not a survivor",
                five.killing(1, 2).with(3) { $0?.status.member.incarnation = 9 }, from: 5,
                is: "raftd recover --config FILE --survivor 4 --survivor 5 --survivor 6"),
            Case("little space", five.with(2) { $0?.freeBytes = 1 << 20 }, is: "df -h"),
        ]
    }

    @Test("The last resort, or else the command for the worst problem, does no harm", arguments: try commands())
    func command(_ test: Case) {
        let diagnosis = Diagnosis(test.view)
        let command = diagnosis.lastResort?.command ?? diagnosis.problems.first?.command
        #expect(command == test.expected)
    }

    @Test("No restart is proposed while it would take the quorum away")
    func restart() throws {
        let cluster = try SampleCluster().halted(2).with(1) { $0?.status.outdatedMembers = [2] }
        func restarts(_ cluster: SampleCluster) -> Int {
            Diagnosis(cluster.view()).problems.count { $0.command == "systemctl restart raftd@2" }
        }
        #expect(restarts(cluster) == 2)
        #expect(restarts(cluster.killing(3)) == 0)
    }

    @Test("A skip is advised only if the members that answer have all failed at the same command (C11, C22)")
    func skipAdvice() throws {
        func isAdvised(_ cluster: SampleCluster) -> Bool {
            Diagnosis(cluster.view()).problems.contains { $0.command == "raftctl skip-entry 7" }
        }
        let three = try SampleCluster()
        let all = Diagnosis(three.failing(1, 2, 3).view())
        #expect(all.problems.map(\.node) == [nil] && all.level == .unavailable)
        #expect(isAdvised(three.failing(1, 2, 3)))
        #expect(isAdvised(three.failing(1, 2, 3).killing(3)))

        #expect(!isAdvised(three.failing(1, 2)))
        #expect(!isAdvised(three.failing(1, 2, 3).killing(2, 3)))
        #expect(!isAdvised(three.failing(1, 2).failing(3, at: 8)))
        #expect(!isAdvised(three.failing(1, 2).failing(3, cause: .other)))
        #expect(!isAdvised(try SampleCluster(learners: [4]).failing(1, 2, 3)))
        #expect(!isAdvised(three.failing(1, 2, 3).with(1, 2, 3) { $0?.status.membership.audit.skips.decided = [7] }))
    }

    @Test("If full disks have halted every member, the status has the steps that recover them (D15)")
    func fullDiskSteps() throws {
        func steps(
            of nodes: [NodeID], machine: String = "sql", cause: RaftStatus.Halt.Cause = .diskFull
        ) throws -> [String] {
            let cluster = nodes.reduce(try SampleCluster(machine: machine)) { cluster, node in
                cluster.with(node) {
                    $0?.status.halt = .init(
                        index: node == 2 ? 8 : 7, reason: "/workspace/db", isTemporary: true, cause: cause)
                }
            }
            return Diagnosis(cluster.view()).problems.flatMap(\.steps)
        }
        #expect(try steps(of: [1, 2, 3]).first?.hasPrefix("Enlarge the disks") == true)
        #expect(try steps(of: [1, 2, 3]).contains { $0.contains("raftctl skip-entry 8") })
        #expect(try steps(of: [1, 2, 3], machine: "Notes").count == 3)
        #expect(try steps(of: [1, 2]).isEmpty)
        #expect(try steps(of: [1, 2, 3], cause: .other).isEmpty, "a locked database is not a full disk")
    }

    @Test("A halted member is told to move its database away only if another one has applied the entry (C11)")
    func movingAway() throws {
        func isAdvised(_ cluster: SampleCluster) -> Bool {
            Diagnosis(cluster.view()).problems.contains { $0.advice.contains("move that away") }
        }
        let two = try SampleCluster().failing(2, 3)
        #expect(!isAdvised(two) && !isAdvised(two.failing(1)))
        #expect(isAdvised(two.with(1) { $0?.status.appliedIndex = 7 }))
    }

    @Test("Corruption counts as the fault of a command only if several members meet it at one entry (C11, C18)")
    func commonCorruption() throws {
        func advisesSkip(_ cluster: SampleCluster) -> Bool {
            let halted = cluster.with(1) { $0?.status.library = "SQLite 1" }.failing(1, 2, 3, cause: .corruption)
            return Diagnosis(halted.view()).problems.contains { $0.command == "raftctl skip-entry 7" }
        }
        #expect(advisesSkip(try SampleCluster(machine: "sql")))
        #expect(!advisesSkip(try SampleCluster(voters: [1], machine: "sql")))
    }

    @Test("A switch of the library is an outage, and a halted member is told what it needs (C17)")
    func libraries() throws {
        let old = try SampleCluster(machine: "sql").with(1, 2, 3) {
            $0?.status.library = "SQLite 1"
            $0?.status.libraryInUse = "SQLite 1"
        }
        let switching = Diagnosis(old.with(1, 2, 3) { $0?.status.nextLibrary = "SQLite 2" }.rejecting.view())
        #expect(switching.level == .unavailable)
        #expect(switching.problems.map(\.command) == ["raftctl switch-library --cancel"])

        let upgraded = old.failing(1, 2, 3, cause: .library).with(1, 2, 3) { $0?.status.library = "SQLite 2" }
        let advice = Diagnosis(upgraded.view()).problems.map(\.advice)
        #expect(advice.count == 3 && advice.allSatisfy { $0.contains("a program that has SQLite 1") })

        let rebuilt = old.failing(3, cause: .library).with(1, 2, 3) { $0?.status.libraryFingerprintInUse = 7 }
            .with(3) { $0?.status.libraryFingerprint = 8 }
        #expect(Diagnosis(rebuilt.view()).problems.first?.advice.contains("the build of SQLite 1") == true)

        let behind = old.failing(3, cause: .library).with(1, 2) {
            $0?.status.appliedIndex = 100
            $0?.status.libraryInUse = "SQLite 2"
        }
        let waiting = Diagnosis(behind.with(3) { $0?.status.library = "SQLite 2" }.view())
        #expect(waiting.problems.first?.advice.hasPrefix("wait") == true)
        #expect(Diagnosis(behind.view()).problems.first?.advice.contains("a program that has SQLite 2") == true)
    }

    @Test(
        "The status promises no repair to a quarantined node whose executable no other member runs (H4)",
        arguments: [false, true])
    func repairWithoutSource(isUpgraded: Bool) throws {
        let quarantined = try SampleCluster().behind(2, .quarantined).with(1, 2, 3) { report in
            report?.status.executable = 8
            report?.status.membership.audit.establishedRelease = 8
            report?.status.membership.audit.record(.init(on: 2, foundAt: 9))
        }
        let cluster = quarantined.with(2) { $0?.status.executable = isUpgraded ? 7 : 8 }
        let problem = Diagnosis(cluster.view()).problems.first { $0.kind == .stateDiverged }
        let expected = isUpgraded ? "its repair needs another member with the same executable" : "its repair begins"
        #expect(problem?.advice.hasPrefix(expected) == true)
    }

    @Test("A transfer shows its rate and the time left, and from the second attempt on the failure (S13)")
    func transfers() throws {
        var peer = RaftStatus.Peer(id: 4, matchIndex: 0, state: "snapshot")
        func problems() throws -> [String] {
            let cluster = try SampleCluster(learners: [4]).behind(4, .snapshot).with(1) { $0?.status.peers = [peer] }
            return Diagnosis(cluster.view()).problems.map { "\($0.severity): \($0.message)" }
        }
        peer.snapshot = RaftStatus.Transfer(index: 90, bytes: 0, acknowledgedBytes: 0)
        #expect(try problems() == ["warning: the leader prepares a snapshot for node 4"])
        peer.snapshot = RaftStatus.Transfer(index: 90, bytes: 80 << 20, acknowledgedBytes: 20 << 20)
        peer.snapshot?.bytesPerSecond = 2 << 20
        peer.snapshot?.secondsLeft = 29
        let progress = "node 4 receives a snapshot: 20MiB of 80MiB at 2MiB/s, about 30s left"
        #expect(try problems() == ["warning: \(progress)"])
        var aborted = RaftStatus.AbortedTransfers(reason: "the log was too long")
        aborted.writeRate = 1 << 20
        aborted.transferRate = 2 << 20
        aborted.nodeLackingSpace = 1
        aborted.missingBytes = 15 << 20
        peer.abortedTransfers = aborted
        let failure =
            "warning: the snapshot transfer to node 4 was aborted: the log was too long (writes: 1MiB/s, "
            + "transfer: 2MiB/s); node 1 lacks about 15MiB of disk space"
        #expect(try problems() == ["\(failure); now \(progress)"])
        peer.snapshot = nil
        #expect(try problems() == [failure])
    }

    @Test("The status says if the digests of two releases are not comparable (H7)", arguments: [false, true])
    func scrubOfPrograms(areDifferent: Bool) throws {
        let cluster = try SampleCluster().with(1, 2, 3) { report in
            let isOdd = report?.status.node == 3
            report?.digests = [IndexedDigest(index: 9, digest: .value(hash: isOdd ? 1 : 2), isScrub: true)]
            report?.digests[0].format = isOdd && areDifferent ? 1 : 0
            report?.status.executable = isOdd ? 7 : 8
        }
        #expect(Diagnosis(cluster.view()).problems.map(\.kind) == (areDifferent ? [.notCompared] : []))
    }

    @Test("raftctl prints the headline, each problem with its command, and all members")
    func text() throws {
        let cluster = try SampleCluster(learners: [4]).killing(3).behind(4, .snapshot)
            .with(4) { $0?.snapshot = RaftStatus.Transfer(index: 90, bytes: 80 << 20, acknowledgedBytes: 1536) }
            .with(1, 2) { report in
                report?.usedBytes = 70 << 20
                report?.freeBytes = 5 << 40
            }
        #expect(
            Diagnosis(cluster.view(of: 2)).text(isVerbose: false) == """
                cluster demo is degraded: node 1 leads, and the cluster cannot lose another member

                warning: node 3 has not been heard from for 42s
                  check the network, or start the node on its host; if it is lost for ever, use raftctl member remove 3:
                    systemctl start raftd@3

                warning: node 4 receives a snapshot: 1.5KiB of 80MiB
                  wait; the setting raft.snapshotRate of the leader limits the speed:
                    raftctl status --watch

                NODE  ROLE      STATE        TERM  APPLIED  LAG  DISK   FREE  ADDRESS
                1     leader    ready        3     100      0    70MiB  5TiB  unix:1
                2     follower  ready        3     100      0    70MiB  5TiB  unix:2
                3     follower  unreachable  -     -        -    -      -     unix:3
                4     learner   snapshot     3     40       60   -      -     unix:4

                """)
    }

    @Test("Among several endpoints, raftctl believes a node with a leader, and names those that do not answer")
    func endpoints() throws {
        let views = [try SampleCluster().killing(1, 2).view(), try SampleCluster().killing(3).view()]
        var rows = try views.map {
            StatusReport.Row(address: try RaftAddress("unix:a"), result: .success($0.own.status), view: $0)
        }
        rows.append(.init(address: try RaftAddress("unix:b"), result: .failure(RaftError(.unreachable, "b is down"))))
        for rows in [rows, rows.reversed()] {
            let text = StatusReport(rows: rows).text(isVerbose: false)
            #expect(text.hasPrefix("cluster demo is degraded: ") && text.hasSuffix("unix:3\nb is down\n"))
        }
        var unanswered = RaftError(.unreachable, "any words")
        unanswered.isUnanswered = true
        rows[2].result = .failure(unanswered)
        #expect(StatusReport(rows: rows).text(isVerbose: false).hasSuffix("\nunix:b does not answer\n"))
    }

    @Test("A view survives its encoding, a report may have later fields, and one that is cut short is refused", .slow)
    func codec() throws {
        var report = MemberReport(Samples.status, state: .snapshot)
        report.currentEntry = 10
        report.status.membership.audit.record(.init(on: 2, foundAt: 9))
        report.status.copiedAt = 3
        report.lost = [2: .seconds(4), 7: .zero]
        report.snapshot = RaftStatus.Transfer(index: 1, bytes: 3, acknowledgedBytes: 2)
        report.usedBytes = 4
        report.reads = 5
        report.installedSnapshots = 6
        report.commitTimes = [7, 8]
        report.isDiskStalled = true
        report.programVersion = 9
        report.refusals.after = 10
        report.refusals.through = 14
        report.refusals.indexes = [11, 13]
        report.refusalDivergence = RefusalDivergence(index: 11, refusedBy: 2, appliedBy: 3)
        report.problems = [ReportedProblem(RaftProblem("wrong", advice: "repair it"), of: .stateMachine)]
        let view = ClusterView(own: report, others: [MemberReport(Samples.status, state: .ready)])
        #expect(try WireJSON.decode(ClusterView.self, from: WireJSON.encode(view)) == view)
        let bytes = WireJSON.encode(report)
        #expect(try WireJSON.decode(MemberReport.self, from: Array(#"{"later":[1],"#.utf8) + bytes[1...]) == report)
        #expect(try WireJSON.decode(MemberState.self, from: Array(#""later""#.utf8)) == .unknown)
        for count in bytes.indices {
            #expect(throws: WireJSON.Problem.self) {
                try WireJSON.decode(MemberReport.self, from: Array(bytes[..<count]))
            }
        }
    }
}
