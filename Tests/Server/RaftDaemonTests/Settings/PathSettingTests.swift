import FoundationEssentials
import RaftDaemon
import RaftMemory
import Testing

@Suite("Paths in a configuration")
struct PathSettingTests {
    private func load(
        _ yaml: String, at path: String, settings: [String] = [], environment: [String: String] = [:]
    ) throws -> NodeSettings {
        try NodeSettings(
            yaml: yaml, path: path, settings: settings, environment: environment, registry: try builtins())
    }

    @Test("A relative path counts from the folder of the configuration, and check prints the absolute path")
    func relative() throws {
        let configuration = try load(
            """
            node: { id: 1, data: data/1, mark: ./marks//1 }
            transport: { listen: ['unix:1.sock'] }
            clients: { listen: ['unix:@clients', 'tcp:127.0.0.1:7201', 'unix:/run/c.sock'], allowInsecureTCP: true }
            members: ['1=unix:1.sock', '2=unix:../2.sock', '3=unix:@3']
            tracing: { recorderFile: 1.trace, spans: file, spansFile: /tmp/spans }
            """, at: "/etc/raftd/1.yaml")
        #expect(configuration.dataDirectory == "/etc/raftd/data/1")
        #expect(configuration.mark == "/etc/raftd/marks/1")
        #expect(configuration.listen == ["unix:/etc/raftd/1.sock"])
        #expect(configuration.clientsListen == ["unix:@clients", "tcp:127.0.0.1:7201", "unix:/run/c.sock"])
        #expect(
            configuration.members.map(\.address) == [
                "unix:/etc/raftd/1.sock", "unix:/etc/raftd/../2.sock", "unix:@3",
            ])
        #expect(configuration.recorderFile == "/etc/raftd/1.trace")
        #expect(configuration.spansFile == "/tmp/spans")
        #expect(configuration.report.contains("node.data: /etc/raftd/data/1 "))
    }

    @Test("This also holds in variables and --set, and if the configuration's own path is relative")
    func otherSources() throws {
        let yaml = "node.id: 1\nmembers: ['1=unix:/a']"
        let here = FileManager.default.currentDirectoryPath
        #expect(try load(yaml, at: "etc/1.yaml", settings: ["node.data=d"]).dataDirectory == here + "/etc/d")
        #expect(try load(yaml, at: "1.yaml", environment: ["RAFTD_NODE_DATA": "./d/"]).dataDirectory == here + "/d")
    }

    @Test("A relative path that is a module's default counts from the folder of the configuration too")
    func defaults() throws {
        let file = SettingKey("file", .path, default: "log", summary: "A file")
        let listen = SettingKey("listen", .addresses, default: ["unix:a", "tcp:[::1]:1"], summary: "Addresses")
        let registry = try builtins(.storage("archive", settings: [file, listen]) { _ in .memory })
        func settings(at path: String) throws -> ValidatedSettings {
            let yaml = "node: { id: 1, data: /d }\nmembers: ['1=unix:/a']"
            return try NodeSettings(yaml: yaml, path: path, registry: registry).settings
        }
        #expect(try settings(at: "/etc/raftd/1.yaml").text("storage.archive.file") == "/etc/raftd/log")
        #expect(try settings(at: "/etc/1.yaml").list("storage.archive.listen") == ["unix:/etc/a", "tcp:[::1]:1"])
        // A pipe has no folder, and the module may not be in use.
        #expect(try settings(at: "/dev/stdin").text("storage.archive.file") == "log")
    }

    @Test(
        "A path with a ~ or a variable that only a shell expands is refused with a one-line error",
        arguments: [
            "node.data=~/data", "node.data=~", "node.data=$HOME/data", "node.data=${HOME}/data",
            "node.mark=/d/$USER.mark", "tracing.recorderFile=~/1.trace", "clients.listen=unix:~/c.sock",
            "members=1=unix:$HOME/1.sock",
        ])
    func shell(setting: String) throws {
        let line = try problem("node: { id: 1, data: /d }\nmembers: ['1=unix:/a']", settings: [setting])
        #expect(line.contains("which only a shell expands: write the absolute path"), "\(line)")
        #expect(!line.contains("\n"))
    }

    @Test("A path may have a dollar sign or a tilde that a shell would not expand")
    func plainSigns() throws {
        let yaml = "node: { id: 1, data: '/data/a~1/5$' }\nmembers: ['1=unix:/a']"
        #expect(try load(yaml, at: "/1.yaml").dataDirectory == "/data/a~1/5$")
    }

    @Test(
        "A configuration from a pipe needs absolute paths", arguments: ["/dev/stdin", "/dev/fd/63", "/proc/self/fd/0"])
    func pipe(path: String) throws {
        let members = "\nmembers: ['1=unix:/a']"
        #expect(try load("node: { id: 1, data: /d }" + members, at: path).dataDirectory == "/d")
        let error = #expect(throws: SettingsError.self) {
            try load("node: { id: 1, data: d }" + members, at: path)
        }
        #expect(error?.description.hasPrefix("\(path):1:22: node.data: “d” is relative") == true, "\(error as Any)")
    }
}
