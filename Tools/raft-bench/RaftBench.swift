import ArgumentParser
import RaftClient
import RaftKeyValue
import RaftPlatform
import RaftProcesses
import RaftTracing

/// The command `raft-bench`, which measures the throughput and latency of a cluster.
@main
struct RaftBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "raft-bench",
        abstract: "Measures the throughput and latency of a cluster on this host.",
        discussion:
            "Each client sends one operation at a time. Before the measurement there is a warm-up of one fifth of "
            + "its duration. The files of the nodes are in $TMPDIR, and raftd must be beside this program. "
            + "Exit codes: 0 done, 1 failed, 64 usage.")

    @Option(help: "Where the nodes run: inprocess or processes. Default: inprocess, or processes with --scenario.")
    var level: Level?
    @Option(help: "The number of nodes. All of them vote.")
    var nodes = 3
    @Option(help: "The storage: memory, lmdb or sqlite. Default: memory, or lmdb with --scenario.")
    var storage: StorageKind?
    @Option(help: "The transport between the nodes: unix, tcp, memory (--level inprocess) or websocket (processes).")
    var transport: TransportKind?
    @Option(
        help: """
            The directory of certificates for the nodes, which then use TLS. Needs --transport tcp. Make them with \
            scripts/make-certificates.sh --cluster bench.
            """)
    var certificates: String?
    @Option(help: "The number of clients. Each sends one operation at a time.")
    var clients = 1
    @Option(
        help: """
            The size in bytes of a command, or of a value with --level processes. Default: 16, or 65536 with \
            --scenario catch-up.
            """)
    var size: Int?
    @Option(help: "The share of operations that are linearizable reads, from 0 to 1.")
    var readRatio = 0.0
    @Option(
        help: """
            The number of operations that all clients together start in a second, with --level processes. The latency \
            counts from the planned start. By default each client starts the next operation at once.
            """)
    var rate: Double?
    @Option(help: "The duration of the measurement, such as 500ms, or a number of seconds.", transform: Self.seconds)
    var duration: Double?
    @Option(
        help: """
            The number of operations, instead of a duration. There is no warm-up, and the clock of the nodes is \
            stopped, so that a profiler can count them. Nodes in memory run all their queues on one thread.
            """)
    var operations: Int?
    @Option(help: "The number of commands that a client proposes in one call. Needs --operations.")
    var batch = 1
    @Option(help: "What clients call, with --level inprocess: leader, follower, or client for a RaftClient.")
    var target = LoadTarget.leader
    @Flag(help: "Proposes a Codable enum with a string instead of --size bytes, with --level inprocess.")
    var codable = false
    @Flag(help: "Lets storage in memory commit in jobs of its own, as storage on disk does. Needs --operations.")
    var queued = false
    @Flag(
        help: """
            Sends puts over a client's socket to the key-value store, as to raftd, but with all nodes in this process. \
            --batch puts are sent together. Needs --operations.
            """)
    var served = false
    @Option(
        help: """
            The destination of events: none, stderr (text, which is discarded with --level inprocess) or raftd (stderr \
            and the flight recorder). Default: none, or raftd with --level processes or --trace-level.
            """)
    var traceSink: TraceSinkKind?
    @Option(help: "The lowest level of events that are written as text. Default: info.", transform: Self.threshold)
    var traceLevel: TraceLevel?
    @Option(help: "The format of the results: text or json.")
    var output = OutputFormat.text
    @Option(
        defaultAsFlag: TableKind.standard,
        help: """
            Runs several benchmarks and prints a table in Markdown: standard for nodes in this process with default \
            settings, whose runs alternate, so that it appears at the end; durable for loads and recoveries of \
            three processes with storage on disk; or modules for the storages and transports, which needs the trait \
            SQLite, with TLS if --certificates is given.
            """)
    var table: TableKind?
    @Option(help: "The program from scripts/build-etcd-raft.sh, with which --table standard compares its rates.")
    var peer: String?
    @Option(parsing: .upToNextOption, help: "The rows of --table standard to measure. Default: all.")
    var rows: [StandardTable.Row] = []
    @Option(
        help: """
            Measures a recovery instead of a load. failover: the time from a crash of the leader to the next \
            acknowledged write. restart: the time until a node has its state again. catch-up: the speed at which a \
            follower receives a snapshot.
            """)
    var scenario: Scenario.Kind?
    @Option(
        help: """
            The number of runs for each median of a table or a scenario. Default: 5 for a table, but 1 for \
            modules; 10 for failover, else 3.
            """)
    var runs: Int?
    @Option(
        help: """
            The number of keys, with --level processes. Each gets a value before the measurement. Default: 10000; \
            1024 for catch-up.
            """)
    var keys: Int?
    @Option(help: "The number of log entries after the snapshot, with --scenario restart. Default: 100000.")
    var entries: Int?
    @Option(
        help: """
            Only prints the keys of the store at this address, sorted by revision. scripts/measure-width.py times \
            that, because no other program reads such a range in pages.
            """)
    var listByRevision: String?

    /// Runs the command in a task while the main thread waits.
    ///
    /// An asynchronous `main` would wait in libdispatch. Under valgrind 3.19 this ends the program, so that
    /// instructions could not be counted.
    static func main() {
        Task.detached { await runToEnd() }
        while true { pause() }
    }

    private static func runToEnd() async -> Never {
        do {
            try Cleanup.shared.watchSignals()
            var command = try parseAsRoot()
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
            RaftPlatform.exit(0)
        } catch {
            Cleanup.shared.run()
            let code = (error as? BenchError)?.isUsage == true ? 64 : exitCode(for: error).rawValue
            if code == 0 {
                print(message(for: error))
                RaftPlatform.exit(code)
            }
            let reason = error is BenchError ? "\(error)" : message(for: error)
            let line = "raft-bench: " + reason.split(whereSeparator: \.isNewline).joined(separator: " ") + "\n"
            _ = line.withCString { write(STDERR_FILENO, $0, line.utf8.count) }
            RaftPlatform.exit(code)
        }
    }

    func run() async throws {
        if let listByRevision { return try await printKeysByRevision(at: listByRevision) }
        try require(table == nil || scenario == nil, "use either --table or --scenario, not both")
        try require(operations == nil || duration == nil, "use either --operations or --duration, not both")
        try require((1...10_000).contains(runs ?? 1), "--runs must be between 1 and 10000")
        try require(rows.isEmpty || table == .standard, "--rows needs --table standard")
        try require(peer == nil || table == .standard, "--peer needs --table standard")
        let printer = Printer(format: output)
        if let table { return try await run(table, printer: printer) }
        try require(runs == nil || scenario != nil, "--runs needs --table or --scenario")
        let runner = BenchRunner()
        let level = level ?? (scenario == nil ? .inprocess : .processes)
        try require(keys == nil || level == .processes, "--keys needs --level processes")
        let storage = storage ?? (scenario == nil ? .memory : .lmdb)
        let transport = transport ?? (level == .inprocess ? .memory : .unix)
        let sink = traceSink ?? (level == .processes || traceLevel != nil ? .raftd : .none)
        let parameters = BenchParameters(
            level: level, nodes: nodes, storage: storage, transport: transport, certificates: certificates,
            clients: clients, size: size ?? 16, keys: keys ?? 10_000, readRatio: readRatio, duration: duration ?? 5,
            operations: operations, rate: rate, batch: batch, target: target, isCodable: codable, isQueued: queued,
            isServed: served, tracing: TraceParameters(sink: sink, level: traceLevel ?? .info))
        if let scenario {
            let result = try await runner.run(
                Scenario(
                    scenario, of: parameters, size: size, repetitions: runs, keys: keys, entries: entries))
            return try printer.show(result.text, result.json)
        }
        let result = try await runner.run(parameters)
        try printer.show(result.text, result.json)
    }

    private func run(_ table: TableKind, printer: Printer) async throws {
        try require(keys == nil, "use either --table or --keys, not both")
        let loads = BenchTable(printer: printer)
        let runs = runs ?? 5
        switch table {
        case .standard:
            try await StandardTable(runs: runs, duration: duration ?? 1, peer: peer.map(PeerProgram.init))
                .run(StandardTable.Row.allCases.filter { rows.isEmpty || rows.contains($0) }, printer: printer)
        case .durable: try await loads.runDurable(duration: duration ?? 3, runs: runs)
        case .modules:
            try await loads.runModules(duration: duration ?? 2, runs: self.runs ?? 1, certificates: certificates)
        }
    }

    private func printKeysByRevision(at address: String) async throws {
        let client = RaftClient(endpoints: [try RaftAddress(address)])
        let range = try await KeyValueStore(client).range(RangeRequest(.prefix([]), sortTarget: .modRevision))
        print(range.items.map { String(decoding: $0.key, as: UTF8.self) }.joined(separator: "\n"))
        await client.close()
    }

    private static func seconds(_ text: String) throws -> Double {
        guard let duration = DurationText(text, defaultUnit: "s")?.duration,
            duration >= .milliseconds(50), duration <= .seconds(86_400)
        else { throw ValidationError("use a duration from 50ms to 24h") }
        return duration / .seconds(1)
    }

    private static func threshold(_ text: String) throws -> TraceLevel {
        if let level = TraceLevel(text) { return level }
        throw ValidationError("use one of \(TraceLevel.allCases.map(\.name).joined(separator: ", "))")
    }

    private func require(_ holds: Bool, _ message: String) throws(BenchError) {
        if !holds { throw BenchError(message, isUsage: true) }
    }
}
