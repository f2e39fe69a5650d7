import RaftDaemon
import Testing

@Suite("A mistake in a configuration is a one-line error with key, place and accepted values")
struct SettingsErrorTests {
    private static let base = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a', '2=unix:/b']\n"

    struct Mistake: Sendable, CustomTestStringConvertible {
        var yaml: String
        var place: String
        var words: [String]
        var testDescription: String { yaml }

        init(_ yaml: String, at place: String, _ words: String...) {
            self.yaml = yaml
            self.place = place
            self.words = words
        }
    }

    @Test(
        "A mistake in the file",
        arguments: [
            Mistake(
                "raft: { heartbeet: 50ms }", at: "3:9", "unknown key raft.heartbeet", "did you mean raft.heartbeat?"),
            Mistake("storge: { module: lmdb }", at: "3:1", "unknown key storge", "did you mean storage?"),
            Mistake("raft: { snapshot_entries: 5 }", at: "3:9", "did you mean raft.snapshotEntries?"),
            Mistake("heartbeat: 50ms", at: "3:1", "did you mean raft.heartbeat?"),
            Mistake("raft: { x: 1 }", at: "3:9", "unknown key raft.x", "accepted here: heartbeat"),
            Mistake("cluster: \"a\\x1b[31m\"", at: "3:10", "“a [31m” has the invisible character U+001B"),
            Mistake("zzzz: 1", at: "3:1", "unknown key zzzz", "accepted here: cluster"),
            Mistake("bootstrap: perhaps", at: "3:12", "bootstrap", "“perhaps”", "true or false"),
            Mistake("bootstrap:", at: "3:11", "bootstrap", "has no value"),
            Mistake(
                "raft: { maximumSessions: many }", at: "3:26", "raft.maximumSessions", "“many” is not a whole number"),
            Mistake("raft: { maximumSessions: 0 }", at: "3:26", "out of range", "from 1 to"),
            Mistake("raft: { maximumSessions: 1e3 }", at: "3:26", "is not a whole number"),
            Mistake("raft: { maximumSessions: 99999999999999999999 }", at: "3:26", "is not a whole number"),
            Mistake("raft: { maximumSessions: [1] }", at: "3:26", "is a list, but must be one value"),
            Mistake("raft: { maximumSessions: { a: 1 } }", at: "3:26", "is a mapping, but must be one value"),
            Mistake("raft: { heartbeat: 50 }", at: "3:20", "raft.heartbeat", "“50” is not a duration", "such as 50ms"),
            Mistake("raft: { heartbeat: 1M }", at: "3:20", "“1M” is not a duration"),
            Mistake("raft: { heartbeat: 99999999999999999999h }", at: "3:20", "is not a duration"),
            Mistake("raft: { heartbeat: 2h }", at: "3:20", "is out of range", "from 1ms to 1h"),
            Mistake("raft: { election: 300ms..150ms }", at: "3:19", "is not a range of durations", "150ms..300ms"),
            Mistake("raft: { election: 60ms..90ms }", at: "3:19", "raft.election", "twice the heartbeat"),
            Mistake("raft: { scrubInterval: 5ms }", at: "3:24", "raft.scrubInterval", "at least 1s"),
            Mistake("raft: { cacheBytes: 1MB }", at: "3:21", "is ambiguous", "KiB, MiB, GiB"),
            Mistake("raft: { cacheBytes: much }", at: "3:21", "is not a number of bytes"),
            Mistake("raft: 5", at: "3:7", "raft", "must have keys with values", "heartbeat"),
            Mistake("clients: { listen: file:/x }", at: "3:20", "clients.listen", "file:/x"),
            Mistake("clients: { listen: [unix:/c, file:/x] }", at: "3:30", "clients.listen", "file:/x"),
            Mistake(
                "clients: { listen: ['tcp:0.0.0.0:1'] }", at: "3:21", "clear text", "anybody on the network",
                "clients.allowInsecureTCP"),
            Mistake(
                "clients: { listen: ['tcp:127.0.0.1:1'] }", at: "3:21",
                "any user of this host could read and change everything", "set clients.allowInsecureTCP to true"),
            Mistake(
                "transport: { listen: ['tcp:127.0.0.1:1'] }", at: "3:23",
                "any user of this host could take part in the cluster", "set transport.unix.allowInsecureTCP to true"
            ),
            Mistake("clients: { listen: ['unix:/a'] }", at: "3:21", "is the address for members"),
            Mistake(
                "transport: { listen: ['tcp:10.0.0.1:1'] }", at: "3:23", "clear text", "transport.unix.allowInsecureTCP"
            ),
            Mistake("transport: { listen: ['memory:x'] }", at: "3:23", "transport.listen", "in-process"),
            Mistake("storage: { module: rocks }", at: "3:20", "storage.module", "“rocks”", "one of lmdb, memory"),
            Mistake("transport: { module: tcp }", at: "3:22", "transport.module", "unix also carries TCP and TLS"),
            Mistake("tracing: { level: loud }", at: "3:19", "tracing.level", "trace, debug, info"),
            Mistake("cluster: 'a b'", at: "3:10", "cluster", "“a b” is not a valid name"),
            Mistake("cluster: a\ncluster: b", at: "3:1", "cluster", "given twice"),
            Mistake("node.id: 2", at: "3:1", "node.id", "is given twice, first at node.yaml:1:13"),
            Mistake("[a]: b", at: "3:1", "a key must be text"),
            Mistake("? [a]\n: b", at: "3:1", "? begins a key with several parts, which is not supported"),
            Mistake("raft: { heartbeat: 50ms", at: "4:1", "is not valid YAML", "expected ',' or the closing bracket"),
            Mistake("cluster: &name demo", at: "3:10", "& begins an anchor, which is not supported"),
            Mistake("cluster: *name", at: "3:10", "is not valid YAML"),
            Mistake("cluster: @name", at: "3:10", "is not valid YAML"),
            Mistake("--- \na: b", at: "4:1", "a second document begins here"),
        ])
    func file(_ mistake: Mistake) throws {
        try expect(mistake, Self.base + mistake.yaml + "\n")
    }

