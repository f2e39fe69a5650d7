import ArgumentParser
import Glibc
import RaftTracing

/// The destination of a node's events.
enum TraceSinkKind: String, CaseIterable, ExpressibleByArgument, Sendable {
    /// Events are created and discarded.
    case none
    /// The latest thousand events are kept in memory.
    case memory
    /// Events are written as lines of text.
    case stderr
    /// Events are written as lines of JSON.
    case json
    /// Events are written by swift-log's standard handler.
    case swiftLog = "swift-log"
    /// Events are written to journald. Only raftd can do this.
    case journald
    /// Events go only to the flight recorder, in memory.
    case recorder
    /// Events go only to the flight recorder, with a file.
    case recorderFile = "recorder-file"
    /// The default of raftd: lines of text, and the flight recorder in memory.
    case raftd

    var hasRecorder: Bool { self == .recorder || self == .recorderFile || self == .raftd }
    var writesText: Bool { self == .stderr || self == .json || self == .swiftLog || self == .raftd }
}

/// The lowest level that the sink receives, or `none` if it receives no events.
enum TraceThreshold: Hashable, Sendable {
    case none
    case from(TraceLevel)

    var level: TraceLevel? {
        switch self {
        case .none: nil
        case .from(let level): level
        }
    }
}

extension TraceThreshold: CaseIterable, ExpressibleByArgument {
    static var allCases: [TraceThreshold] { [.none] + TraceLevel.allCases.reversed().map { .from($0) } }
    static var allValueStrings: [String] { allCases.map(\.defaultValueDescription) }

    var defaultValueDescription: String { level?.name ?? "none" }

    init?(argument: String) {
        if argument == "none" {
            self = .none
        } else if let level = TraceLevel(argument) {
            self = .from(level)
        } else {
            return nil
        }
    }
}

/// The tracing of a benchmark's nodes.
struct TraceParameters: Hashable, Sendable {
    var threshold = TraceThreshold.none
    var sink = TraceSinkKind.none
    /// The file for lines of text from nodes in this process, or nil for /dev/null.
    var output: String?

    /// Whether nothing is recorded.
    var isSilent: Bool { threshold == .none && !sink.hasRecorder }

    /// The default settings of raftd.
    static let raftd = TraceParameters(threshold: .from(.info), sink: .raftd)

    /// Creates parameters from the options of the command line.
    ///
    /// Without options, nodes in this process are not traced, and processes use raftd's defaults.
    init(at level: Level, threshold: TraceThreshold?, sink: TraceSinkKind?, output: String?) {
        self = level == .processes && threshold == nil && sink == nil ? .raftd : TraceParameters()
        if let sink {
            self.sink = sink
            self.threshold = sink == .none ? .none : .from(.info)
        }
        if let threshold { self.threshold = threshold }
        self.output = output
    }

    init(threshold: TraceThreshold = .none, sink: TraceSinkKind = .none, output: String? = nil) {
        self.threshold = threshold
        self.sink = sink
        self.output = output
    }

    /// Throws an error that names the option if a value is not allowed.
    func validate(_ level: Level) throws(BenchError) {
        func require(_ holds: Bool, _ message: String) throws(BenchError) {
            if !holds { throw BenchError(message, isUsage: true) }
        }
        try require(
            output == nil || (level == .inprocess && sink.writesText),
            "--trace-output needs --level inprocess, and --trace-sink stderr, json, swift-log or raftd")
        switch level {
        case .inprocess:
            try require(
                sink != .journald, "--trace-sink journald needs --level processes")
        case .processes:
            try require(
                sink != .memory && sink != .swiftLog,
                "--trace-sink \(sink.rawValue) needs --level inprocess: use none, stderr, json, journald, recorder, "
                    + "recorder-file or raftd")
            try require(
                sink != .journald || access(Self.journal, W_OK) == 0,
                "journald does not listen on \(Self.journal): start it, or use another --trace-sink")
        }
    }

    private static let journal = "/run/systemd/journal/socket"

    /// Returns the sinks that can be used at this level on this host.
    static func sinks(_ level: Level) -> [TraceSinkKind] {
        TraceSinkKind.allCases.filter { sink in
            do {
                try TraceParameters(threshold: .from(.info), sink: sink).validate(level)
                return true
            } catch {
                return false
            }
        }
    }

    var text: String { "\(sink.rawValue) at \(threshold.defaultValueDescription)" }
}
