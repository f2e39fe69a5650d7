import RaftMembership
import Synchronization

/// A snapshot of a state on disk whose body is in no file, for a backup (rule S11).
///
/// A backup begins with the size and the checksum of its body. So the view is written twice: once to learn them, and
/// once for the reader. It keeps an old commit of the database, so release it soon.
package final class StateCopy: Sendable {
    package let snapshot: Snapshot
    /// The view, which one thread at a time writes.
    private let view: Mutex<any SnapshotView>
    private let record: [UInt8]
    private let slot: BackupSlot

    /// Reads the whole state, which blocks.
    fileprivate init(of state: StateView, as position: Snapshot, slot: BackupSlot) throws {
        let record = state.sessions.encode()
        snapshot = try SnapshotBody.encode(state.machine, record: record, as: position) { _ in }
        view = Mutex(state.machine)
        self.record = record
        self.slot = slot
    }

    /// Passes the body to `output`, in pieces. Blocks.
    package func write(to output: (UnsafeRawBufferPointer) throws -> Void) throws {
        let position = Snapshot(last: snapshot.last, cluster: snapshot.cluster, configuration: snapshot.configuration)
        let written = try view.withLock { try SnapshotBody.encode($0, record: record, as: position, to: output) }
        guard written == snapshot else {
            throw StorageError(.misuse, "a `SnapshotView` must write the same bytes each time, but this one did not")
        }
    }
}

/// A call for a view of a state on disk, with the description of its snapshot.
struct CopyRequest: Sendable {
    let completion: @Sendable (Result<(StateView, Snapshot), RaftError>) -> Void
    /// Whether a state machine that has halted for now may answer (rule C13).
    private(set) var acceptsHalt = false
    /// The configurations that may be in effect at the view's entry, oldest first.
    private var configurations: [LoggedMembership] = []

    init(_ completion: @escaping @Sendable (Result<(StateView, Snapshot), RaftError>) -> Void) {
        self.completion = completion
    }

    /// Returns the request for the applier; nil if the call has failed.
    func admitted(by engine: RaftEngine) -> CopyRequest? {
        if engine.isWitness {
            completion(.failure(.noStateToBackUp(engine.member.id)))
            return nil
        }
        if engine.isRestorePending {
            let message = "the restore of node \(engine.member.id) is pending: see its status"
            completion(.failure(RaftError(.notFormed, message)))
            return nil
        }
        if let halt = engine.halt, !engine.isCopyableWhileHalted {
            completion(.failure(RaftError(.snapshotFailed, RaftEngine.noSnapshot(since: halt))))
            return nil
        }
        var request = self
        request.acceptsHalt = engine.halt != nil
        request.configurations = engine.configurations.all
        // The members may have changed since the halt. A restore does not use them.
        if request.acceptsHalt, let older = engine.snapshots.newest?.configuration {
            request.configurations.insert(older, at: 0)
        }
        return request
    }

    /// Ends the call with a view of the last commit. Called on the applier's queue.
    /// - Parameter isReadable: Whether the state machine has a state that may be read.
    func end(in state: ApplierState, isReadable: Bool, view: () throws -> (any SnapshotView)?) {
        do {
            guard isReadable, !state.isWitness, let cluster = state.replicated.cluster,
                let logged = configurations.last(where: { $0.id.index <= state.applied }),
                logged.membership.machineVersion == state.version, !logged.membership.isEmpty
            else { throw StorageError(.missing, "it is not available now; try again, or ask another node") }
            guard let view = try view() else { throw StorageError(.misuse, "it does not support snapshots") }
            let snapshot = Snapshot(last: state.replicated.last, cluster: cluster, configuration: logged)
            completion(.success((StateView(machine: view, sessions: state.sessions, applied: state.applied), snapshot)))
        } catch {
            completion(.failure(.notCopied(error)))
        }
    }
}

extension Raft {
    /// Makes a copy of what a state on disk has applied. The callback runs on any queue, and must not block.
    func copyState(completion: @escaping @Sendable (Result<StateCopy, RaftError>) -> Void) {
        let slot: BackupSlot
        do { slot = try BackupSlot(in: openBackups) } catch { return completion(.failure(error)) }
        let request = CopyRequest { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let (view, position)):
                let queue = makeSnapshotQueue()
                queue.schedule(
                    ClosureJob {
                        let copy = Result { try StateCopy(of: view, as: position, slot: slot) }
                        completion(copy.mapError(RaftError.notCopied))
                    })
                queue.stop()
            }
        }
        host.mailbox.post(.copy(request))
    }
}

extension RaftError {
    static func noStateToBackUp(_ node: NodeID, leader: LeaderHint? = nil) -> RaftError {
        RaftError(
            .unconfirmed, "node \(node) is a witness and has no state to back up: ask another node", leader: leader)
    }

    package static func notCopied(_ error: any Error) -> RaftError {
        RaftError(.snapshotFailed, "the state of this node cannot be copied: \(error)")
    }
}
