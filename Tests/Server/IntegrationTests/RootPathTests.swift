import Foundation
import RaftBackups
import RaftClient
import RaftProcesses
import TestHelpers
import Testing

/// The files of a stopped node in a directory of root, and a directory `home` that belongs to the service's user.
private struct ServiceHost {
    static let user: UInt32 = 65534

    let cluster: ProcessCluster
    let home: String
    /// An empty directory of root.
    let victim: String

    /// Runs a node as root, which leaves its data in `1`, and creates `backup` and `archive`. Only root can read them.
    init() async throws {
        let cluster = try ProcessCluster.make(size: 1)
        self.cluster = cluster
        home = cluster.path("home")
        victim = cluster.path("victim")
        try cluster.startAll()
        try await cluster.leader()
        #expect(try await cluster.raftctl(["backup", cluster.path("backup")]).code == 0)
        let archiver = try ChildProcess(
            [programPath("raftctl"), "archive", cluster.path("archive")] + cluster.endpoints())
        defer { archiver.kill() }
        try await waitUntil("the archive has a backup") {
            (try? ArchiveFolder(cluster.path("archive")))?.backups.isEmpty == false
        }
        #expect(chmod(cluster.directory, 0o755) == 0 && mkdir(victim, 0o755) == 0)
        #expect(mkdir(home, 0o700) == 0 && chown(home, Self.user, Self.user) == 0)
    }

    /// Places a link of the service's user, and returns its path.
    func link(_ name: String, to target: String) -> String {
        let path = "\(home)/\(name)"
        #expect(symlink(target, path) == 0 && lchown(path, Self.user, Self.user) == 0)
        return path
    }

    func raftd(_ command: String, data: String, mark: String? = nil, _ arguments: String...) async throws -> Ran {
        let settings = ["node.data=\(data)"] + (mark.map { ["node.mark=\($0)"] } ?? [])
        return try await Ran.program(
            "raftd", [command, "--config", cluster.path("1.yaml")] + settings.flatMap { ["--set", $0] } + arguments)
    }

    func owner(of path: String) -> UInt32? {
        (try? FileManager.default.attributesOfItem(atPath: path)[.ownerAccountID] as? NSNumber)?.uint32Value
    }

    /// Checks that a command has failed for this reason, and has written nothing to `victim`.
    func expectRejected(_ ran: Ran, _ reason: String, sourceLocation: SourceLocation = #_sourceLocation) throws {
        #expect(ran.code == 1 && ran.error.contains(reason), "\(ran)", sourceLocation: sourceLocation)
        #expect(try FileManager.default.contentsOfDirectory(atPath: victim) == [], sourceLocation: sourceLocation)
    }
}

extension RealProcesses {
    @Suite("Commands that root runs on the paths of another user", .enabled(if: geteuid() == 0), .slow)
    struct RootPathTests {
        @Test("Root writes no data, mark, archive or backup where the service's user can redirect it")
        func output() async throws {
            let host = try await ServiceHost()
            let backup = host.cluster.path("backup")
            let link = host.link("link", to: host.victim)
            let redirect = "can redirect that path"
            // Root's own link does not make its target safe.
            let indirect = host.cluster.path("indirect")
            #expect(symlink("home/link", indirect) == 0)
            for data in [link, link + "/below/1", indirect] {
                try host.expectRejected(await host.raftd("restore", data: data, backup), redirect)
            }
            try host.expectRejected(await host.raftd("replay", data: link, host.cluster.path("archive")), redirect)
            try host.expectRejected(
                await host.raftd("restore", data: host.cluster.path("new"), mark: link + "/1.mark", backup),
                "does not use the mark")
            try host.expectRejected(await host.cluster.raftctl(["backup", link + "/backup"]), "does not follow")
            try host.expectRejected(await host.cluster.raftctl(["trace", "--save", link]), "does not follow")
            try host.expectRejected(await host.cluster.raftctl(["archive", link]), redirect)
        }

        @Test("A node that root starts in the service's directory leaves only files of the service's user")
        func run() async throws {
            let host = try await ServiceHost()
            let cluster = host.cluster
            cluster.killAll()
            let home = host.home
            cluster.set([
                "node.data": "\(home)/1", "members": "1=unix:\(home)/1.sock", "transport.listen": "unix:\(home)/1.sock",
                "clients.listen": "unix:\(home)/client.sock", "tracing.recorderFile": "\(home)/recording",
                "tracing.spans": "file", "tracing.spansFile": "\(home)/spans",
            ])
            try cluster.startAll()
            try await waitUntil("the node accepts a write") {
                try cluster.requireRunning(1)
                return try await Ran.program("raftctl", ["--endpoint", "unix:\(home)/client.sock", "put", "a", "b"])
                    .code == 0
            }
            cluster.killAll()
            #expect(cluster.log(of: 1).contains("running as user"))
            let files = try FileManager.default.subpathsOfDirectory(atPath: home)
            #expect(Set(files).isSuperset(of: ["1/OWNER", "1.mark", "1.sock.lock", "recording", "spans"]))
            #expect(files.filter { host.owner(of: "\(home)/\($0)") != ServiceHost.user } == [])
        }

