extension PackageTemplate {
    /// A log in one file.
    var storage: Parts {
        Parts(
            summary: "A storage for the log of a node",
            products: ["RaftCore", "RaftFiles"], testProducts: ["RaftTesting"], usesCrashRecorder: true,
            source: """
                import RaftCore
                import RaftFiles
                import RaftMemory

                /// A log in one file, to which each commit adds a record. For logs that fit in memory.
                public final class \(type)Storage: LogStorage {
                    /// The entries of the file, which are read from memory.
                    private let log: MemoryStorage
                    private let file: RecordFile

                    /// Reads the whole file.
                    public init(in directory: String, context: StorageContext) throws {
                        let log = MemoryStorage(keepsSnapshots: false)
                        file = try RecordFile(at: "\\(directory)/log") { record in
                            try log.commit([StorageBatch](decoding: record))
                            context.progressed()
                        }
                        self.log = log
                    }

                    /// A storage in a directory that is locked, checked and marked by the framework.
                    public static func provider(in directory: String) -> StorageProvider {
                        .durable(in: directory, named: "\(name)") { try \(type)Storage(in: $0, context: $1) }
                    }

                    public func recover() throws -> RecoveredLog { try log.recover() }

                    public func commit(_ batches: [StorageBatch]) throws {
                        // Before anything is written: an invalid commit must leave no trace.
                        try log.check(batches)
                        // One record, so that a crash leaves all of the commit or nothing.
                        try file.append(batches.encoded())
                        try log.commit(batches)
                        if batches.contains(where: { $0.purgeThrough != nil }) { removePurgedEntries() }
                    }

                    public func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
                        try log.entries(in: range, maxBytes: maxBytes)
                    }

                    public func close() { file.close() }

                    /// Replaces the file by a smaller one when most of it is no longer needed.
                    private func removePurgedEntries() {
                        let content = log.content
                        guard file.size > content.reduce(1 << 20, { $0 + 2 * $1.entries.byteCount }) else { return }
                        // The commit is durable even if this fails. The next commit then throws.
                        try? file.replace(with: content.lazy.map { [$0].encoded() })
                    }
                }

                """,
            test: """
                import RaftCore
                import RaftTesting
                import Testing
                import \(type)Plugin

                #if os(Linux)
                import RaftCrashRecorder
                #endif

                @Test("The storage passes the conformance suite, also when it is killed or fails at any system call")
                func conformance() async throws {
                    var options = StorageConformanceOptions()
                    #if os(Linux)
                    options.recorder = .systemCalls
                    #else
                    options.recorder = nil  // The checks that need it are skipped.
                    #endif
                    let suite = StorageConformance(options: options) { directory in
                        try \(type)Storage.provider(in: directory).open(StorageContext(node: 1, clusterName: "test"))
                    }
                    try await suite.check().requireConformance()
                }

                """,
            daemon: """
                import RaftdModules
                import \(type)Plugin

                /// A `raftd` that can also keep its log in a `\(type)Storage`.
                @main struct \(type)Daemon: Daemon {
                    static let name = "raftd"
                    static let modules = RaftModule.raftd + [
                        .storage("\(name)") { \(type)Storage.provider(in: try $0.dataDirectory()) }
                    ]
                }

                """,
            configuration: "storage: { module: \(name) }\n",
            commands: Self.keyValueCommands,
            adoption: "A node keeps the storage of its data directory. To change it, replace one member at a time\n"
                + "by a new one with `storage.module: \(name)`.")
    }

    /// For daemons with the key-value state machine.
    static let keyValueCommands = """
        swift run raftctl put message hello
        swift run raftctl get message
        """
}
