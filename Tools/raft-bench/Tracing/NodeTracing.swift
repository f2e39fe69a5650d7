import Glibc
import Logging
import RaftTracing

/// The tracers of the nodes in this process, and their output files.
final class NodeTracing: Sendable {
    /// The number of events in a flight recorder: raftd's default.
    static let recorderEvents = 8192

    private let parameters: TraceParameters
    /// The file for lines of text, or -1 if there is none.
    private let descriptor: Int32
    /// The original standard error while it is replaced for swift-log's handler, else -1.
    private let standardError: Int32
    private let directory: WorkDirectory?

    init(_ parameters: TraceParameters) throws(BenchError) {
        self.parameters = parameters
        if parameters.isSilent || !parameters.sink.writesText {
            descriptor = -1
        } else {
            let path = parameters.output ?? "/dev/null"
            descriptor = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else {
                throw BenchError("cannot write \(path): \(String(cString: strerror(errno)))", isUsage: true)
            }
        }
        if descriptor >= 0, parameters.sink == .swiftLog {
            // The handler can only write to standard output and standard error.
            standardError = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3)
            dup2(descriptor, STDERR_FILENO)
        } else {
            standardError = -1
        }
        directory = parameters.sink == .recorderFile ? try Self.recorderDirectory() : nil
    }

    /// Creates a directory for recordings, in memory if possible, because a slow disk would delay the nodes.
    static func recorderDirectory() throws(BenchError) -> WorkDirectory {
        let memory = "/dev/shm"
        guard access(memory, W_OK) == 0 else { return try WorkDirectory.make(within: nil, isUsed: false) }
        return try WorkDirectory.make(within: memory, isUsed: false, isTemporary: true)
    }

    /// Returns the tracer for a node.
    func tracer(of node: UInt64) throws -> RaftTracer {
        if parameters.isSilent { return .silent }
        let recorder =
            parameters.sink.hasRecorder
            ? try FlightRecorder(
                events: Self.recorderEvents, cluster: "bench", node: node, path: directory.map { "\($0.path)/\(node)" })
            : nil
        // A benchmark causes no critical events.
        return RaftTracer(
            sink: parameters.threshold == .none ? FanOutSink([]) : sink(),
            level: parameters.threshold.level ?? .critical,
            fields: [.cluster("bench"), .node(node)], recorder: recorder)
    }

    private func sink() -> any TraceSink {
        switch parameters.sink {
        case .memory: MemorySink()
        case .stderr, .raftd: StandardErrorSink(descriptor: descriptor)
        case .json: StandardErrorSink(format: .json, descriptor: descriptor)
        case .swiftLog: SwiftLogSink(logger())
        case .none, .journald, .recorder, .recorderFile: FanOutSink([])
        }
    }

    private func logger() -> Logger {
        var logger = Logger(label: "raft-bench") { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .trace
        return logger
    }

    /// Closes the files. Call this once, after the nodes have stopped.
    func close() {
        if standardError >= 0 {
            dup2(standardError, STDERR_FILENO)
            Glibc.close(standardError)
        }
        if descriptor >= 0 { Glibc.close(descriptor) }
        directory?.remove()
    }
}