    @Test(
        "A character that a reader cannot see is named with its line",
        arguments: [
            Mistake("raft:\n\theartbeat: 50ms", at: "4:1", "line 4 is indented with a tab: use spaces"),
            Mistake(
                "cluster:\u{A0}a\nbootstrap: true", at: "4:1", "line 3 has an invisible no-break space in column 9"),
            Mistake("clu\u{200B}ster: a", at: "3:1", "line 3 has an invisible zero width space in column 4: remove it"),
            Mistake("# é\u{1A}", at: "3:4", "has the control character 0x1A"),
        ])
    func hiddenCharacter(_ mistake: Mistake) throws {
        try expect(mistake, Self.base + mistake.yaml + "\n")
    }

    @Test("A fence of Markdown around the settings", arguments: ["```", "~~~"])
    func fence(fence: String) throws {
        #expect(try problem("\(fence)yaml\n\(Self.base)\(fence)\n").contains("line 1 is a fence of Markdown"))
    }

    @Test("Aliases that expand to a huge file")
    func nestedAliases() throws {
        var key = "&a0 [x, x, x, x, x, x, x, x]"
        for level in 1...12 {
            let former = Array(repeating: "*a\(level - 1)", count: 8).joined(separator: ",")
            key += ", &a\(level) [\(former)]"
        }
        let mistake = Mistake("x: { [\(key)] }", at: "3:7", "& begins an anchor")
        try expect(mistake, Self.base + mistake.yaml + "\n")
    }

    @Test(
        "Hundreds of nested collections",
        arguments: [("x: ", "{", "}", "3:11"), ("x: ", "[", "]", "3:11"), ("x:\n", "- ", "", "4:15")])
    func nestedCollections(key: String, begin: String, end: String, place: String) throws {
        let parts = (1...1000).map { "\($0)" }.joined(separator: ", ")
        let yaml = key + String(repeating: begin, count: 300) + parts + String(repeating: end, count: 300)
        try expect(Mistake(yaml, at: place, "collections are nested more than 8 levels deep"), Self.base + yaml + "\n")
    }

