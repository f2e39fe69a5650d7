#if SQLite
import Foundation
import RaftCore
import RaftDaemon
import RaftMembership
import RaftMemory
import RaftSQLite
import Synchronization
import TestHelpers
import Testing

@testable import RaftHrana

/// A leader and a learner in memory, each with a gateway.
final class Cluster: Sendable {
    /// The behaviour of the relay from the learner to the leader.
    final class Link: Sendable {
        /// The error in place of the leader's reply. A rejected request does not reach the leader.
        let failure = Mutex<RaftError?>(nil)
        let requests = Atomic(0)
    }

    static let noRelay = GatewayRelay { _, _, _ throws(RaftError) in throw RaftError(.notLeader, "no relay") }

    let link = Link()
    /// The leader, and the learner.
    let nodes: [Raft<SQLiteMachine>]
    let leader: HranaGateway
    let follower: HranaGateway
    let directory: TemporaryDirectory

    private init(_ nodes: [Raft<SQLiteMachine>], in directory: TemporaryDirectory, limits: Limits) throws {
        self.directory = directory
        self.nodes = nodes
        leader = try HranaGateway(nodes[0], relay: Self.noRelay, limits: limits)
        let relay = GatewayRelay { [link, leader] bytes, role, _ throws(RaftError) in
            link.requests.add(1, ordering: .relaxed)
            guard !Task.isCancelled else { throw RaftError(.cancelled, "not sent", outcome: .rejected) }
            let failure = link.failure.withLock { $0 }
            if let failure, failure.outcome == .rejected { throw failure }
            // Between two processes, a cancellation may reach the leader too late.
            let reply = await Task { await leader.serveRelayed(bytes, role: role) }.value
            if let failure { throw failure }
            return reply
        }
        follower = try HranaGateway(nodes[1], relay: relay, limits: limits)
    }

    /// Runs `body` with a cluster that has the table `t (a INTEGER PRIMARY KEY, b)`.
    static func run(limits: Limits = Limits(), _ body: (Cluster) async throws -> Void) async throws {
        let directory = try TemporaryDirectory()
        let network = MemoryNetwork()
        var nodes: [Raft<SQLiteMachine>] = []
        for id: NodeID in [1, 2] {
            nodes.append(
                try await Raft.start(
                    SQLiteMachine(at: "\(directory.path)/\(id).sqlite"), as: id, storage: .memory,
                    transport: .memory("\(id)", on: network), tracer: .silent))
        }
        try await nodes[0].bootstrap([1: "memory:1"])
        try await nodes[0].wait(for: .role(.leader))
        _ = try await nodes[0].change([.add(2, addresses: ["memory:2"], as: .learner)])
        try await nodes[0].execute("CREATE TABLE t (a INTEGER PRIMARY KEY, b)")
        let cluster = try Cluster(nodes, in: directory, limits: limits)
        let tasks = [cluster.leader, cluster.follower].map { gateway in Task { await gateway.run() } }
        // Both gateways must know the leader, and the learner must serve reads.
        for gateway in [cluster.leader, cluster.follower] {
            let operations = [execute("SELECT * FROM t"), store("SELECT 1", as: 1), closeStream]
            #expect(await eventually { await gateway.post(operations).codes == [nil, nil, nil] })
        }
        cluster.link.requests.store(0, ordering: .relaxed)
        do { try await body(cluster) } catch { Issue.record(error) }
        for task in tasks {
            task.cancel()
            await task.value
        }
        for node in nodes { await node.shutdown() }
    }

    /// Returns the number of rows of `t`, as a new stream sees it.
    func count() async -> String? {
        await leader.post([execute("SELECT count(*) FROM t")]).value(at: "results.0.response.result.rows.0.0.value")
    }
}

/// A response, decoded by Foundation and so independently of the gateway's own JSON code.
struct Reply: Sendable {
    let status: Int
    let text: String

    var baton: String? { value(at: "baton") }

    /// The code of each result; nil for a success.
    var codes: [String?] {
        let results: [Any] = value(at: "results") ?? []
        return results.indices.map { value(at: "results.\($0).error.code") }
    }

    /// Returns the value at a path of keys and indexes, such as `results.0.type`.
    func value<Value>(at path: String) -> Value? {
        var value: Any? = try? JSONSerialization.jsonObject(with: Data(text.utf8))
        #expect(value != nil, "not JSON: \(text)")
        for key in path.split(separator: ".") {
            if let index = Int(key) {
                value = (value as? [Any])?.dropFirst(index).first
            } else {
                value = (value as? [String: Any])?[String(key)]
            }
        }
        return value as? Value
    }
}

extension HranaGateway {
    func post(body: String, to endpoint: Endpoint = .pipeline, as role: ClientRole = .write) async -> Reply {
        let response = await router.serve(Array(body.utf8), to: endpoint, as: role, memory: makeShare())
        return Reply(status: response.status, text: String(decoding: response.body, as: UTF8.self))
    }

    func post(_ operations: [String], baton: String? = nil, as role: ClientRole = .write) async -> Reply {
        await post(body: pipeline(operations, baton: baton), as: role)
    }
}

func pipeline(_ operations: [String], baton: String? = nil) -> String {
    #"{"baton":\#(baton.map { "\"\($0)\"" } ?? "null"),"requests":[\#(operations.joined(separator: ","))]}"#
}

func execute(_ sql: String, _ rest: String = "") -> String { #"{"type":"execute","stmt":{"sql":"\#(sql)"\#(rest)}}"# }
func store(_ sql: String, as id: Int) -> String { #"{"type":"store_sql","sql_id":\#(id),"sql":"\#(sql)"}"# }
func step(_ sql: String, if condition: String = "null") -> String {
    #"{"condition":\#(condition),"stmt":{"sql":"\#(sql)"}}"#
}
func batch(_ steps: [String]) -> String { #""batch":{"steps":[\#(steps.joined(separator: ","))]}"# }

let closeStream = #"{"type":"close"}"#
let getAutocommit = #"{"type":"get_autocommit"}"#
let insert = execute("INSERT INTO t (b) VALUES (1)")
#endif
