import RaftCore
import RaftFiles
import RaftMembership

// Settings that the node's data overrules. Nothing here locks or changes a file, so the node may run meanwhile.
extension NodeSettings {
    /// Checks that the data directory, if there is one, has the chosen storage.
    func checkStorage(_ storage: StorageProvider) throws(SettingsProblem) {
        guard let directory = storage.directory else { return }
        do {
            try DataDirectory(directory.path).checkStorage(is: directory.storageName)
        } catch {
            // A file that cannot be read is no mistake in the settings. Opening the storage reports it.
            guard let mismatch = error as? StorageError, mismatch.code == .foreign else { return }
            throw SettingsProblem("storage.module", mismatch.message)
        }
    }

    /// Checks that the data directory, if there is one, belongs to this node. A start checks that under the lock.
    func checkOwner() throws(SettingsError) {
        guard storageModule != "memory", let path = dataDirectory else { return }
        let directory = DataDirectory(path)
        guard let owner = try? DirectoryOwner(of: directory) else { return }
        do {
            try owner.check(isNode: hasAutomaticID ? owner.node : id, of: cluster, in: directory)
        } catch {
            throw settings.error(SettingsProblem(owner.clusterName == cluster ? "node.id" : "cluster", "\(error)"))
        }
    }
}
