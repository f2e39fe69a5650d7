import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftClient
@testable import RaftCore

@Suite("The calls of operators have the documented JSON, and no other JSON traps (V15)")
struct OperatorCallTests {
    private static let change = ChangeMembership(
        [
            .add(4, addresses: ["unix:4"], as: .learner), .promote(5), .demote(6), .remove(7), .setVoters([1, 2]),
            .setAddresses(3, ["unix:3"]), .raiseVersion,
        ], expected: LogID(term: 2, index: 9))

    private static let membership = """
        {"highestIncarnations":[{"id":1,"incarnation":10},{"id":2,"incarnation":11}],"members":[\
        {"addresses":["unix:1"],"isReadReplica":false,\
        "member":{"id":1,"incarnation":10},"promoteWhenCaughtUp":false,\
        "staysAsLearner":false},{"addresses":["unix:2","tcp:a:1"],"isReadReplica":false,\
        "member":{"id":2,"incarnation":11},"promoteWhenCaughtUp":false,"staysAsLearner":false}],\
        "versions":{"features":2,"machine":2,"name":""},"voters":[1,2]}
        """

    private func text(_ value: some Encodable) -> String { String(decoding: WireJSON.encode(value), as: UTF8.self) }

    private func error<Call: OperatorCall>(_: Call.Type, _ body: some Sequence<UInt8>) -> RaftError? {
        do {
            _ = try EncodedCall(name: Call.name, body: Array(body)).decode(as: Call.self)
            return nil
        } catch {
            return error
        }
    }