        @Test("Root runs a node in a shared directory, but not on another user's data or through that user's link")
        func runAsRoot() async throws {
            let host = try await ServiceHost()
            let cluster = host.cluster
            cluster.killAll()
            try host.expectRejected(
                await host.raftd("run", data: host.link("link", to: host.victim)), "does not follow")

            #expect(chmod(cluster.path("1"), 0o777) == 0)
            try cluster.startAll()
            try await cluster.leader()
            cluster.killAll()

            #expect(chown(cluster.path("1/OWNER"), ServiceHost.user, ServiceHost.user) == 0)
            try host.expectRejected(await host.raftd("run", data: cluster.path("1")), "other users can")
        }

        @Test("Root does not become a third user to whose directory a link leads")
        func thirdUser() async throws {
            let host = try await ServiceHost()
            #expect(chown(host.victim, 1, 1) == 0)
            let data = host.link("link", to: host.victim) + "/1"
            try host.expectRejected(
                await host.raftd("restore", data: data, host.cluster.path("backup")), "can redirect that path")
        }

        @Test(
            "Root creates no data directory where others can create it first", arguments: [0o775, 0o1777] as [mode_t])
        func sharedDirectory(mode: mode_t) async throws {
            let host = try await ServiceHost()
            #expect(chmod(host.victim, mode) == 0)
            try host.expectRejected(
                await host.raftd("restore", data: host.victim + "/1", host.cluster.path("backup")), "other users can")
        }

        @Test("Root gives no archive to a user who has created its directory first")
        func squattedArchive() async throws {
            let host = try await ServiceHost()
            #expect(chmod(host.cluster.directory, 0o1777) == 0)
            try host.expectRejected(await host.cluster.raftctl(["archive", host.home]), "any user could")
        }

        @Test("Root reads no backup, archive or data directory through a link of the service's user")
        func input() async throws {
            let host = try await ServiceHost()
            let cluster = host.cluster
            cluster.killAll()
            let data = host.home + "/1"
            let link = host.link("link", to: cluster.directory)
            let folder = try ArchiveFolder(cluster.path("archive"))
            let copy = "\(host.home)/\(folder.cluster)"
            #expect(mkdir(copy, 0o755) == 0)
            for name in try FileManager.default.contentsOfDirectory(atPath: folder.path) {
                _ = host.link("\(folder.cluster)/\(name)", to: "\(folder.path)/\(name)")
            }
            for input in [host.link("backup", to: cluster.path("backup")), link + "/backup", link + "/archive"] {
                try host.expectRejected(await host.raftd("restore", data: data, input), "does not follow")
            }
            try host.expectRejected(await host.raftd("restore", data: data, copy), "Permission denied")
            try host.expectRejected(await host.raftd("log", data: data, link + "/archive"), "does not follow")
            #expect(Glibc.link(cluster.path("backup"), host.home + "/hard") == 0)
            try host.expectRejected(await host.raftd("restore", data: data, host.home + "/hard"), "hard link")
            #expect(host.owner(of: data) == nil)
            try host.expectRejected(await Ran.program("raftd", ["inspect", link + "/1"]), "can redirect")
            try host.expectRejected(await host.raftd("inspect", data: link + "/1"), "can redirect")
            try host.expectRejected(
                await host.raftd("recover", data: cluster.path("1"), "--survivor", "1", "--survivor", "2=\(link)/1"),
                "can redirect")
        }

        @Test("The service's user gets what root restores, also through a link to its own directory on another disk")
        func ordinaryUse() async throws {
            let host = try await ServiceHost()
            let backup = host.home + "/backup"
            #expect(try await host.cluster.raftctl(["backup", backup]).code == 0)
            let disk = host.victim + "/disk"
            #expect(mkdir(disk, 0o700) == 0 && chown(disk, ServiceHost.user, ServiceHost.user) == 0)
            let restored = try await host.raftd("restore", data: host.link("1", to: disk), backup)
            #expect(restored.code == 0, "\(restored)")
            #expect(host.owner(of: disk + "/OWNER") == ServiceHost.user)
            #expect(host.owner(of: host.home + "/1.mark") == ServiceHost.user)

            // A copy with its owner, as from `cp -a`, is also read where only root can reach it.
            #expect(chmod(host.victim, 0o700) == 0)
            let inspected = try await Ran.program("raftd", ["inspect", disk])
            #expect(inspected.code == 0 && inspected.output.contains(disk), "\(inspected)")
        }
    }
}
