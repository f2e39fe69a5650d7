import RaftMembership

// Handles disks that have no room for entries (rule D4).
extension Driver {
    func probeDisk(_ bytes: Int) {
        guard storage.isInline else { return storage.writer.probe(bytes: bytes) }
        storage.writer.perform(probe: bytes)
    }

    /// Returns the error for proposals that were not appended because the disks of `nodes` are full.
    func withoutRoom(_ nodes: [NodeID]) -> RaftError {
        let names = nodes.map(\.description).joined(separator: ", ")
        return RaftError(
            .diskFull,
            nodes.count == 1
                ? "nothing was appended: the disk of node \(names) is full; free space there, and writes go on by "
                    + "themselves"
                : "nothing was appended: the disks of nodes \(names) are full; free space there, and writes go on by "
                    + "themselves")
    }

    /// The error for proposals whose outcome this node can no longer determine.
    var abandoned: RaftError {
        let disk = "the disk of node \(engine.member.id)"
        let why =
            engine.role != .leader
            ? "leadership was lost" : engine.room.isFull ? "\(disk) was full" : "\(disk) did not finish a write"
        return RaftError(.unknown, "\(why) before the command was committed: it may or may not be applied")
    }
}