    @Test("Each call has its name, its role and its keys")
    func calls() {
        func line<Call: OperatorCall>(_ call: Call) -> String {
            #expect(error(Call.self, WireJSON.encode(call)) == nil)
            return "\(Call.name) \(Call.policy.role) \(text(call))"
        }
        #expect(line(GetStatus()) == "status read {}")
        #expect(line(GetMembers()) == "members read {}")
        #expect(line(GetMetrics()) == "metrics read {}")
        #expect(line(GetClusterView(target: .leaderIfKnown)) == "cluster read {}")
        #expect(line(RequestDigests()) == "verify operate {}")
        #expect(line(RequestDigests(isRetest: true)) == #"verify operate {"isRetest":true}"#)
        #expect(line(KeepState(node: 3)) == #"keep_state operate {"node":3}"#)
        #expect(line(ClearDivergence()) == "clear_divergence operate {}")
        #expect(line(Bootstrap([1: "a"])) == #"bootstrap operate {"members":[{"address":"a","node":1}]}"#)
        #expect(line(TransferLeadership(node: 3)) == #"transfer operate {"node":3}"#)
        #expect(line(TakeSnapshot(compacts: true)) == #"snapshot operate {"compacts":true,"needsLeader":false}"#)
        #expect(line(BeginBackup(isStale: true)) == #"backup operate {"isStale":true}"#)
        #expect(
            line(ReportArchive(cluster: ClusterID(high: 1, low: 2), stored: 4, restorable: 3, failure: "a"))
                == #"archive operate {"cluster":{"high":1,"low":2},"failure":"a","restorable":3,"stored":4}"#)
        #expect(line(SwitchLibrary(library: "a")) == #"switch_library operate {"library":"a"}"#)
        #expect(line(SetTraceLevel(level: .debug, module: "a")) == #"trace_level operate {"level":1,"module":"a"}"#)
        #expect(line(ReadRecording(first: 258)) == #"recording operate {"first":258}"#)
        #expect(
            line(Self.change) == """
                change operate {"expected":{"index":9,"term":2},"operations":[\
                {"add":{"addresses":["unix:4"],"kind":"learner","node":4}},{"promote":{"node":5}},\
                {"demote":{"node":6}},{"remove":{"node":7}},{"setVoters":{"nodes":[1,2]}},\
                {"setAddresses":{"addresses":["unix:3"],"node":3}},{"raiseVersion":{}}]}
                """)
    }

    @Test("Each reply has its keys")
    func replies() {
        let record = text(Base64Bytes(Samples.backup.snapshot.encoded()))
        #expect(text(Samples.membership) == Self.membership)
        #expect(text(TakeSnapshot.Reply((Samples.backup.snapshot, 4))) == #"{"purged":4,"snapshot":\#(record)}"#)
        #expect(
            text(Samples.backup)
                == #"{"clusterName":"demo","id":{"node":1,"number":258},"machine":"keyvalue","snapshot":\#(record)}"#)
        #expect(
            text(RequestDigests.Reply(index: 7, membership: Samples.membership))
                == #"{"index":7,"membership":\#(Self.membership)}"#)
        #expect(
            text(ReadRecording.Reply(next: 3, recording: Base64Bytes([1]))) == #"{"next":3,"recording":"AQ=="}"#)
        #expect(
            text(TraceLevels(compiledIn: .debug, modules: [.init(name: "", level: .info)]))
                == #"{"compiledIn":1,"modules":[{"level":2,"name":""}]}"#)
    }

    /// Members of different releases exchange this text, so a property must keep its name.
    @Test("A report has its keys, and durations are nanoseconds")
    func report() {
        var report = MemberReport(Samples.status, state: .ready)
        report.lost = [2: .microseconds(4)]
        report.digests = [IndexedDigest(index: 7, digest: .value(hash: 8))]
        #expect(
            text(report) == """
                {"commitTimes":[],"digests":[{"digest":{"value":{"hash":8}},"index":7,"isScrub":false}],"gauges":[],\
                "installedSnapshots":0,"isCorrupt":false,"isDiskStalled":false,"isStateCorrupt":false,\
                "lost":[{"node":2,"silence":4000}],"problems":[],\
                "programVersion":1,"reads":0,"refusals":{"after":0,"indexes":[],"through":0},"state":"ready",\
                "status":{"appliedIndex":9,\
                "assessment":{"canLose":0,"isHealthy":false,"isWritable":false,"standings":[],"unlinked":[]},\
                "cluster":{"high":72623859790382856,"low":1230066625199609624},"clusterName":"demo","commitIndex":10,\
                "failure":"x","flushedIndex":11,"halt":{"cause":"other","index":10,"isTemporary":false,"reason":"y"},\
                "hasOutgrownDisk":false,\
                "isDiskFull":true,"isLowOnSpace":false,"isMembershipCommitted":true,"lastIndex":12,\
                "latencies":{\
                "apply":{"count":0,"last":0,"longest":0,"total":0},\
                "commit":{"count":6,"last":11,"longest":12,"recent":11000,"total":66},\
                "read":{"count":7,"last":8,"longest":13,"recent":8000,"total":70},\
                "write":{"count":5,"last":9,"longest":20,"recent":9000,"total":50}},\
                "leader":{"clientAddresses":["unix:c"],"id":1},"lease":140000000,\
                "member":{"id":1,"incarnation":10},\
                "membership":\(Self.membership),"membershipID":{"index":9,"term":2},"namesakes":[],"openSessions":3,\
                "outdatedMembers":[],"peers":[{"id":2,"inflightEntries":2,"matchIndex":8,"roundTrip":250000,\
                "snapshot":{"acknowledgedBytes":400,"bytes":1000,"index":5},"state":"probe"}],"pendingProposals":6,\
                "purgedIndex":4,"queues":{"inbox":1,"machine":4,"reads":2,"writes":3},"role":"leader",\
                "snapshotIndex":5,"standing":{"node":1,"reaches":[],"serves":false,"stores":false},\
                "term":3,"uncommittedBytes":7,"unreachableMembers":[]}}
                """)
    }

    @Test("A status without a cluster, and one with an endless lease, are read back")
    func unusualStatus() throws {
        var status = RaftStatus(member: Member(id: 1, incarnation: 0), clusterName: "", role: .follower, term: 0)
        status.lease = RaftStatus.endlessLease
        #expect(try WireJSON.decode(RaftStatus.self, from: WireJSON.encode(status)) == status)
    }

    @Test(
        "A status with an impossible value is refused",
        arguments: [
            (#""voters":[1,2]"#, #""voters":[]"#), (#""voters":[1,2]"#, #""voters":[1,3]"#),
            (#""voters":[1,2]"#, #""voters":[1,1]"#), (#""member":{"id":2"#, #""member":{"id":1"#),
            (#""voters":[1,2]"#, #""voters":[1,2],"outgoingVoters":[]"#), (#""machine":2"#, #""machine":-1"#),
            (#""commitIndex":10"#, #""commitIndex":4611686018427387904"#),
            (#""term":3"#, #""term":4611686018427387904"#),
            (#""lease":140000000"#, #""lease":-1"#), (#""lease":140000000"#, #""lease":[9223372036854775807,0]"#),
        ])
    func impossibleStatus(valid: String, impossible: String) {
        let bytes = Array(Array(text(Samples.status).utf8).replacing(valid.utf8, with: impossible.utf8))
        #expect(throws: WireJSON.Problem.self) { try WireJSON.decode(RaftStatus.self, from: bytes) }
    }

    @Test("A body is limited in size and in nesting, also in keys that the call does not have")
    func limits() {
        func nested(_ depth: Int) -> String {
            #"{"a":"[\"[","b":"# + String(repeating: "[", count: depth - 1) + String(repeating: "]", count: depth - 1)
                + "}"
        }
        #expect(error(GetStatus.self, nested(WireJSON.maximumDepth).utf8) == nil)
        #expect(error(GetStatus.self, nested(WireJSON.maximumDepth + 1).utf8)?.message.hasSuffix("levels") == true)
        #expect(error(GetStatus.self, "{}".utf8.flatMap { [$0, 0] })?.message.hasSuffix("UTF-8") == true)
        let longest = Array("{}".utf8) + repeatElement(32, count: ClientProtocol.maximumCallBytes - 2)
        #expect(error(GetStatus.self, longest) == nil && error(GetStatus.self, longest + [32])?.code == .tooLarge)
    }

    @Test("The error for a body that is not valid says where, and that nothing was done")
    func invalid() {
        let refusal = error(Bootstrap.self, #"{"members":[{"node":1}]}"#.utf8)
        #expect(refusal?.message == "the call 'bootstrap' is not valid: at members.0: 'address' is missing")
        #expect(refusal?.outcome == .rejected)
    }

    @Test("The lists of a change are limited")
    func longLists() {
        let changes: [[MembershipChange]] = [
            Array(repeating: .raiseVersion, count: 1025), [.setVoters(Array(repeating: 1, count: 1025))],
            [.add(1, addresses: Array(repeating: "", count: 256))],
        ]
        for changes in changes {
            #expect(error(ChangeMembership.self, WireJSON.encode(ChangeMembership(changes)))?.code == .changeRejected)
        }
    }

    @Test(
        "Changed JSON is read or refused, and a view that was read has a diagnosis", .slow,
        arguments: 1...2 as ClosedRange<UInt64>)
    func fuzz(seed: UInt64) {
        var random = RandomNumbers(seed: seed)
        let view = ClusterView(own: MemberReport(Samples.status, state: .ready), others: [])
        let pieces = [
            "", "0", "-", ".", "e", "e999", "e-999", "\"", "\\", "\\u", "\\ud800", "\n", "[", "]", "{", "}", ",", ":",
            "null", "999999999999999999", "9999999999999999999999",
        ]
        func changed(_ value: some Encodable) -> [UInt8] {
            var bytes = WireJSON.encode(value)
            for _ in 0..<Int.random(in: 1...2, using: &random) {
                let start = Int.random(in: bytes.indices, using: &random)
                let piece = pieces[Int.random(in: pieces.indices, using: &random)]
                bytes.replaceSubrange(start..<start + Int.random(in: 0...1, using: &random), with: piece.utf8)
            }
            return bytes
        }
        var headlines = 0
        for _ in 0..<2000 {
            let outcome = error(ChangeMembership.self, changed(Self.change))?.outcome
            #expect(outcome ?? .rejected == .rejected, "seed \(seed)")
            guard let view = try? WireJSON.decode(ClusterView.self, from: changed(view)) else { continue }
            if !Diagnosis(view).headline.isEmpty { headlines += 1 }
        }
        #expect(headlines > 0, "seed \(seed)")
    }
}
