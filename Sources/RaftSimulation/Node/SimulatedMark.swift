import RaftCore
import RaftMembership
import RaftMemory

/// The mark of one node, as one process writes it. A crash may happen before any write.
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedMark: MarkStore, @unchecked Sendable {
    private let process: SimulatedProcess

    init(process: SimulatedProcess) { self.process = process }

    var location: String { process.node.mark.location }

    func read() throws -> NodeMark? { try process.node.mark.read() }

    func write(_ mark: NodeMark) throws {
        // The last writes of a dying process may reach the disk, but not its mark.
        // The caller holds the lock of the mark, so a commit that needs it cannot run during this crash.
        guard process.storage?.survivors == nil, process.passesBoundary(mayKeepWrites: false) else {
            throw StorageError(.io, "the process is dead")
        }
        try process.node.mark.write(mark)
    }
}
