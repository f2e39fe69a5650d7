package import RaftCore
package import RaftTracing

/// Changes the trace levels of a node, or only asks for them.
package struct SetTraceLevel: OperatorCall {
    package typealias Reply = TraceLevels
    package static let name = "trace_level"
    package static let policy = CallPolicy(role: .operate)

    /// The new level; nil to change nothing.
    package var level: TraceLevel?
    /// The module to change; nil for all.
    package var module: String?

    package var isAudited: Bool { level != nil }
}

/// The levels of a node's trace records, by module.
package struct TraceLevels: Hashable, Codable, Sendable {
    package struct Module: Hashable, Codable, Sendable {
        /// The name of the module. Empty for records that belong to no module.
        package var name: String
        /// The lowest level that is recorded.
        package var level: TraceLevel
    }

    /// The lowest level that is compiled into the program, or nil if tracing is not compiled in.
    package var compiledIn: TraceLevel?
    /// The modules, sorted by name.
    package var modules: [Module]
}

extension TraceLevels {
    package init(of tracer: RaftTracer) {
        compiledIn = RaftTracer.compiledLevel
        modules = tracer.levels.map { Module(name: $0.module, level: $0.level) }
    }
}

extension RaftClient {
    /// Returns the trace levels of the first endpoint that answers.
    package func traceLevels() async throws(RaftError) -> TraceLevels { try await call(SetTraceLevel()) }

    /// Changes the trace levels of a node. A more detailed level lasts for ten minutes, any other until the node stops.
    /// - Parameter module: The name of a module, such as `transport`, or nil for all.
    /// - Throws: `RaftError`, with code `refused` if the node has no such module.
    package func setTraceLevel(_ level: TraceLevel, of module: String? = nil) async throws(RaftError) -> TraceLevels {
        try await call(SetTraceLevel(level: level, module: module))
    }
}
