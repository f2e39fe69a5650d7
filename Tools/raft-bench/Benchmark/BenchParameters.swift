import ArgumentParser

/// The place where the nodes run: in this process or in processes of their own.
enum Level: String, CaseIterable, ExpressibleByArgument, Sendable { case inprocess, processes }
/// The storage of the nodes.
enum StorageKind: String, CaseIterable, ExpressibleByArgument, Sendable { case memory, lmdb, sqlite }
/// The transport between the nodes.
enum TransportKind: String, CaseIterable, ExpressibleByArgument, Sendable { case memory, unix, tcp, websocket }
/// The receiver of the calls in one process: a node, or a `RaftClient` that is connected to the leader.
enum LoadTarget: String, CaseIterable, ExpressibleByArgument, Sendable { case leader, follower, client }
/// The benchmarks of a table.
enum TableKind: String, CaseIterable, ExpressibleByArgument, Sendable { case standard, durable, modules }
/// The format of the results.
enum OutputFormat: String, CaseIterable, ExpressibleByArgument, Sendable { case text, json }

/// The parameters of a benchmark.
struct BenchParameters: Hashable, Sendable {
    var level = Level.inprocess
    var nodes = 3
    var storage = StorageKind.memory
    var transport = TransportKind.memory
    /// The directory with the certificates of the nodes, or nil for connections in clear text.
    var certificates: String?
    var clients = 1
    /// The size in bytes of a command (`inprocess`) or of a value (`processes`).
    var size = 16
    /// The number of keys, with `processes`. Each has a value before the measurement.
    var keys = 10_000
    /// The share of operations that are linearizable reads.
    var readRatio = 0.0
    /// The duration of the measurement in seconds, without the warm-up.
    var duration = 5.0
    /// The number of operations, or nil to run for `duration`.
    var operations: Int?
    /// The number of operations that all clients together start in a second, or nil if each starts its next one at
    /// once.
    var rate: Double?
    /// The number of commands that a client proposes in one call.
    var batch = 1
    /// The number of commands that a client keeps in flight with `submit`; nil if it uses `propose`.
    var window: Int?
    var target = LoadTarget.leader
    /// Whether the command is a `Codable` enum, and not `size` bytes with a codec of their own.
    var isCodable = false
    /// Whether storage in memory commits in jobs of its own, as storage on disk does.
    var isQueued = false
    /// Whether the operations are puts of a remote client to the key-value store.
    var isServed = false
    var tracing = TraceParameters()

    /// The name of the transport in results.
    var transportName: String { certificates == nil ? transport.rawValue : "\(transport.rawValue) with TLS" }

    /// Throws an error that names the option if a value is not allowed.
    func validate() throws(BenchError) {
        func require(_ holds: Bool, _ message: String) throws(BenchError) {
            if !holds { throw BenchError(message, isUsage: true) }
        }
        try require((1...9).contains(nodes), "--nodes must be between 1 and 9")
        try require((1...60_000).contains(clients), "--clients must be between 1 and 60000")
        try require((1...1 << 20).contains(size), "--size must be between 1 and 1048576 bytes")
        try require((1...100_000_000).contains(keys), "--keys must be between 1 and 100000000")
        #if !SQLite
        try require(storage != .sqlite, "the storage sqlite needs SQLite: build with --traits default,SQLite")
        #endif
        try require((0...1).contains(readRatio), "--read-ratio must be between 0 and 1")
        try require(
            level == .inprocess || transport != .memory,
            "--transport memory needs --level inprocess: use unix or tcp instead")
        try require(level == .processes || transport != .websocket, "--transport websocket needs --level processes")
        try require(certificates == nil || transport == .tcp, "--certificates needs --transport tcp")
        if let operations {
            try require(level == .inprocess, "--operations needs --level inprocess")
            try require(
                (clients...1_000_000_000).contains(operations),
                "--operations must be between \(clients), the number of clients, and 1000000000")
        }
        if let rate {
            try require(level == .processes, "--rate needs --level processes")
            try require((1...10_000_000).contains(rate), "--rate must be between 1 and 10000000 operations a second")
        }
        try require(
            (target == .leader && !isCodable) || (level == .inprocess && !isServed),
            "--target and --codable need --level inprocess, and cannot be used with --served")
        try require(target != .follower || nodes > 1, "--target follower needs at least two nodes")
        try require(
            target != .client || (transport != .memory && readRatio == 0 && operations == nil),
            "--target client needs --transport unix or tcp, and cannot be used with --read-ratio or --operations")
        try require((1...4096).contains(batch), "--batch must be between 1 and 4096")
        try require(
            batch == 1 || (operations != nil && readRatio == 0),
            "--batch needs --operations and cannot be used with --read-ratio")
        try require(
            !isQueued || (operations != nil && storage == .memory && transport == .memory),
            "--queued needs --operations, --storage memory and --transport memory")
        try require(
            !isServed || (operations != nil && transport != .memory && clients == 1 && readRatio == 0),
            "--served needs --operations and --transport unix or tcp, and cannot be used with --clients or --read-ratio"
        )
    }
}

/// The reason why a benchmark failed, in one line.
struct BenchError: Error, CustomStringConvertible, Sendable {
    let description: String
    /// Whether the command line is wrong.
    let isUsage: Bool

    init(_ description: String, isUsage: Bool = false) {
        self.description = description
        self.isUsage = isUsage
    }
}
