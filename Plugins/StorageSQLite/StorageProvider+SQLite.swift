#if SQLite
public import RaftCore
import RaftFiles
public import RaftTracing

extension StorageProvider {
    /// Stores the log in an SQLite database in `directory`. The directory belongs to this node; it is created if
    /// missing.
    ///
    /// ```swift
    /// let raft = try await Raft.start(Counter(), as: 1, storage: .sqlite(at: "counter/1"), …)
    /// ```
    ///
    /// - Parameters:
    ///   - directory: The path of the directory.
    ///   - mark: The path of the node's mark, which shows at the next start whether data was lost (rule M10). Put it on
    ///     a different disk from the data if possible. Its directory must exist. When nil, `DIRECTORY.mark`.
    ///   - tracer: The tracer for the events of the storage. When nil, the node's tracer.
    ///   - reserve: The bytes that are preallocated for the database, and again for its write-ahead log, so that a full
    ///     disk still has space for votes and purges (rule D4). The storage uses at most a 32nd of the file system, and
    ///     at least 256 KiB.
    public static func sqlite(
        at directory: String, mark: String? = nil, tracer: RaftTracer? = nil, reserve: Int = 16 << 20
    ) -> StorageProvider {
        durable(in: directory, named: "sqlite", mark: mark) { directory, context in
            try SQLiteStorage(in: directory, context: context, tracer: tracer ?? context.tracer, reserve: reserve)
        }
    }
}
#endif
