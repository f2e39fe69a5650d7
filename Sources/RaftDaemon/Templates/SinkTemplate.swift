extension PackageTemplate {
    /// A file with a line for each event.
    var sink: Parts {
        Parts(
            summary: "A sink for the trace events of a node",
            products: ["RaftTracing"], testProducts: [],
            source: """
                import Foundation
                import RaftTracing

                /// Adds a line to a file for each event.
                public final class \(type)Sink: TraceSink {
                    private let file: FileHandle

                    /// - Parameter path: The file, which is created when it does not exist.
                    public init(path: String) throws {
                        if !FileManager.default.fileExists(atPath: path) {
                            try Data().write(to: URL(filePath: path))
                        }
                        file = try FileHandle(forWritingTo: URL(filePath: path))
                        try file.seekToEnd()
                    }

                    /// Writes an event. This may block: a daemon calls it from a queue of its own.
                    public func record(_ event: TraceEvent) {
                        // A message may contain a peer's text, which must neither forge a line nor control a terminal.
                        let message = EscapedText.line(event.message)
                        try? file.write(contentsOf: Data("\\(event.level) \\(event.kind.name) \\(message)\\n".utf8))
                    }

                    public func flush() { try? file.synchronize() }
                }

                """,
            test: """
                import Foundation
                import RaftTracing
                import Testing
                import \(type)Plugin

                @Test("The sink adds one line to the file for each event")
                func lines() throws {
                    let file = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
                    defer { try? FileManager.default.removeItem(at: file) }
                    for message in ["first", "second\\nline"] {
                        let sink = try \(type)Sink(path: file.path)
                        let kind = EventKind("test.happened", id: "", level: .info, "A test ran.")
                        sink.record(TraceEvent(level: .info, kind: kind, message: message, time: 0))
                        sink.flush()
                    }
                    let text = try String(contentsOf: file, encoding: .utf8)
                    #expect(text == "info test.happened first\\ninfo test.happened second\\\\nline\\n")
                }

                """,
            daemon: """
                import RaftdModules
                import \(type)Plugin

                /// A `raftd` that can also send its events to a `\(type)Sink`.
                @main struct \(type)Daemon: Daemon {
                    static let name = "raftd"
                    static let file = SettingKey("file", .path, default: "events.log", summary: "The file for events")
                    static let modules = RaftModule.raftd + [
                        .sink("\(name)", settings: [file]) { try \(type)Sink(path: $0.text("file")) }
                    ]
                }

                """,
            configuration: "tracing: { sink: \(name), \(name): { file: events.log } }\n",
            commands: "cat events.log",
            adoption: "The drop-in also adds the sink beside journald. Node 1 writes `/var/lib/raftd/1.events`.",
            // A service can write only below /var/lib/raftd and /run/raftd.
            settings: [
                ("tracing.sink", "journald,\(name)"), ("tracing.\(name).file", "/var/lib/raftd/%i.events"),
            ])
    }
}
