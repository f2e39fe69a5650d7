import RaftClient
import RaftCore
import RaftMembership
import Testing

@testable import ClientTestHelpers
@testable import raftctl

@Suite("raftctl prints results in a fixed format")
struct OutputTests {
    private static func diagnosis(of status: RaftStatus) -> Diagnosis {
        Diagnosis(ClusterView(own: MemberReport(status, state: .stopped), others: []))
    }

    @Test("JSON output escapes all characters that require it")
    func escapes() throws {
        // U+202E would change the order of the text on a terminal.
        let json: JSON = ["a\"b": "\\ \n\t\u{1} é/\u{202E}\u{9B}", "n": Int?.none]
        #expect(try JSON.text(json) == #"{"a\"b":"\\ \n\t\u0001 é/\u202e\u009b","n":null}"#)
    }

    @Test("Bytes that are not UTF-8 are printed in base64, and a deleted value is null")
    func bytes() throws {
        #expect(try JSON.text(JSON(key: [0x61], value: [0xFF, 0xFE])) == #"{"key":"a","valueBase64":"//4="}"#)
        #expect(try JSON.text(JSON(key: [0xFF], value: nil)) == #"{"keyBase64":"/w==","value":null}"#)
    }

    @Test("A table grows with its cells, and not with its rows times its widest cell", arguments: [false, true])
    func wideCell(isHead: Bool) {
        let wide = String(repeating: "x", count: 10_000)
        var table = TextTable(isHead ? wide : "body", "tag")
        table.add([isHead ? "body" : wide, "tag"])
        for _ in 0..<100 { table.add(["short", "tag"]) }
        let first = ["body   tag\n", "\(wide)  tag\n"]
        #expect(
            table.text == (isHead ? first[1] + first[0] : first.joined())
                + String(repeating: "short  tag\n", count: 100))
    }

    @Test("A column whose cells are all wide stays aligned")
    func wideColumn() {
        var table = TextTable("a", "b")
        for count in [100, 120, 90] { table.add([String(repeating: "x", count: count), "b"]) }
        #expect(table.text.split(separator: "\n").map(\.count) == [123, 123, 123, 123])
    }

    @Test("The JSON object of a status has every documented field, in a fixed order")
    func status() throws {
        #expect(
            try JSON.text(JSON.status(Samples.status)) == """
                {"appliedIndex":9,"cluster":"demo","clusterId":"01020304050607081112131415161718","commitIndex":10,\
                "diskFull":true,\
                "diskOutgrown":false,\
                "failure":"x","flushedIndex":11,"halt":{"index":10,"reason":"y"},"id":1,\
                "lastIndex":12,"latencies":{"apply":{"count":0,"lastNs":0,"longestNs":0,"meanNs":null,"recentNs":null,\
                "totalNs":0},"commit":{"count":6,"lastNs":11,"longestNs":12,"meanNs":11,"recentNs":11000,\
                "totalNs":66},"read":{"count":7,"lastNs":8,"longestNs":13,"meanNs":10,"recentNs":8000,"totalNs":70},\
                "write":{"count":5,"lastNs":9,"longestNs":20,"meanNs":10,"recentNs":9000,"totalNs":50}},"leader":1,\
                "leaseMs":140,"library":null,"libraryInUse":null,"lowOnSpace":false,\
                "members":[{"address":"unix:1","id":1,"inflightEntries":null,"lastContactMs":0,\
                "matchIndex":11,"role":"leader","roundTripNs":null,"snapshot":null,"state":"self"},\
                {"address":"unix:2","id":2,"inflightEntries":2,"lastContactMs":null,"matchIndex":8,"role":"follower",\
                "roundTripNs":250000,"snapshot":{"acknowledgedBytes":400,"bytes":1000,"index":5},"state":"probe"}],\
                "membership":{"committed":true,"index":9,"machineVersion":2,"term":2},"nextLibrary":null,\
                "openSessions":3,\
                "outdatedMembers":[],"pendingProposals":6,"purgedIndex":4,"queues":{"inbox":1,"machine":4,"reads":2,\
                "writes":3},"role":"leader",\
                "snapshotIndex":5,"term":3,"uncommittedBytes":7,"unreachableMembers":[],"writeLock":null}
                """)
    }

    @Test("The second table shows waiting requests, and recent times with suitable units")
    func loadTable() throws {
        let diagnosis = Self.diagnosis(of: Samples.status)
        let table = """

            NODE  LAST  SNAPSHOT  PURGED  PENDING  INBOX  READS  WRITES  MACHINE  WRITE  COMMIT  APPLY  READ  ROUNDTRIP
            1     12    5         4       6        1      2      3       4        9us    11us    -      8us   2:250us

            """
        #expect(diagnosis.text(isVerbose: true) == diagnosis.text(isVerbose: false) + table)
        let times: [UInt64?] = [nil, 99, 100, 8_190, 999_999, 1_000_000, 1_460_000, 2_500_000_000, .max]
        #expect(
            times.map { Diagnosis.time($0.map { Duration.nanoseconds($0) }) } == [
                "-", "0us", "0.1us", "8.1us", "999.9us", "1ms", "1.4ms", "2.5s", "18446744073.7s",
            ])
    }

    @Test("The list of members names the entry of the configuration")
    func memberList() {
        let list = MemberListCommand.table(Samples.status)
        #expect(list.hasSuffix("\nmembership 9@2\nstate machine version 2\n"))
        var open = Samples.status
        open.isMembershipCommitted = false
        open.outdatedMembers = [2]
        #expect(
            MemberListCommand.table(open).hasSuffix(
                """

                membership 9@2, not committed yet
                the cluster uses version 2 of the state machine until these nodes are upgraded and connected: 2

                """))
    }

    @Test("Log positions are parsed as INDEX@TERM")
    func entries() {
        #expect(EntryArgument(argument: "12@3")?.id == LogID(term: 3, index: 12))
        for wrong in ["12", "12@", "@3", "0@3", "12@0", "a@3", "-1@3", "12@3@4", "12@ 3", "4611686018427387904@1"] {
            #expect(EntryArgument(argument: wrong) == nil)
        }
    }

    @Test("The JSON object has the diagnosis as one more member")
    func health() throws {
        let diagnosis = Diagnosis(
            try SampleCluster(voters: [1]).with(1) { $0?.status.membership.audit.isUndecided = true }.view())
        var json = JSON.status(diagnosis)
        let health = try JSON.text(try #require(json.members.removeValue(forKey: "health") as? JSON))
        #expect(try JSON.text(json) == JSON.text(JSON.status(diagnosis.view.own.status)))
        #expect(health.hasPrefix(#"{"canLose":0,"canLoseZone":null,"headline":"cluster demo is degraded: "#))
        #expect(health.contains(#""leader":1,"level":"degraded","maintenance":{"archive":null,"backup":null,"#))
        #expect(health.contains(#""members":[{"address":"unix:1","#))
        #expect(health.contains(#""freeBytes":null,"gauges":[],"id":1,"lag":0,"library":null,"page":null,"#))
        #expect(health.contains(#""reachable":true,"reaches":[1],"release":null,"role":"leader","serves":true,"#))
        #expect(health.contains(#""command":"raftctl verify","kind":"stateDiverged","#))
    }

    @Test("Addresses and messages from other nodes can neither move the cursor nor add a line")
    func hostileText() throws {
        let address = "unix:/a\n2  leader\u{1B}[2J"
        #expect(MemberArgument(argument: "1=\(address)") == nil)
        var status = Samples.status
        status.membership = try Membership(
            members: [Membership.Record(member: Member(id: 1, incarnation: 1), addresses: [address])], voters: [1])
        status.failure = "x\ny"
        let list = MemberListCommand.table(status)
        #expect(list.split(separator: "\n").count == 4 && list.contains(#"unix:/a\n2  leader\u{1b}[2J"#))
        let text = Self.diagnosis(of: status).text(isVerbose: true)
        #expect(text.contains(#"node 1 has stopped: x\ny"# + "\n") && !text.contains("\u{1B}"))
    }

    @Test("A line of a list stays one line")
    func escapedLine() {
        #expect(String(decoding: escaped(Array("a\tb\nc\\".utf8)), as: UTF8.self) == #"a\tb\nc\\"#)
    }

    @Test(
        "On a terminal, what the logs escape and bytes that are not UTF-8 are escaped",
        arguments: [
            ([0x61, 0x09, 0x62, 0x0A, 0x5C], "a\tb\n\\"), ([0x1B, 0x5B, 0x32, 0x4A], #"\x1b[2J"#),
            ([0x0D, 0x07, 0x00, 0x7F], #"\x0d\x07\x00\x7f"#), (Array("é€😀".utf8), "é€😀"),
            ([0xC2, 0x9B, 0x41], #"\xc2\x9bA"#), ([0x9B, 0x41], #"\x9bA"#), ([0x41, 0xE2, 0x82], #"A\xe2\x82"#),
            ([0xED, 0xA0, 0x80], #"\xed\xa0\x80"#), ([0x61, 0xE2, 0x80, 0xAE, 0x62], #"a\xe2\x80\xaeb"#),
            ([0xE2, 0x80, 0xA8], #"\xe2\x80\xa8"#), ([0xE2, 0x81, 0xA6], #"\xe2\x81\xa6"#),
        ])
    func terminal(_ bytes: [UInt8], _ expected: String) {
        #expect(String(decoding: TerminalText.escapingControls(bytes), as: UTF8.self) == expected)
    }

    @Test("A duration may have a fraction", arguments: [("1.5s", "1500ms"), ("0.25h", "15m"), ("0.001us", "1ns")])
    func fractions(_ text: String, _ same: String) { #expect(TimeArgument(argument: text)?.description == same) }

    @Test("Durations are parsed with their unit, and 0 needs none", arguments: ["500us", "500ms", "5s", "1m", "2h"])
    func times(_ text: String) {
        #expect(TimeArgument(argument: text)?.description == text)
        for wrong in [
            "0s", "5", "s", "-1s", "1M", "99999999999999999999s", "5000000000h", "1.s", "1h30", "1.2.3s", "0.5ns",
        ] {
            #expect(TimeArgument(argument: wrong) == nil)
        }
    }

    @Test("Members are parsed as ID=ADDRESS")
    func members() {
        #expect(MemberArgument(argument: "1=unix:/a")?.id == 1)
        for wrong in ["=unix:/a", "0=unix:/a", "1=", "1=foo", "unix:/a", "18446744073709551615=unix:/a"] {
            #expect(MemberArgument(argument: wrong) == nil)
        }
    }

    @Test(
        "A member may have the address of a plugin's transport",
        arguments: ["wss://node-4.example:443/raft/a", "ws://[::1]:80/", "vsock:3:7101"])
    func ownAddress(address: String) { #expect(MemberArgument(argument: "4=\(address)")?.address == address) }

    @Test(
        "A mistaken address is not taken for one of a plugin",
        arguments: [
            "node4:7101", "10.0.0.4:7101", "[::1]:7101", "tcp://node4", "unix:/a 5=unix:/b", "wss:", "tcp:0.0.0.0:1",
            "ws://0.0.0.0:80/raft", "wss://a/\u{1B}[2J",
        ])
    func mistakenAddress(address: String) { #expect(MemberArgument(argument: "4=\(address)") == nil) }
}
