import RaftCore
import RaftFiles
import RaftMembership
import RaftTracing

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

    /// Checks that the node does not leave its data behind under a name with stray characters.
    func checkForStrayData(from folder: SettingsFolder) throws(SettingsError) {
        for key in settings.table.keys {
            guard let entry = settings.entry(key.name), case .text(let path) = entry.value.content,
                key.type.path(path) != nil
            else { continue }
            // While the setting has such characters, even data at the clean path may be outdated.
            let isNew = key.name == "node.data" && (try? DirectoryOwner(of: DataDirectory(path))) == nil
            guard isNew || entry.wasTrimmed, let stray = StrayPath.find(for: path, from: folder) else { continue }
            throw SettingsError(
                key: key.name, at: entry.origin,
                "is \(path), but there is data in “\(EscapedText.line(stray))”, whose name has stray characters: if it "
                    + "is this node's, rename it to \(path), and likewise a .mark beside it; otherwise move it away")
        }
    }

    /// Checks that the data directory and `node.mark` belong to this node, if they exist. A start checks that under the
    /// lock.
    func checkOwner() throws(SettingsError) {
        guard storageModule != "memory" else { return }
        try checkOwnerOfData()
        guard !hasAutomaticID, let mark, let found = try? FileMarkStore(at: mark).read(), found.member.id != id else {
            return
        }
        let message = "\(mark) belongs to node \(found.member.id), this is node \(id): give each node a mark of its own"
        throw settings.error(SettingsProblem("node.mark", message))
    }

    private func checkOwnerOfData() throws(SettingsError) {
        guard let path = dataDirectory else { return }
        let directory = DataDirectory(path)
        guard let owner = try? DirectoryOwner(of: directory) else { return }
        do {
            try owner.check(isNode: hasAutomaticID ? owner.node : id, of: cluster, in: directory)
        } catch {
            throw settings.error(SettingsProblem(owner.clusterName == cluster ? "node.id" : "cluster", "\(error)"))
        }
    }

    /// Returns remarks on the members and addresses in the settings that differ from the cluster's configuration.
    ///
    /// Only a node that is listed in vain is a warning. The other differences also remain after a change by `raftctl`.
    func makeHints(comparedWith membership: Membership) -> [SettingsHint] {
        var hints: [SettingsHint] = []
        func add(_ key: String, isIgnored: Bool = false, _ message: String) {
            hints.append(SettingsHint(key: key, origin: settings.origin(key), isIgnored: isIgnored, message: message))
        }
        func nodes(_ ids: [NodeID]) -> String {
            (ids.count == 1 ? "node " : "nodes ") + ids.map(\.description).joined(separator: ", ")
        }
        let strangers = members.filter { membership.slot(of: $0.id) == nil }
        if let first = strangers.first {
            add(
                "members", isIgnored: true,
                "does not add \(nodes(strangers.map(\.id))) to a cluster that exists: run raftctl member add \(first)"
                    + (strangers.count == 1 ? "" : " and so on") + ", or shorten the list")
        }
        let listed = Set(members.map(\.id))
        let unlisted = membership.members.map(\.member.id).filter { !listed.contains($0) }
        if !members.isEmpty, let first = unlisted.first {
            add(
                "members",
                "lacks \(nodes(unlisted)), which the cluster has: extend the list; only raftctl member remove "
                    + "\(first) would remove a member")
        }
        // With discovery, nodes record their addresses themselves.
        guard discoveryModule == nil else { return hints }
        for record in membership.members {
            let node = record.member.id
            let isAdvertised = node == id && settings.isSet("transport.advertise")
            let given = isAdvertised ? advertise : members.filter { $0.id == node }.map(\.address)
            guard let address = given.first, !given.contains(where: { record.addresses.contains($0) }) else { continue }
            add(
                isAdvertised ? "transport.advertise" : "members",
                "\(address) is not used while node \(node) answers at its recorded address, "
                    + "\(record.addresses.joined(separator: ", ")): to move it now, run raftctl member address "
                    + "\(node)=\(address)")
        }
        return hints
    }
}
