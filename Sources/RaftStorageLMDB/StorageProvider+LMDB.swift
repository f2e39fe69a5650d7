public import RaftCore
import RaftFiles
public import RaftTracing

extension StorageProvider {
    /// Stores the log in an LMDB environment in `directory`. The directory belongs to this node; it is created if
    /// missing.
    ///
    /// ```swift
    /// let raft = try await Raft.start(Counter(), as: 1, storage: .lmdb(at: "counter/1"), …)
    /// ```
    ///
    /// - Parameters:
    ///   - directory: The path of the directory.
    ///   - mark: The path of the node's mark, which shows at the next start whether data was lost (rule M10). Put it on
    ///     a different disk from the data if possible. Its directory must exist. When nil, `DIRECTORY.mark`.
    ///   - tracer: The tracer for the events of the storage. When nil, the node's tracer.
    ///   - options: The amount of disk space to preallocate.
    public static func lmdb(
        at directory: String, mark: String? = nil, tracer: RaftTracer? = nil, options: LMDBOptions = LMDBOptions()
    ) -> StorageProvider {
        let inner = durable(in: directory, named: "lmdb", mark: mark) { directory, context in
            let lmdb = try LMDBStorage(
                in: DataDirectory(directory), context: context, tracer: tracer ?? context.tracer, options: options)
            return try WriteAheadLogStorage.open(lmdb, options: options)
        }
        var provider = StorageProvider(mark: inner.mark) { context in
            // Before the directory is claimed for this storage, so that it stays free for another one.
            try LMDBVersion.loaded.check()
            return try inner.open(context)
        }
        provider.directory = inner.directory
        provider.preview = { context in
            try LMDBVersion.loaded.check()
            let directory = DataDirectory(directory)
            try directory.checkStorage(is: "lmdb")
            return try directory.previewLog(for: context).map { ($0, directory.path) }
        }
        return provider
    }
}
