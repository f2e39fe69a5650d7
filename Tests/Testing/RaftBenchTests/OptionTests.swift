import ArgumentParser
import Testing

@testable import raft_bench

@Suite("raft-bench checks its options")
struct OptionTests {
    @Test("A table without a name is the standard table")
    func table() throws {
        func command(_ arguments: String...) throws -> RaftBench {
            try #require(try RaftBench.parseAsRoot(arguments) as? RaftBench)
        }
        #expect(try command().table == nil)
        #expect(try command("--table").table == .standard)
        #expect(try command("--table", "durable").table == .durable)
        let timed = try command("--table", "--duration", "3")
        #expect(timed.table == .standard && timed.duration == 3)
    }

    @Test("Rows are chosen by name, and an unknown name is rejected")
    func rows() throws {
        #expect(try RaftBench.parse(["--rows", "read", "memory"]).rows == [.read, .memory])
        #expect(throws: (any Error).self) { try RaftBench.parse(["--rows", "tail"]) }
    }

    @Test(
        "A duration is a number of seconds, or has a unit",
        arguments: [("2", 2), ("0.5", 0.5), ("1.5m", 90), ("250ms", 0.25)])
    func duration(_ text: String, _ seconds: Double) throws {
        #expect(try RaftBench.parse(["--duration", text]).duration == seconds)
    }

    @Test("A duration that is not valid or out of range is refused", arguments: ["", "2d", "1e3", "49ms", "25h"])
    func wrongDuration(_ text: String) {
        #expect(throws: (any Error).self) { try RaftBench.parse(["--duration", text]) }
    }

    @Test("A rate needs processes")
    func rate() throws {
        try BenchParameters(level: .processes, transport: .unix, rate: 100).validate()
        #expect(throws: BenchError.self) { try BenchParameters(level: .inprocess, rate: 100).validate() }
        #expect(throws: BenchError.self) {
            try BenchParameters(level: .processes, transport: .unix, rate: 0).validate()
        }
    }

    @Test("A follower or a client is the target only where it exists")
    func target() throws {
        try BenchParameters(target: .follower).validate()
        try BenchParameters(transport: .unix, target: .client).validate()
        #expect(throws: BenchError.self) { try BenchParameters(nodes: 1, target: .follower).validate() }
        #expect(throws: BenchError.self) { try BenchParameters(target: .client).validate() }
        #expect(throws: BenchError.self) {
            try BenchParameters(level: .processes, transport: .unix, target: .follower).validate()
        }
    }

    @Test("Certificates need TCP")
    func certificates() throws {
        try BenchParameters(transport: .tcp, certificates: "certificates").validate()
        #expect(throws: BenchError.self) {
            try BenchParameters(transport: .unix, certificates: "certificates").validate()
        }
    }

    @Test("A scenario in which the others must go on needs three nodes with storage on disk")
    func scenario() throws {
        let cluster = BenchParameters(level: .processes, storage: .lmdb, transport: .unix)
        for kind in Scenario.Kind.allCases { try Scenario(kind, of: cluster).validate() }
        var alone = cluster
        alone.nodes = 1
        try Scenario(.restart, of: alone).validate()
        var forgetful = cluster
        forgetful.storage = .memory
        for kind in [Scenario.Kind.failover, .catchUp] {
            #expect(throws: BenchError.self) { try Scenario(kind, of: alone).validate() }
            #expect(throws: BenchError.self) { try Scenario(kind, of: forgetful).validate() }
        }
    }
}
