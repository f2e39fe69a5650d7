import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftSupervisor

/// The calls of a node that `SupervisorRunner` makes, for any state machine.
protocol SupervisedNode: Sendable {
    var host: NodeHost { get }
    func perform(_ action: Supervisor.NodeAction, post: @escaping @Sendable (Supervisor.Input) -> Void)
    func send(report: [UInt8], to nodes: [NodeID])
    func status() async -> RaftStatus
    func metrics(completion: @escaping @Sendable (RaftMetrics) -> Void)
    func setStateAside(foundAt index: LogIndex) async
    func identifyExecutable()
    func requireCommand(at index: LogIndex) async -> Result<Supervisor.Reply, RaftError>
}

extension Raft: SupervisedNode {
    /// Tells the node the checksum of its executable, which takes some milliseconds to read.
    func identifyExecutable() {
        guard let executable = File.checksumOfExecutable else { return }
        identify(executable: executable, hasChanged: crashes.hasInheritedState)
    }

    func requireCommand(at index: LogIndex) async -> Result<Supervisor.Reply, RaftError> {
        do {
            let page = try await OfferedEntries().page(from: index, of: self)
            guard page.entries.isEmpty || page.entries.kind(at: 0) != .command else { return .success(.done) }
        } catch {
            return .failure(error)
        }
        return .failure(
            RaftError(.changeRejected, "entry \(index) is not a committed command, so it cannot be skipped"))
    }
}
