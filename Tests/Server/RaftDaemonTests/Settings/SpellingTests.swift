import FoundationEssentials
import RaftDaemon
import Testing

@Suite("Settings as people type them")
struct SpellingTests {
    private static let base = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']\n"

    @Test(
        "A usual spelling gives the value of the clean one, in the file, in a variable and in --set",
        arguments: [
            ("raft.scrubInterval", "7d", "168h"), ("raft.scrubInterval", "1h30m", "90m"),
            ("raft.scrubInterval", "0", "0s"), ("raft.election", "1s .. 2 s", "1s..2s"),
            ("raft.cacheBytes", "64Mi", "64MiB"), ("raft.cacheBytes", "1.5 GiB", "1536MiB"),
            ("raft.snapshotEntries", "5_000\r", "5000"), ("node.id", "1\r\n", "1"), ("node.zone", " a ", "a"),
            ("node.data", " /e\r", "/e"), ("cluster", "demo\n", "demo"), ("bootstrap", "Yes", "true"),
            ("bootstrap", "0", "false"), ("tracing.level", "INFO", "info"), ("tracing.level", "warn", "warning"),
            ("tracing.sink", "Stderr, ", "stderr"), ("storage.module", "LMDB", "lmdb"),
            ("tracing.modules", "Core = WARN", "core=warning"),
            ("members", "1 = unix:///a, 2=unix:/b,\r", "1=unix:/a,2=unix:/b"),
            ("metrics.listen", "tcp://127.0.0.1:1/, UNIX:m.sock", "tcp:127.0.0.1:1,unix:m.sock"),
        ])
    func spelling(key: String, typed: String, clean: String) throws {
        let expected = try load(Self.base, settings: ["\(key)=\(clean)"]).settings
        let variable = expected.table.environmentVariable(of: try #require(expected.table[key]))
        let lines = ["node.id": "1", "node.data": "/d", "members": "1=unix:/a"].merging([key: typed]) { $1 }
        let file = lines.map { "\($0): \($1.debugDescription)\n" }.joined()
        #expect(try load(file).settings.value(key) == expected.value(key))
        #expect(try load(Self.base, environment: [variable: typed]).settings.value(key) == expected.value(key))
        #expect(try load(Self.base, settings: ["\(key) = \(typed)"]).settings.value(key) == expected.value(key))
    }

    @Test("The elements of a list in the file are trimmed, and an empty document is ignored")
    func file() throws {
        let settings = try load("---\n" + Self.base + "clients.listen: [' unix:/c ', 'unix:///my dir/c']\n---\n")
        #expect(settings.clientsListen == ["unix:/c", "unix:/my dir/c"])
    }

    @Test(
        "A value that would silently be another one is rejected with its cause",
        arguments: [
            ("node.data=\"/d\"", "has quotes"), ("node.data=“/d”", "has quotes"), ("node.data=/d # data", "a comment"),
            ("node.data=/d\r/1", "invisible character U+000D"), ("node.zone=a\u{200B}", "invisible character U+200B"),
            ("node.data=/caf\u{FFFD}", "is not valid UTF-8"), ("clients.listen=unix: /c", "has a space"),
            ("members=1=unix:'/a'", "has quotes"), ("clients.listen=unix:/b;unix:/c", "several addresses"),
            ("node.data=/d #data", "a comment"), ("clients.listen=unix:@c # local", "a comment"),
            ("node.zone=\"a\"", "has quotes"), ("node.zone=a # rack", "a comment"), ("node.data=file:///d", "is a URL"),
            ("node.data=FILE:/d", "is a URL"), ("node.data=s3://d", "is a URL"),
            ("tracing.spansFile=-", "does not mean standard input or output"),
        ])
    func misread(setting: String, cause: String) throws {
        #expect(try problem(Self.base, settings: [setting]).contains(cause))
    }

    @Test("A zone in a variable is rejected with quotes or a comment", arguments: ["'a'", "a # rack"])
    func zone(text: String) throws {
        let table = try load(Self.base).settings.table
        let variable = table.environmentVariable(of: try #require(table["node.zone"]))
        #expect(try problem(Self.base, environment: [variable: text]).contains("would be a part of the name"))
        #expect(try problem(Self.base, environment: [variable: "Bob's rack #2"]) == "accepted")
    }

    @Test("A variable with a stray character before its name is not ignored", arguments: ["\u{FEFF}", " ", "\""])
    func strayVariable(stray: String) throws {
        let table = try load(Self.base).settings.table
        let variable = table.environmentVariable(of: try #require(table["node.data"]))
        let error = #expect(throws: SettingsError.self) { try load(Self.base, environment: [stray + variable: "/e"]) }
        #expect(error?.message.contains("byte order mark") == true)
    }

    @Test(
        "Several members are never read as one",
        arguments: [
            #"["1=unix:1.sock,2=unix:2.sock"]"#, "[1=unix:1.sock 2=unix:2.sock]", "[1=unix:1.sock 2=2.sock]",
            "\n  - 1=unix:1.sock\n   - 2=unix:2.sock", "1=unix:@a;2=unix:@b", #"[1=unix:1.sock "2=unix:2.sock"]"#,
            "1=unix:1.sock，2=2.sock", #"1=unix:1.sock\n2=unix:2.sock"#, "1=unix:1.sock:2=unix:2.sock",
        ])
    func members(list: String) throws {
        #expect(try problem("node: { id: 1, data: /d }\nmembers: \(list)\n").contains("has several addresses in one"))
    }

    private func makeData(in directory: String) throws {
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        try Data("node 1 of cluster raft\n".utf8).write(to: URL(filePath: directory + "/OWNER"))
    }

    @Test(
        "Data under a name with stray characters is not abandoned, even after the setting was corrected",
        arguments: [
            "a/d\r", "a/d ", "a/d/\r", "a\r/d", "\"a/d\"", " ./a/d", " TOP/a/d", "“TOP/a/d”", "a/d # data", "a/d #data",
            "\"a/d\"  # was /old", "file://TOP/a/d",
        ])
    func strayData(name: String) async throws {
        try await withTemporaryDirectory { top in
            func check() throws -> NodeSettings {
                try NodeSettings(
                    yaml: Self.base, path: top + "/1.yaml", settings: ["node.data=\(top)/a/d"], registry: builtins())
            }
            try makeData(in: top + "/" + name.replacing("TOP", with: top))
            let error = #expect(throws: SettingsError.self) { try check() }
            #expect(error?.message.contains("whose name has stray characters") == true)
            try makeData(in: top + "/a/d")
            #expect(try check().dataDirectory == top + "/a/d")
        }
    }

    @Test("Trimming does not switch a node from its files to older ones", arguments: ["node.data", "node.mark"])
    func trimmedAway(key: String) async throws {
        try await withTemporaryDirectory { top in
            try makeData(in: top + "/d")
            try makeData(in: top + "/d\r")
            #expect(try problem(Self.base, settings: ["\(key)=\(top)/d\r"]).contains("/d\\r”"))
        }
    }

    @Test("A relative path is rejected in a folder whose name is not UTF-8, and an absolute one is not")
    func latin1Folder() throws {
        func load(_ data: String) throws -> NodeSettings {
            try NodeSettings(
                yaml: Self.base, path: "/caf\u{FFFD}/1.yaml", settings: ["node.data=\(data)"], registry: builtins())
        }
        let error = #expect(throws: SettingsError.self) { try load("d") }
        #expect(error?.message.contains("whose name is not valid UTF-8") == true)
        #expect(try load("/d").dataDirectory == "/d")
    }

    @Test("The error for such a folder names the data that 0.1.0 has put beside it")
    func dataBesideLatin1Folder() async throws {
        try await withTemporaryDirectory { top in
            let folder = top + "/caf\u{FFFD}"
            try makeData(in: folder + "/d")
            let error = #expect(throws: SettingsError.self) {
                try NodeSettings(
                    yaml: Self.base, path: folder + "/1.yaml", settings: ["members=1=unix:1.sock"], registry: builtins()
                )
            }
            #expect(error?.message.hasSuffix("move the data in \(folder) there") == true)
        }
    }

    @Test(
        "The output of check is accepted, and means the same, whatever the name of its folder",
        arguments: ["/a,b", "/a # b", "/a$b"])
    func report(folder: String) throws {
        func load(_ yaml: String) throws -> NodeSettings {
            try NodeSettings(yaml: yaml, path: folder + "/1.yaml", registry: builtins())
        }
        let report = try load("node: { id: 1, data: d }\nmembers: [1=unix:1.sock]\n").report
        #expect(report.contains("means [\"1=unix:\(folder)/1.sock\"] only in a file in the same folder"))
        let again = try load(report)
        #expect(again.dataDirectory == folder + "/d")
        #expect(again.members.map(\.address) == ["unix:\(folder)/1.sock"])
    }
}
