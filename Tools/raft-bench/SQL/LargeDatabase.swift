#if SQLite
import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftProcesses
import RaftSQLite

/// The measurements of a cluster with a large database. Its writes are those of 64 clients.
struct LargeDatabase: Sendable {
    private let cluster: SQLCluster
    private let runs: Int
    private let name: String
    /// The highest anonymous memory of a node while the database was filled, in megabytes.
    private let fillingMemory: Double
    private let fillingSeconds: Double

    private static let writes = Load(clients: 64, requests: SQLCluster.inserts)
    /// A page of 4 KiB holds 15 rows.
    private static let rowsPerMebibyte = 15 * 256

    private var processes: ProcessCluster { cluster.processes }

    /// Fills the table of a cluster, 16 MiB with each command.
    init(filling cluster: SQLCluster, mebibytes: Int, runs: Int) async throws {
        self.cluster = cluster
        self.runs = runs
        name = "a database of \(Double(mebibytes).grouped) MiB"
        let start = MonotonicClock.nanoseconds()
        fillingMemory = try await Peak.of({ Self.memory(of: cluster.processes) }) {
            for filled in stride(from: 0, to: mebibytes, by: 16) {
                let rows = min(16, mebibytes - filled) * Self.rowsPerMebibyte
                let insert = "INSERT INTO item (value) SELECT ? FROM number"
                try await cluster.execute([SQLCluster.counting(to: rows, insert, [.blob(SQLCluster.value)])])
                try await cluster.processes.settledLeader()
            }
        }
        try await cluster.waitUntilIdle()
        fillingSeconds = Double(MonotonicClock.nanoseconds() - start) / 1e9
    }

    /// Returns the highest anonymous memory of a member, in megabytes.
    private static func memory(of processes: ProcessCluster) -> Double {
        let bytes = processes.ids.compactMap { try? ChildProcess.memory("RssAnon", of: processes.process($0).id) }
        return Double(bytes.max() ?? 0) / 1e6
    }

    private func files(of node: Int) -> DatabaseFileSizes { DatabaseFileSizes(in: processes.path("\(node)")) }

    // MARK: Memory, disk and restart

    /// Returns the rows for memory and disk. They have the highest values of all nodes and runs.
    func underWrites() async throws -> [TableRow] {
        var results = [BenchResult]()
        var memory = 0.0
        let disk = try await Peak.of({ processes.ids.map { files(of: $0).overhead }.max() ?? .nan }) {
            memory = try await Peak.of({ Self.memory(of: processes) }) {
                results = try await repeated(runs) { try await cluster.insert(clients: Self.writes.clients) }
            }
        }
        let sizes = files(of: 1)
        return [
            TableRow(
                "\(name), under writes: anonymous memory", memory, unit: "MB", goal: .atMost(150),
                details: results.details + [("filling_mb", fillingMemory), ("filling_s", fillingSeconds)]),
            TableRow(
                "… files beside the log", disk, unit: "× its size", goal: .atMost(1.2),
                details: [("database_mb", sizes.database), ("other_mb", sizes.other), ("log_mb", sizes.log)]
                    .map { ($0, Double($1) / 1e6) }),
        ]
    }

    /// Kills a follower just after writes, and measures until it has applied them again.
    func restart() async throws -> TableRow {
        let times = try await repeated(runs) {
            let leader = try await processes.settledLeader()
            let node = leader % processes.ids.count + 1
            _ = try await cluster.loaded.run(
                Self.writes, on: leader, until: Schedule(seconds: cluster.duration / 4))
            let last = try await processes.wait(for: leader).commitIndex
            processes.kill(node)
            let start = MonotonicClock.nanoseconds()
            try processes.start(node)
            try await processes.wait(for: node, "has its state", within: .seconds(600)) { $0.appliedIndex >= last }
            return Double(MonotonicClock.nanoseconds() - start) / 1e9
        }
        return TableRow(
            "… a restart after a crash", times.median, unit: "s", goal: .atMost(1), details: times.range)
    }

    // MARK: A new node

    /// Adds an empty node. Returns the rows for the writes meanwhile, and for the copies afterwards.
    ///
    /// It runs only once, because these writes add gigabytes to the database.
    func join() async throws -> [TableRow] {
        let spare = processes.spares[0]
        // Otherwise the node could get the log instead of a copy.
        try await cluster.withClient { _ = try await $0.compact() }
        try await processes.startSpare(spare)
        let before = try await cluster.insert(clients: Self.writes.clients).measurement
        let during = try await cluster.loaded.measure([Self.writes], seconds: cluster.duration) { _ in
            try await add(spare)
        }

        let start = MonotonicClock.nanoseconds()
        func copies() -> Int { (processes.ids + [spare]).reduce(0) { $0 + files(of: $1).copies } }
        // A copy that stays is a result, not an error.
        _ = try? await poll("the copies are removed", within: .seconds(60)) { copies() == 0 ? true : nil }
        let waited = Double(MonotonicClock.nanoseconds() - start) / 1e9
        var rows = [
            TableRow(
                comparing: [(before, during[0])], "an empty node joins \(name): 99th percentile of writes",
                goal: .atMost(3)),
            TableRow(
                "… copies that are left afterwards", Double(copies()) / 1e6, unit: "MB", goal: .atMost(0),
                details: [("waited_s", waited)]),
        ]
        for position in rows.indices { rows[position].name = SQLTable.Row.join.rawValue }
        return rows
    }

    /// Adds a learner, and waits until it has the copy, and the entries that were committed by that time.
    private func add(_ node: Int) async throws {
        func wait(until index: LogIndex) async throws {
            try await poll(
                "node \(node) has applied entry \(index)", within: .seconds(900), pause: .milliseconds(100)
            ) {
                try processes.requireRunning(node)
                return try await processes.status(of: node).flatMap { $0.appliedIndex >= index ? $0 : nil }
            }
        }
        func committed() async throws -> LogIndex { try await processes.wait(for: processes.leader()).commitIndex }
        let first = try await committed()
        try await processes.addLearner(node)
        try await wait(until: first)
        try await wait(until: try await committed())
    }
}
#endif
