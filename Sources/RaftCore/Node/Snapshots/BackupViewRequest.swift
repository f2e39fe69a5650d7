import RaftMembership

/// A request for a view of an on-disk state or a halted one, with the metadata of its snapshot.
struct BackupViewRequest: Sendable {
    let completion: @Sendable (Result<(StateView, Snapshot), RaftError>) -> Void
    /// Whether a state machine that has halted may answer (rules C11, C13).
    private(set) var acceptsHalt = false
    /// The configurations that may be in effect at the view's entry, oldest first.
    private var configurations: [LoggedMembership] = []
    /// The last applied entry of a state in memory, which does not know the term.
    private var position: LogID?

    init(_ completion: @escaping @Sendable (Result<(StateView, Snapshot), RaftError>) -> Void) {
        self.completion = completion
    }

    /// Returns the request for the applier; nil if the call has failed.
    func admitted(by engine: RaftEngine) -> BackupViewRequest? {
        if engine.isRestorePending {
            let message = "the restore of node \(engine.member.id) is pending: see its status"
            completion(.failure(RaftError(.notFormed, message)))
            return nil
        }
        if let halt = engine.halt, !engine.canSnapshotWhileHalted, !halt.cause.isAtEntry {
            completion(.failure(RaftError(.snapshotFailed, RaftEngine.noSnapshot(since: halt))))
            return nil
        }
        var request = self
        request.acceptsHalt = engine.halt != nil
        request.configurations = engine.configurations.all
        if !engine.snapshots.isStored {
            let term = engine.log.terms.term(at: engine.appliedIndex)
            request.position = term.map { LogID(term: $0, index: engine.appliedIndex) } ?? .zero
        }
        return request
    }

    private func configuration(at last: LogID, version: Int) -> LoggedMembership? {
        if let logged = configurations.last(where: { $0.id.index <= last.index }) { return logged }
        // The configuration has changed since the halt. A restore needs only its version to match the state.
        guard acceptsHalt, var membership = configurations.first?.membership else { return nil }
        membership.versions.machine = version
        return LoggedMembership(id: last, membership: membership)
    }

    /// Completes the call with a view of the last commit. Called on the applier's queue.
    /// - Parameter isReadable: Whether the state machine has a state that may be read.
    func end(in state: ApplierState, isReadable: Bool, view: () throws -> (any SnapshotView)?) {
        let last = position ?? state.replicated.last
        do {
            guard isReadable || position == nil else {
                throw StorageError(
                    .missing,
                    "the failed command may have changed a part of it; ask another node, or run raftctl skip-entry "
                        + "\(state.applied.next) --prepare and restart this one")
            }
            guard isReadable, last.index == state.applied, let cluster = state.replicated.cluster,
                let logged = configuration(at: last, version: state.version),
                logged.membership.machineVersion == state.version, !logged.membership.isEmpty
            else { throw StorageError(.missing, "it is not available now; retry, or ask another node") }
            guard let view = try view() else { throw StorageError(.misuse, "it does not support snapshots") }
            let snapshot = Snapshot(last: last, cluster: cluster, configuration: logged)
            completion(.success((StateView(machine: view, sessions: state.sessions, applied: state.applied), snapshot)))
        } catch {
            completion(.failure(.snapshotUnavailable(error)))
        }
    }
}

extension RaftError {
    package static func snapshotUnavailable(_ error: any Error) -> RaftError {
        RaftError(.snapshotFailed, "no snapshot of this node's state can be taken: \(error)")
    }
}
