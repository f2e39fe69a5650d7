import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import Synchronization
import Testing

/// All tests that start nodes as processes. A test runner runs them one after the other, to limit the load on the host.
@Suite("Real processes", .serialized, ClusterScope())
enum RealProcesses {}

/// Kills the nodes of a test's clusters at its end, and removes their files unless the test has thrown an error.
struct ClusterScope: SuiteTrait, TestTrait, TestScoping {
    fileprivate final class Clusters: Sendable {
        let all = Mutex<[ProcessCluster]>([])
    }

    @TaskLocal fileprivate static var current: Clusters?

    var isRecursive: Bool { true }

    func provideScope(for test: Test, testCase: Test.Case?, performing body: () async throws -> Void) async throws {
        let clusters = Clusters()
        var hasPassed = false
        defer {
            for cluster in clusters.all.withLock({ $0 }) {
                cluster.killAll()
                if hasPassed { cluster.removeFiles() } else { Issue.record("the files are in \(cluster.directory)") }
            }
        }
        try await Self.$current.withValue(clusters) { try await body() }
        hasPassed = true
    }
}

/// The storages of a cluster's members, for tests that run with each choice that the build has.
enum StorageMix {
    /// SQLite on the nodes with odd ids, and so on a node that is alone.
    static let mixed = ["sqlite", "lmdb"]

    #if SQLite
    static let all = [["lmdb"], mixed]
    #else
    static let all = [["lmdb"]]
    #endif
}

extension ProcessCluster {
    /// Returns a cluster for a test in `RealProcesses`. No node runs yet.
    static func make(
        size: Int = 3, spares: Int = 0, program: String = "raftd", storages: [String] = ["lmdb"]
    ) throws -> ProcessCluster {
        let clusters = try #require(ClusterScope.current, "the suite must be in RealProcesses")
        let cluster = try ProcessCluster(program: programPath(program), size: size, spares: spares, storages: storages)
        clusters.all.withLock { $0.append(cluster) }
        return cluster
    }

    /// Returns a running cluster that has elected a leader.
    static func started(
        size: Int = 3, spares: Int = 0, program: String = "raftd", storages: [String] = ["lmdb"],
        _ settings: [String: String] = [:]
    ) async throws -> ProcessCluster {
        let cluster = try make(size: size, spares: spares, program: program, storages: storages)
        cluster.set(settings)
        try cluster.startAll()
        try await cluster.leader()
        return cluster
    }

    /// Returns the arguments with which `raftctl` asks these nodes, or those that form the cluster.
    func endpoints(_ ids: [Int]? = nil) -> [String] { (ids ?? self.ids).flatMap { ["--endpoint", clientAddress($0)] } }

    func raftctl(
        _ arguments: [String], at ids: [Int]? = nil, input: String = "", environment: [String: String] = [:]
    ) async throws -> Ran {
        try await Ran.program("raftctl", endpoints(ids) + arguments, input: input, environment: environment)
    }

    /// Starts a node that is not a member, and adds it with `raftctl`.
    func add(_ id: Int, _ options: [String] = [], at ids: [Int]? = nil) async throws {
        try start(id)
        // A node that is added must answer within a second.
        try await wait(for: id)
        let added = try await raftctl(["member", "add", "\(id)=\(peerAddress(id))"] + options, at: ids)
        try #require(added.code == 0, "\(added.error)")
    }

    /// Waits until a node has applied all entries that `other` knows to be committed now.
    func wait(for id: Int, toCatchUpWith other: Int) async throws {
        let target = try await wait(for: other).commitIndex
        try await wait(for: id, "has applied entry \(target)") { $0.appliedIndex >= target }
    }

    /// Returns the leaders of each term, from the records of all nodes, running or not.
    func leadersByTerm() throws -> [Term: Set<NodeID>] {
        var leaders: [Term: Set<NodeID>] = [:]
        for id in ids + spares {
            for line in log(of: id).split(separator: "\n") where line.contains("raft.leader.elected") {
                let record = try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: Any]
                let term = try #require(record?["raft.term"] as? Int, "\(line)")
                leaders[Term(UInt64(term)), default: []].insert(NodeID(UInt64(id)))
            }
        }
        return leaders
    }

    /// Moves the data directory and the mark of a node, or of a copy, to another name.
    func moveData(_ source: String, to target: String) throws {
        for suffix in ["", ".mark"] {
            try FileManager.default.moveItem(atPath: path(source + suffix), toPath: path(target + suffix))
        }
    }
}

/// Waits until `condition` is true. Throws after half a minute.
func waitUntil(_ what: String, _ condition: () async throws -> Bool) async throws {
    try await poll(what) { try await condition() ? true : nil }
}
