import ArgumentParser
import RaftCore
import RaftMembership
import RaftPlatform
import TestHelpers
import Testing

@testable import raftctl

@Suite("raftctl parses its documented arguments")
struct ArgumentTests {
    private func get(_ arguments: String...) throws -> GetCommand {
        try #require(try Raftctl.parseAsRoot(arguments) as? GetCommand)
    }

    @Test("Global options may come before or after the command's name")
    func globalOptions() throws {
        let before = try get("--endpoint", "unix:/a", "--timeout", "2s", "--no-follow", "--output", "json", "get", "k")
        let after = try get("get", "k", "--endpoint", "unix:/a", "--timeout", "2s", "--no-follow", "--output", "json")
        for command in [before, after] {
            #expect(try command.global.endpoints() == [try RaftAddress("unix:/a")])
            #expect(command.global.timeout.duration == .seconds(2))
            #expect(command.global.noFollow)
            #expect(command.global.output == .json)
            #expect(command.key == "k")
        }
        let both = try get("--endpoint", "unix:/a", "get", "--endpoint=unix:/b", "k")
        #expect(try both.global.endpoints().count == 2)
        let nested = try Raftctl.parseAsRoot(["--no-follow", "member", "list", "--endpoint", "unix:/a"])
        let list = try #require(nested as? MemberListCommand)
        #expect(list.global.noFollow && list.global.endpoint == ["unix:/a"])
    }

    @Test("A dash means standard input, and arguments after two dashes are not options")
    func values() throws {
        let dash = try #require(try Raftctl.parseAsRoot(["put", "k", "-"]) as? PutCommand)
        #expect(dash.value == "-")
        let negative = try #require(try Raftctl.parseAsRoot(["put", "k", "--", "-5"]) as? PutCommand)
        #expect(negative.value == "-5")
        let empty = try #require(try Raftctl.parseAsRoot(["put", "k", ""]) as? PutCommand)
        #expect(empty.value == "")
    }

    @Test(
        "An impossible combination of arguments is a usage error", .slow,
        arguments: [
            ["frob"], ["put", "k"], ["get"], ["get", "k", "--consistency", "fresh"], ["get", "k", "--timeout", "0s"],
            ["get", "k", "--at-most", "1s"], ["get", "k", "--consistency", "lease", "--at-most", "1s"],
            ["get", "k", "--consistency", "stale", "--at-most", "0s"], ["list", "--at-most", "1s"],
            ["get", "k", "--output", "xml"], ["bootstrap", "--member", "1=nowhere"],
            ["bootstrap", "--member", "1=unix:/a", "--member", "1=unix:/b"], ["cas", "k", "-", "-"],
            ["put", "k", "v", "w"], ["member", "remove", "3", "--expect", "9"], ["member", "list", "--expect", "9@2"],
            ["archive", "a", "--keep", "0"], ["archive", "a", "--max-age", "1d"],
            ["archive", "a", "--full-every", "0d"],
            ["archive", "a", "--verify", "--no-entries"], ["archive", ""], ["archive"], ["archive", "a", "--retire"],
            ["backup", "--verify", "-"], ["get", "k", "--count"], ["get", "k", "--prefix", "--limit", "0"],
            ["get", "k", "--revision", "0"], ["put", "k", "v", "--ttl", "5s", "--lease", "1"], ["lease", "show", "0"],
            ["delete", "", "--prefix"], ["delete", "k", "--prefix", "--all"], ["store", "limits", "--size", "1GB"],
            ["lock", "job"], ["lock", "job", "true"], ["lock", "job", "--ttl", "1s", "--", "true"],
        ])
    func usage(_ arguments: [String]) {
        let error = #expect(throws: (any Error).self) { try Raftctl.parseAsRoot(arguments) }
        if let error { #expect(Raftctl.exitCode(for: error).rawValue == 64) }
    }

    @Test("Every command that changes the membership accepts the expected configuration")
    func expectation() throws {
        func id(_ arguments: String...) throws -> LogID? {
            switch try Raftctl.parseAsRoot(["member"] + arguments) {
            case let command as MemberAddCommand: command.expectation.id
            case let command as MemberPromoteCommand: command.expectation.id
            case let command as MemberDemoteCommand: command.expectation.id
            case let command as MemberRemoveCommand: command.expectation.id
            case let command as MemberChangeCommand: command.expectation.id
            case let command as MemberAddressCommand: command.expectation.id
            default: nil
            }
        }
        let entry = LogID(term: 2, index: 9)
        #expect(try id("add", "4=unix:/d", "--learner", "--expect", "9@2") == entry)
        for verb in ["promote", "demote", "remove"] { #expect(try id(verb, "--expect", "9@2", "3") == entry) }
        #expect(try id("change", "1", "2", "--expect=9@2") == entry)
        #expect(try id("address", "3=unix:/e", "--expect", "9@2") == entry)
        #expect(try id("remove", "3") == nil)
    }

    @Test("A certificate needs three files, from options or the environment")
    func certificate() throws {
        let options = ["--certificate", "c.pem", "--key", "c.key", "--authorities", "a.pem"]
        let whole = try #require(try Raftctl.parseAsRoot(["get", "k"] + options) as? GetCommand)
        #expect(try whole.global.tls() == TLSFiles(certificate: "c.pem", key: "c.key", authorities: "a.pem"))
        #expect(whole.key == "k")
        #expect(try get("get", "k").global.tls() == nil)
        let failure = #expect(throws: Failure.self) { try get("get", "k", "--certificate", "c.pem").global.tls() }
        #expect(failure?.status == .usage)
        #expect(failure?.message.contains("--key") == true && failure?.message.contains("RAFTCTL_KEY") == true)
    }

    @Test("Options take the spellings that settings take")
    func spellings() throws {
        let read = try get(
            "get", "k", "--prefix", "--limit", "1_000\r", "--output", "JSON", "--timeout", "1m30s", "--cluster", "a\r",
            "--endpoint", "unix:///a, tcp://b:1,")
        #expect(read.limit == 1000)
        #expect(read.global.output == .json)
        #expect(read.global.timeout.duration == .seconds(90))
        #expect(read.global.clusterName == "a")
        #expect(try read.global.endpoints().map(\.description) == ["unix:/a", "tcp:b:1"])
        let limits = try Raftctl.parseAsRoot(["store", "limits", "--history-age", "1d", "--size", "2Gi"])
        #expect((limits as? StoreCommand.Limits)?.historyAge?.value?.duration == .seconds(86_400))
        #expect((limits as? StoreCommand.Limits)?.size?.value?.bytes == 2 << 30)
        #expect(MemberArgument(argument: "4 = tcp://b:1\r")?.address == "tcp:b:1")
        #expect(throws: Failure.self) { try get("get", "k", "--endpoint", "unix:/a unix:/b").global.endpoints() }
    }

    @Test("The path of an archive is trimmed, unless the archive exists under the untrimmed name")
    func archivePath() throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let arguments = ["archive", directory.path + "/a\r"]
        #expect((try Raftctl.parseAsRoot(arguments) as? ArchiveCommand)?.directory == directory.path + "/a")
        try #require(mkdir(arguments[1], 0o700) == 0)
        #expect(throws: (any Error).self) { try Raftctl.parseAsRoot(arguments) }
    }

    @Test("An endpoint that is not a valid address is a usage error with one line")
    func endpoint() throws {
        let command = try get("get", "k", "--endpoint", "nowhere")
        let failure = #expect(throws: Failure.self) { try command.global.endpoints() }
        #expect(failure?.status == .usage)
        #expect(failure?.message.contains("nowhere") == true)
    }
}
