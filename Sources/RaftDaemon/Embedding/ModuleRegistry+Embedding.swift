import Logging
import RaftCore
import RaftService
import RaftTracing

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

extension ModuleRegistry {
    /// The name of the module that has the state machine of an embedded node.
    static let embeddedMachine = "program"

    /// Creates the registry of a node in this program, whose only state machine is that of `makeMachine`.
    init<Machine: StateMachine>(
        embedding makeMachine: @escaping @Sendable (ModuleContext) throws -> Machine, settings: RaftSettings,
        modules: [RaftModule]
    ) throws(DaemonError) {
        let own = [RaftModule.machine(Self.embeddedMachine, make: makeMachine), .swiftLog]
        try self.init(
            daemon: Self.programName, modules: own + modules.filter { $0.kind != .machine }, embedding: settings)
    }

    /// The name of this process, without the characters that a daemon's name must not have.
    static var programName: String {
        let name = ProcessInfo.processInfo.processName.prefix(64)
            .map { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") ? $0 : "-" }
        return name.isEmpty ? "program" : String(name)
    }
}

extension RaftModule {
    /// The trace sink that writes to the program's backend of swift-log. A daemon lacks it, because its swift-log
    /// writes to the trace sink.
    static let swiftLog = sink("swift-log") { _ in ProgramLogSink(logger: Logger(label: "raft")) }
}

/// A sink for swift-log to which only the node's trace level applies, so that an operator can change it.
struct ProgramLogSink: TraceSink {
    let logger: Logger

    func record(_ event: TraceEvent) {
        var logger = logger
        // Setting a level also overrides those of the handlers behind a multiplexer, so it needs a reason.
        if let level = Logger.Level(rawValue: event.level.name), level < logger.logLevel {
            logger.logLevel = level
        }
        SwiftLogSink(logger).record(event)
    }

    func flush() {}
}
