package import RaftMembership

// Compares the data that a node finds with the mark that it left (rule M10).
extension NodeMark {
    /// Returns what is missing in `recovered`, the data of node `node`, compared with this mark; nil if nothing is. The
    /// mark is never ahead of the data, even after a crash, so missing data was taken away.
    /// - Parameters:
    ///   - location: The location of the mark, for the message.
    ///   - data: The data directory, for the message.
    package func objection(
        to recovered: RecoveredGroup, of node: NodeID, location: String, data: String? = nil
    ) -> StorageError? {
        guard member.id == node else {
            return StorageError(
                .foreign,
                "the mark \(location) belongs to node \(member.id), this is node \(node): "
                    + "give each node a mark of its own")
        }
        guard let found = recovered.hardState else {
            // A log without a hard state is damaged, and is reported as such.
            return recovered.terms.last == .zero && recovered.damage == nil ? whenEmpty(location, data) : nil
        }
        // The caller reports data of another node, because it knows the location.
        guard found.member.id == node else { return nil }
        guard let difference = difference(to: found, recovered) else { return nil }
        return StorageError(
            .amnesiac,
            "\(difference) (mark \(location): \(self)): \(Self.consequence); "
                + Self.wayToBeginAnew(data: data, mark: location))
    }

    private func whenEmpty(_ location: String, _ data: String?) -> StorageError {
        let what =
            "the data directory is empty, but this node has run before as incarnation \(member.incarnation) "
            + "(mark \(location): \(self))"
        let way = Self.wayToBeginAnew(data: data, mark: location)
        guard cluster != nil else {
            return StorageError(
                .amnesiac,
                "\(what): it belonged to no cluster then; put the old directory back if it still exists; \(way)")
        }
        return StorageError(.amnesiac, "\(what): \(Self.consequence); \(way)")
    }

    private func difference(to found: HardState, _ recovered: RecoveredGroup) -> String? {
        // A later incarnation gets its own mark once it is in a configuration.
        if found.member.incarnation > member.incarnation { return nil }
        guard found.member.incarnation == member.incarnation else {
            return "the data is of incarnation \(found.member.incarnation), but this node last ran as incarnation "
                + "\(member.incarnation): this is other data, or a copy"
        }
        if let cluster, found.cluster != cluster {
            guard let other = found.cluster else {
                return "the data is older than it was: it belongs to no cluster, but this node had joined \(cluster)"
            }
            return "the data belongs to cluster \(other), but this node last ran in cluster \(cluster)"
        }
        guard found.startCounter >= startCounter else {
            return
                "the data is older than it was: it counts \(found.startCounter) starts, this node had \(startCounter)"
        }
        guard found.term >= term else {
            return "the data is older than it was: it ends in term \(found.term), but this node had entered \(term)"
        }
        if found.term == term, let votedFor, found.votedFor != votedFor {
            return "the data is older than it was: it lacks the vote for node \(votedFor.id) in term \(term)"
        }
        // Entries that a snapshot covers are not missing.
        if !recovered.mayHold(last) {
            return
                "the data is older than it was: its log ends at \(recovered.terms.last), but entry \(last) was durable"
        }
        return nil
    }

    /// Returns the instructions for giving up the old data and starting over.
    static func wayToBeginAnew(data: String?, mark: String) -> String {
        "to start as a new node, delete both \(data ?? "its data") and \(mark)"
    }

    /// The consequences of missing data, and what to do.
    static let consequence =
        "this node may have given votes or confirmed entries that it no longer has, so it cannot rejoin the cluster as "
        + "the same member; put back its latest data if that still exists"
}
