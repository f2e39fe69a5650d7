import Foundation
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import Testing

/// A cluster of `raftd` processes, or of another daemon, in a temporary directory, with Unix sockets and LMDB.
final class ProcessCluster {
    let directory: URL
    let ids: [Int]
    /// Nodes that are not members until a test adds them.
    let spares: [Int]
    private(set) var nodes: [Int: NodeProcess] = [:]
    var environment: [Int: [String: String]] = [:]
    /// The program that nodes run when they are started.
    var program: String
    private let isRelayed: Bool
    /// The state machine module of the processes that start from now on.
    private var machine: String

    /// Creates the files of a cluster.
    /// - Parameters:
    ///   - isRelayed: Whether members connect to each other at `memberAddress`, where a relay must forward the bytes.
    ///   - program: The daemon to run.
    ///   - machine: The name of its state machine module.
    init(
        size: Int = 3, spares: Int = 0, isRelayed: Bool = false, program: String = "raftd", machine: String = "keyvalue"
    ) throws {
        self.isRelayed = isRelayed
        self.program = program
        self.machine = machine
        // The paths of sockets must be short, and so must the directory's.
        directory = FileManager.default.temporaryDirectory.appendingPathComponent(
            "raft-" + String(UInt32.random(in: 0...UInt32.max), radix: 36))
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        ids = Array(1...size)
        self.spares = Array(ids.count + 1..<ids.count + 1 + spares)
        for id in ids + self.spares {
            try configuration(of: id, isSpare: id > size)
                .write(to: path("\(id).yaml"), atomically: true, encoding: .utf8)
        }
    }

    /// Kills every process by its id. The directory of a failed test is kept.
    func tearDown(keepFiles: Bool = false) {
        for node in nodes.values where node.isRunning {
            node.signal(SIGCONT)
            node.signal(SIGKILL)
        }
        if !keepFiles { try? FileManager.default.removeItem(at: directory) }
    }

    func path(_ name: String) -> URL { directory.appendingPathComponent(name) }
    func peerAddress(_ id: Int) -> String { "unix:" + path("\(id).sock").path }
    /// Returns the address at which the other nodes reach a node.
    func memberAddress(_ id: Int) -> String {
        isRelayed ? "unix:" + path("\(id).relay.sock").path : peerAddress(id)
    }
    func clientAddress(_ id: Int) -> String { "unix:" + path("\(id).client.sock").path }
    func log(of id: Int) -> String { (try? String(contentsOf: path("\(id).log"), encoding: .utf8)) ?? "" }

    /// Starts a node that is not a member until a test adds it.
    func startSpare(_ id: Int) throws {
        try configuration(of: id, isSpare: true).write(to: path("\(id).yaml"), atomically: true, encoding: .utf8)
        try start(id)
    }

    /// Waits until a node answers, because a node that is to be added must do so within a second.
    func answers(_ id: Int) async throws {
        _ = try await poll("node \(id) answers") { try await status(of: id) }
    }

    private func configuration(of id: Int, isSpare: Bool = false) -> String {
        let members = (isSpare ? [] : ids).map { "\"\($0)=\(memberAddress($0))\"" }.joined(separator: ", ")
        return """
            cluster: test
            node: { id: \(id), data: \(path("\(id)").path) }
            storage: { module: lmdb }
            transport: { module: unix, listen: ["\(peerAddress(id))"] }
            clients: { listen: ["\(clientAddress(id))"] }
            machine: { module: \(machine) }
            members: [\(members)]
            bootstrap: \(!isSpare)
            tracing: { sink: json, level: info }
            """
    }

    func start(_ id: Int) throws {
        nodes[id] = try NodeProcess(
            program, ["run", "--config", path("\(id).yaml").path], log: path("\(id).log"),
            environment: environment[id] ?? [:])
    }

    /// Stops a node and starts it with another state machine module.
    func restart(_ id: Int, machine: String) async throws {
        nodes[id]?.signal(SIGTERM)
        await nodes[id]?.waitForExit()
        self.machine = machine
        try configuration(of: id).write(to: path("\(id).yaml"), atomically: true, encoding: .utf8)
        try start(id)
    }

    func startAll() throws { for id in ids { try start(id) } }

    /// Kills a node with SIGKILL, and waits for its end.
    func kill(_ id: Int) async {
        guard let node = nodes[id] else { return }
        node.signal(SIGKILL)
        await node.waitForExit()
    }

    func client(_ ids: [Int]? = nil, followsLeader: Bool = true, timeout: Duration = .seconds(10)) throws -> RaftClient
    {
        RaftClient(
            endpoints: try (ids ?? self.ids).map { try RaftAddress(clientAddress($0)) }, timeout: timeout,
            followsLeader: followsLeader)
    }

    /// Returns the status that this node reports; nil if it does not answer.
    func status(of id: Int) async throws -> RaftStatus? {
        let client = try client([id], followsLeader: false, timeout: .seconds(1))
        let status = try? await client.status()
        await client.close()
        return status
    }

    /// Returns the node that reports to be leader.
    func leader(among ids: [Int]? = nil) async throws -> Int {
        try await poll("a leader is elected") {
            for id in ids ?? self.ids where nodes[id]?.isRunning == true {
                if try await status(of: id)?.role == .leader { return id }
            }
            return nil
        }
    }
}

/// Calls `ask` until it returns a value, for at most half a minute.
func poll<Value>(_ what: String, within seconds: Double = 30, _ ask: () async throws -> Value?) async throws -> Value {
    let clock = ContinuousClock()
    let deadline = clock.now + .seconds(seconds)
    while clock.now < deadline {
        if let value = try await ask() { return value }
        // Gives the processes time to run. No result depends on the duration.
        try await Task.sleep(for: .milliseconds(10))
    }
    throw Overdue(what: what)
}

struct Overdue: Error, CustomStringConvertible {
    var what: String
    var description: String { "waited in vain: \(what)" }
}

extension RaftClient {
    /// Writes a value.
    /// - Returns: The log index of the write.
    func put(_ key: String, _ value: String) async throws -> LogIndex {
        let command = try KeyValueCommand.put(key: Array(key.utf8), value: Array(value.utf8)).encoded()
        let (_, index) = try await proposeForIndex(command)
        return try #require(index)
    }

    func get(_ key: String, consistency: ReadGuarantee = .linearizable) async throws -> String? {
        let answer = try await query(
            try KeyValueQuery.get(key: Array(key.utf8)).encoded(), consistency)
        guard case .value(let value) = try answer.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) }) else {
            return nil
        }
        return value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns all keys with a prefix.
    func list(
        _ prefix: String, consistency: ReadGuarantee = .linearizable
    ) async throws -> [String: String] {
        var found: [String: String] = [:]
        var after: [UInt8]?
        while true {
            let answer = try await query(
                try KeyValueQuery.list(prefix: Array(prefix.utf8), limit: 10_000, after: after).encoded(),
                consistency)
            guard
                case .entries(let entries, let more) = try answer.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) })
            else { return found }
            for entry in entries {
                found[String(decoding: entry.key, as: UTF8.self)] = String(decoding: entry.value, as: UTF8.self)
            }
            guard more, let last = entries.last else { return found }
            after = last.key
        }
    }
}
