public import RaftCore

extension StorageProvider {
    /// Opens your own storage in a data directory.
    ///
    /// ```swift
    /// storage: .durable(in: "data/1", named: "mine") { directory, context in try MyStorage(in: directory) }
    /// ```
    ///
    /// The directory belongs to this node. It is created if missing, locked while the node runs, and rejected if it
    /// belongs to another node, cluster or storage. The node stops if the directory is removed. Snapshot bodies are
    /// kept there as files. A mark beside the directory shows at the next start whether data was lost (rule M10).
    ///
    /// - Parameters:
    ///   - directory: The path of the directory.
    ///   - name: The name of this kind of storage, which the directory records: 1 to 64 letters, digits, hyphens and
    ///     underscores. In a daemon, use the name of the module, so that `recover` finds it for other survivors.
    ///   - mark: The path of the mark. Put it on a different disk from the data if possible. Its directory must exist.
    ///     When nil, `DIRECTORY.mark`.
    ///   - open: Opens the storage when the node starts. May block. The storage must not use the file names `LOCK`,
    ///     `OWNER`, `STORAGE`, `CRASHES`, `CHECKPOINT`, `PEERS` and `ARCHIVER`, nor names that begin with
    ///     `snapshot-`.
    public static func durable(
        in directory: String, named name: String, mark: String? = nil,
        open: @escaping @Sendable (_ directory: String, _ context: StorageContext) throws -> any LogStorage
    ) -> StorageProvider {
        let mark = mark.map { FileMarkStore(at: $0) } ?? FileMarkStore(beside: directory)
        var provider = StorageProvider(mark: mark) { context in
            // Opening may write, so the mark of a later release comes first. The recovery reports its other errors.
            do { _ = try mark.read() } catch let error as StorageError where error.code == .tooNew { throw error } catch
            {}
            return try DirectoryStorage(DataDirectory(directory), named: name, context, open: open)
        }
        provider.directory = Directory(path: directory) { durable(in: $0, named: name, open: open) }
        provider.directory?.storageName = name
        return provider
    }
}
