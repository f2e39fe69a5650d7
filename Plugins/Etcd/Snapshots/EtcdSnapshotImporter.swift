#if Etcd
public import RaftCore
import RaftFiles

/// An importer that turns a file of `etcdctl snapshot save` into the state of the key-value store.
///
/// A daemon with the module `etcd` already uses it. A server that embeds the store adds it to
/// `RaftRecovery.importers`. The keys must fit in memory, but the values need not.
public struct EtcdSnapshotImporter: StateImporter {
    /// Creates the importer.
    public init() {}

    /// Returns whether a file is a bbolt database, as a snapshot of etcd is.
    public func canImport(_ path: String) -> Bool { (try? BoltReader.recognizes(File(opening: path))) ?? false }

    /// Verifies a snapshot of etcd, and returns its keys, leases, users and roles, with a summary and warnings.
    /// - Throws: `StorageError` that names the corruption, or everything that the store cannot hold.
    public func importedState(from path: String, at wallClock: Duration) throws -> ImportedState {
        guard let imported = try SnapshotImport.read(path, at: wallClock) else {
            throw StorageError(.foreign, "\(path) is not a snapshot of etcd: use a file of 'etcdctl snapshot save'")
        }
        return imported
    }
}
#endif
