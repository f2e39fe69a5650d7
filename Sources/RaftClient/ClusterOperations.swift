public import RaftCore
public import RaftMembership

/// The administrative operations of a cluster. An embedded `Raft` node and a ``RaftClient`` both provide them, so a
/// tool works with either.
///
/// A client finds the leader, whereas a node that is not the leader throws `notLeader` for the calls that need it. The
/// module `RaftService` makes `Raft` conform, and the functions of `Raft` describe each call and its errors.
public protocol ClusterOperations: Sendable {
    /// Returns the current status of one node.
    func status() async throws(RaftError) -> RaftStatus

    /// Returns the membership configuration known to one node.
    func members() async throws(RaftError) -> Membership

    /// Returns the metrics of one node, in the text format of Prometheus, version 0.0.4.
    func metricsText() async throws(RaftError) -> String

    /// Forms a cluster of exactly these members (rule M9), and returns its identity.
    @discardableResult
    func bootstrap(_ members: [NodeID: String]) async throws(RaftError) -> ClusterID

    /// Adds, promotes, demotes and removes members in one change (§6), and returns the committed configuration.
    /// - Parameter expected: The log position of the configuration that the change is based on; nil for any.
    @discardableResult
    func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID?
    ) async throws(RaftError) -> LoggedMembership

    /// Transfers leadership to `target`, or to the best voter if that is nil, and returns the new leader.
    @discardableResult
    func transferLeadership(to target: NodeID?) async throws(RaftError) -> NodeID

    /// Takes a snapshot of everything that one node has applied.
    @discardableResult
    func snapshot() async throws(RaftError) -> Snapshot

    /// Takes a snapshot on one node, removes the entries that it covers, and returns the last of them.
    @discardableResult
    func compact() async throws(RaftError) -> LogIndex

    /// Returns a backup that is as fresh as `guarantee` says. `write(to:)` of `RaftBackups` writes the file.
    func backup(_ guarantee: ReadGuarantee) async throws(RaftError) -> RaftBackup

    /// Starts the switch to another library of the state machine, such as `SQLite 3.45.1` (rule C17).
    func switchLibrary(to library: String) async throws(RaftError)

    /// Cancels a library switch that has not completed.
    func cancelLibrarySwitch() async throws(RaftError)
}

extension RaftClient: ClusterOperations {}
