public import RaftCore
public import RaftMembership

/// The calls that operate a cluster. An embedded `Raft` node and a ``RaftClient`` both have them, so a tool works with
/// either.
///
/// A client finds the leader, whereas a node that does not lead throws `notLeader` for the calls that need it. The
/// module `RaftService` makes `Raft` conform, and the functions of `Raft` describe each call and its errors.
public protocol ClusterOperations: Sendable {
    /// Returns the present state of one node.
    func status() async throws(RaftError) -> RaftStatus

    /// Returns the configuration that one node knows.
    func members() async throws(RaftError) -> Membership

    /// Returns the metrics of one node, in the text format of Prometheus, version 0.0.4.
    func metricsText() async throws(RaftError) -> String

    /// Forms a cluster of exactly these members (rule M9), and returns its identity.
    @discardableResult
    func bootstrap(_ members: [NodeID: String]) async throws(RaftError) -> ClusterID

    /// Adds, promotes, demotes and removes members in one change (§6), and returns the committed configuration.
    /// - Parameter expected: The position of the configuration on which you decided; nil for any.
    @discardableResult
    func change(
        _ changes: [MembershipChange], ifMembershipIs expected: LogID?
    ) async throws(RaftError) -> LoggedMembership

    /// Hands leadership over to `target`, or to the best voter if that is nil, and returns the new leader.
    @discardableResult
    func transferLeadership(to target: NodeID?) async throws(RaftError) -> NodeID

    /// Takes a snapshot of everything that one node has applied.
    @discardableResult
    func snapshot() async throws(RaftError) -> Snapshot

    /// Takes a snapshot on one node, removes the entries that it covers, and returns the last of them.
    @discardableResult
    func compact() async throws(RaftError) -> LogIndex

    /// Returns a backup that is as fresh as `guarantee` says. `write(to:)` of `RaftBackups` makes the file.
    func backup(_ guarantee: ReadGuarantee) async throws(RaftError) -> RaftBackup

    /// Begins the switch to another library of the state machine, such as `SQLite 3.45.1` (rule C17).
    func switchLibrary(to library: String) async throws(RaftError)

    /// Takes back a switch of the library that has not ended.
    func cancelLibrarySwitch() async throws(RaftError)
}

extension RaftClient: ClusterOperations {}