    @Test(
        "A contradiction between keys",
        arguments: [
            Mistake(
                "node: { id: 7, data: /d }\nmembers: ['1=unix:/a']\nbootstrap: true", at: "1:13", "node.id",
                "7 is not among", "raftctl member add 7=ADDRESS"),
            Mistake(
                "node: { id: 1, data: /d }\nmembers: ['1=unix:/a', '1=unix:/b']", at: "2:24", "members",
                "id 1 is given twice"),
            Mistake(
                "node: { id: 1, data: /d }\nmembers: ['1=unix:/a', '2=unix:/a']", at: "2:24", "members",
                "have the same address"),
            Mistake(
                "node: { id: 1, data: /d }\nmembers: ['1=unix:/a', unix:/b]", at: "2:24",
                "“unix:/b” does not have the form ID=ADDRESS"),
            Mistake("node: { id: 1, data: /d }\nmembers: ['1=unix:/a', '2=udp:b']", at: "2:24", "members", "udp:b"),
            Mistake(
                "node: { id: 1, data: /d }\nmembers: ['0=unix:/a']", at: "2:11",
                "“0=unix:/a” does not have the form ID=ADDRESS"),
            Mistake("node: { id: 1, data: /d }\nbootstrap: true", at: "2:12", "bootstrap", "members is empty"),
            Mistake("node: { id: 0, data: /d }", at: "1:13", "node.id", "out of range"),
            Mistake(
                "node: { id: 1, data: /d }\nmembers: ['1=unix:/a', '2=tcp:[::1]:7101']", at: "2:24", "members",
                "any user of this host could take part in the cluster"),
        ])
    func together(_ mistake: Mistake) throws {
        try expect(mistake, mistake.yaml + "\n")
    }

    @Test("A missing value")
    func missing() throws {
        #expect(try problem("cluster: a") == "node.id: is not given; accepted: a whole number from 1, or auto")
        #expect(try problem("node: { id: 1 }\nmembers: ['1=unix:/a']").hasPrefix("node.data: is not given"))
        #expect(try problem("node: { id: 1, data: /d }").hasPrefix("transport.listen: is empty"))
    }

    @Test(
        "A mistake in --set",
        arguments: [
            ("raft.heartbeat", "--set raft.heartbeat: does not have the form KEY=VALUE"),
            ("=5", "--set =5: does not have the form KEY=VALUE"),
            (
                "raft.heartbeet=5ms",
                "--set raft.heartbeet=5ms: unknown key raft.heartbeet; did you mean raft.heartbeat?"
            ),
            ("raft=5", "--set raft=5: raft is a section: set one of its keys: heartbeat"),
            ("raft.heartbeat=5", "--set raft.heartbeat=5: raft.heartbeat: “5” is not a duration"),
            ("members=1=unix:/a,2", "--set members=1=unix:/a,2: members: “2” does not have the form ID=ADDRESS"),
            ("bootstrap=", "--set bootstrap=: bootstrap: “” is neither true nor false"),
        ])
    func commandLine(setting: String, beginning: String) throws {
        let line = try problem(Self.base, settings: [setting])
        #expect(line.hasPrefix(beginning), "\(line)")
        #expect(!line.contains("\n"))
    }

    @Test(
        "A mistake in the environment",
        arguments: [
            ("RAFTD_RAFT_SNAPSHOT_ENTRYS", "5", "is not a setting; did you mean RAFTD_RAFT_SNAPSHOT_ENTRIES?"),
            ("RAFTD_RAFT_MAXIMUM_SESSIONS", "0", "raft.maximumSessions: “0” is out of range"),
            ("RAFTD_RAFT_ELECTION", "x\ny", "raft.election: “x y” has the invisible character U+000A"),
            (
                "RAFTD_TRANSPORT_UNIX_ALLOW_INSECURE_TCP", "maybe",
                "transport.unix.allowInsecureTCP: “maybe” is neither true nor false"
            ),
        ])
    func environment(variable: String, value: String, words: String) throws {
        let line = try problem(Self.base, environment: [variable: value])
        #expect(line.hasPrefix("environment variable \(variable): \(words)"), "\(line)")
        #expect(!line.contains("\n"))
    }

    @Test("A wrong value is an error even if another source overrides it")
    func overriddenMistake() throws {
        let line = try problem(Self.base + "tracing: { level: loud }", settings: ["tracing.level=info"])
        #expect(line.hasPrefix("node.yaml:3:19: tracing.level"))
    }

    private func expect(_ mistake: Mistake, _ yaml: String) throws {
        let line = try problem(yaml)
        #expect(line.hasPrefix("node.yaml:\(mistake.place): "), "\(line)")
        for word in mistake.words { #expect(line.contains(word), "\(line)") }
        #expect(!line.contains("\n"))
    }
}
