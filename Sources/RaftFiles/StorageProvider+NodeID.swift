public import RaftCore
public import RaftMembership

extension StorageProvider {
    /// Returns the id of the node that owns this storage, or a random id if the storage is new.
    ///
    /// ```swift
    /// let raft = try await Raft.start(Counter(), as: storage.automaticNodeID(), storage: storage, …)
    /// ```
    ///
    /// Use it with the autopilot on hosts without ordinals. A new id is at least 2^32 and below 2^53, and is stored
    /// when the node starts. If only the node's mark is left, the node keeps its id, and rejoins as one that has lost
    /// its data (rule M10). The function reads two small files, and writes nothing.
    ///
    /// - Throws: `StorageError` if the owner of the data directory or the mark cannot be read.
    public func automaticNodeID() throws -> NodeID {
        if let directory, let owner = try DirectoryOwner(of: DataDirectory(directory.path)) { return owner.node }
        do {
            if let mark = try mark?.read() { return mark.member.id }
        } catch let error as StorageError where error.code == .corrupt {
            // A corrupt mark counts as none, and the start reports it.
        }
        return .automatic(random: .random(in: 0 ... .max))
    }
}
