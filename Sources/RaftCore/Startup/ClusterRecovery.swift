package import RaftMembership
import Synchronization

/// Turns the data of one stopped node into a new cluster with this node as its only member (rule Q1). Use it when a
/// quorum is lost for good, or to restore a backup. `RaftRecovery` is its public interface.
///
/// The new cluster has a new identity and the node a new incarnation, so that members of the old cluster do not talk to
/// it. The new log begins with a snapshot. It contains old entries only if a durable state machine has not applied them
/// yet. Position, configuration, identity and log change in one commit.
/// After a crash the data belongs either to the old cluster or to the new one, and both can start.
///
/// The storage is open in this process from `init` to `close`. Calls block as long as the disk and the state machine
/// do. Make one call at a time.
package final class ClusterRecovery {
    /// The identity, the addresses and the time of the new cluster.
    package struct Beginning: Hashable, Sendable {
        /// The new cluster's identity. The caller draws it at random.
        package var cluster: ClusterID
        /// The addresses at which others will reach the node. If empty, the ones in the old configuration are kept.
        package var addresses: [String]
        /// The time since 1970, for the state machine.
        package var wallClock: Duration

        package init(cluster: ClusterID, addresses: [String] = [], wallClock: Duration) {
            self.cluster = cluster
            self.wallClock = wallClock
            self.addresses = addresses
        }
    }

    package let node: NodeID
    /// The verified data of the node, up to the first damaged entry if there is one.
    package let found: RecoveredGroup
    /// The difference between the data and the node's mark (rule M10); nil if there is none.
    package let amnesia: StorageError?
    let storage: any LogStorage
    private let mark: (any MarkStore)?
    /// The latest incarnation in the mark.
    private let marked: Incarnation

    /// Opens the storage of a stopped node and verifies the data.
    /// - Throws: `StorageError`: `locked` while a node uses it, `foreign`, `damaged`, `tooNew`, `io`.
    package init(of provider: StorageProvider, node: NodeID, cluster name: String) throws {
        self.node = node
        mark = provider.mark
        var context = StorageContext(node: node, clusterName: name)
        context.isSalvaging = true
        storage = try provider.open(context)
        do {
            found = try storage.recover(.first)
            (amnesia, marked) = try Self.amnesia(found, of: node, mark, data: storage.place?.path)
        } catch {
            storage.close()
            throw error
        }
    }

    private static func amnesia(
        _ found: RecoveredGroup, of node: NodeID, _ store: (any MarkStore)?, data: String?
    ) throws -> (StorageError?, Incarnation) {
        do {
            guard let store, let mark = try store.read() else { return (nil, .unknown) }
            let objection = mark.objection(to: found, of: node, location: store.location, data: data)
            if let objection, objection.code != .amnesiac { throw objection }
            return (objection, mark.member.incarnation)
        } catch let error as StorageError where error.code == .damaged {
            // A damaged mark proves nothing.
            return (nil, .unknown)
        }
    }

    package func close() { storage.close() }

    /// The last configuration in the data, committed or not.
    package var configuration: LoggedMembership? { found.configurations.last ?? found.snapshot?.configuration }

    // MARK: The two ways

    /// Starts a new cluster with everything that this node has. That includes uncommitted entries, because some of them
    /// may have been acknowledged.
    /// - Parameters:
    ///   - machine: The state machine in its initial state. All entries are applied to it, unless it is durable.
    ///   - acceptingDamage: Whether to continue if entries are damaged or commits are lost. Only the entries before
    ///     the first such place are then used.
    /// - Returns: The first snapshot of the new cluster.
    /// - Throws: `StorageError`. Nothing was changed then, unless the message says so.
    @discardableResult
    package func recover(
        _ machine: some StateMachine, as beginning: Beginning, acceptingDamage: Bool = false
    ) throws -> Snapshot {
        guard let hard = found.hardState, hard.cluster != nil, let before = configuration?.membership, !before.isEmpty
        else {
            throw StorageError(
                .misuse, "node \(node) never belonged to a cluster: there is nothing to recover; form a cluster")
        }
        guard found.snapshot?.copy ?? found.copy != .positions, before.kind(of: node) != .witness else {
            throw StorageError(
                .misuse,
                "node \(node) was a witness and has no state: recover a full member, or restore a backup (rule X4)")
        }
        if let damage = found.damage, !acceptingDamage {
            throw StorageError(.damaged, found.fault ?? "entries from \(damage.firstIndex) on are damaged")
        }
        if let reason = found.lostCommits, !acceptingDamage { throw StorageError(.damaged, reason) }
        let (state, applied) = try latestState(of: machine, at: beginning.wallClock)
        // The new position is also after the damaged entries, so that all of them are removed. The node's own term does
        // not count: the new cluster knows no votes, and a wrong message may have raised the term to the highest
        // possible one (rule V15).
        let end = LogID(
            term: max(found.terms.last.term, found.damage?.lastTerm ?? .zero),
            index: max(found.terms.last.index, found.damage?.lastIndex ?? .zero, applied))
        var snapshot = try first(after: end, before, as: beginning)
        var changes: [StorageBatch] = []
        if applied < found.terms.last.index {
            (snapshot, changes) = try keepEntries(after: applied, in: snapshot)
        }
        return try begin(snapshot, keeping: changes, startCounter: hard.startCounter) { writer in
            switch state {
            case .view(let view):
                try SnapshotBody.write(
                    view.machine, record: view.sessions.encode(), as: snapshot, to: writer, isCancelled: { false })
            case .snapshot(let old): try copy(old, from: try body(of: old), as: snapshot, to: writer)
            }
        }
    }

    /// Moves the first snapshot back to `applied`, so that the new cluster applies the later entries when it starts.
    /// - Returns: The snapshot, and the changes that make those entries part of the new cluster. Each configuration
    ///   keeps only its versions (rule C10).
    private func keepEntries(after applied: LogIndex, in first: Snapshot) throws -> (Snapshot, [StorageBatch]) {
        func renewed(_ old: LoggedMembership) throws -> Membership {
            let new = first.configuration.membership
            return try Membership(
                members: new.members, voters: [node], highestIncarnations: new.highestIncarnations,
                versions: old.membership.versions)
        }
        guard let term = found.terms.term(at: applied),
            let before = found.configurations.last(where: { $0.id.index <= applied }) ?? found.snapshot?.configuration
        else { throw StorageError(.damaged, "the log has no entry \(applied), or no configuration before it") }
        let position = LogID(term: term, index: applied)
        var changes = [StorageBatch(group: .first, truncateAfter: found.terms.last.index)]
        for old in found.configurations where old.id.index > applied {
            var builder = EntryBatchBuilder(firstIndex: old.id.index)
            let payload = ConfigurationPayload(cluster: first.cluster, membership: try renewed(old))
            builder.append(.configuration, term: old.id.term, payload: MembershipCodec.encode(payload))
            changes.append(StorageBatch(group: .first, repairs: builder.finish()))
        }
        let configuration = LoggedMembership(id: position, membership: try renewed(before))
        return (Snapshot(last: position, cluster: first.cluster, configuration: configuration), changes)
    }

    /// Starts a new cluster with the state of a backup. The node must not have any history.
    /// - Parameters:
    ///   - backup: The description of the backup's snapshot.
    ///   - body: The bytes of the snapshot.
    ///   - machine: The state machine in its initial state. It is restored from the backup, so that an unreadable
    ///     backup is refused here.
    /// - Returns: The first snapshot of the new cluster.
    /// - Throws: `StorageError`. Nothing was changed then, unless the message says so.
    @discardableResult
    package func restore(
        _ backup: Snapshot, from body: any SnapshotReader, into machine: some StateMachine, as beginning: Beginning
    ) throws -> Snapshot {
        let hard = found.hardState
        guard hard?.cluster == nil, found.terms.last == .zero, found.snapshot == nil, found.damage == nil,
            found.lostCommits == nil
        else {
            let cluster = hard?.cluster.map { " of cluster \($0)" } ?? ""
            throw StorageError(
                .foreign, "node \(node) has data\(cluster): a backup is restored into an empty directory only")
        }
        if let obstacle = MachineRelease(of: machine).obstacle(to: backup.configuration.membership) {
            throw StorageError(.tooNew, obstacle)
        }
        let snapshot = try first(after: backup.last, backup.configuration.membership, as: beginning)
        // The snapshot of a durable state machine may show only what it has stored, and nothing may be stored here.
        let isDurable = try (machine as? any DurableStateMachine)?.recoverDurableState() != nil
        var machine = machine
        var sessions: [UInt8] = []
        try SnapshotBody.readState(backup, from: body, isCancelled: { false }) { record, source in
            _ = try SessionTable(record: record)
            sessions = record
            try machine.restore(from: source)
        }
        if !isDurable { machine.beginNewCluster(at: beginning.wallClock) }
        return try begin(snapshot, startCounter: hard?.startCounter ?? 0) { writer in
            guard !isDurable, let view = try machine.snapshot() else {
                return try copy(backup, from: body, as: snapshot, to: writer)
            }
            return try SnapshotBody.write(view, record: sessions, as: snapshot, to: writer, isCancelled: { false })
        }
    }

    /// Writes the verified body of `old` as that of `snapshot`.
    /// - Returns: `snapshot` with its size and checksum.
    private func copy(
        _ old: Snapshot, from body: any SnapshotReader, as snapshot: Snapshot, to writer: any SnapshotWriter
    ) throws -> Snapshot {
        var whole = snapshot
        whole.size = old.size
        whole.checksum = old.checksum
        var offset: UInt64 = 0
        while offset < old.size {
            let bytes = try body.read(at: offset, count: Int(min(1 << 20, old.size - offset)))
            guard !bytes.isEmpty else { throw old.damaged }
            try bytes.withUnsafeBytes { try writer.append($0) }
            offset += UInt64(bytes.count)
        }
        try writer.finish(as: whole)
        return whole
    }

    // MARK: The beginning

    /// Returns the first snapshot of a cluster with only this node. Its configuration has its own position, in a new
    /// term after all old entries.
    private func first(after end: LogID, _ before: Membership, as beginning: Beginning) throws -> Snapshot {
        let position = LogID(term: end.term.next, index: end.index.next)
        let highest = max(
            before.highestIncarnations.first { $0.id == node }?.incarnation ?? .unknown,
            found.hardState?.member.incarnation ?? .unknown, marked)
        // The cluster's identity is random and unique.
        let incarnation = highest.next(random: beginning.cluster.low)
        guard position.term.rawValue < maximumWireValue, position.index.rawValue < maximumWireValue,
            incarnation > highest
        else {
            throw StorageError(.damaged, "the term, the index or the incarnation has reached its maximum at \(end)")
        }
        let known = before.members.first { $0.member.id == node }?.addresses ?? []
        let addresses = beginning.addresses.isEmpty ? known : beginning.addresses
        guard !addresses.isEmpty else {
            throw StorageError(
                .misuse, "node \(node) has no address: set the address at which other members will reach it")
        }
        let membership = try Membership(
            members: [
                Membership.Record(member: Member(id: node, incarnation: incarnation), addresses: addresses)
            ], voters: [node], highestIncarnations: before.highestIncarnations, versions: before.versions)
        return Snapshot(
            last: position, cluster: beginning.cluster,
            configuration: LoggedMembership(id: position, membership: membership))
    }

    /// Writes the snapshot's body, which is invalid until a commit names it; then makes one commit, and then updates
    /// the mark. Until that commit the old mark describes data that lacks something (rule M10). Afterwards the data has
    /// a later incarnation than the mark.
    /// - Parameter changes: The changes for entries that stay after the snapshot; empty if none stay.
    private func begin(
        _ snapshot: Snapshot, keeping changes: [StorageBatch] = [], startCounter: UInt64,
        _ write: (any SnapshotWriter) throws -> Snapshot
    ) throws -> Snapshot {
        guard let store = storage.snapshots else {
            throw StorageError(.misuse, "this storage does not support snapshots, and a new cluster begins with one")
        }
        let writer = try store.create(for: .first)
        let whole: Snapshot
        do {
            whole = try write(writer)
        } catch {
            writer.discard()
            throw error
        }
        let last = changes.isEmpty ? whole.last : found.terms.last
        let hard = HardState(
            cluster: whole.cluster, member: whole.configuration.membership.members[0].member,
            startCounter: startCounter, term: last.term, commitHint: last.index)
        let batch = StorageBatch(group: .first, snapshot: whole, purgeThrough: whole.last, hardState: hard)
        try storage.commit(changes + [batch])
        do {
            try mark?.write(NodeMark(hard, last: last))
        } catch {
            throw StorageError(
                .io, "cluster \(whole.cluster) was created, but the node's mark could not be written: \(error)")
        }
        return whole
    }
}

extension ClusterRecovery {
    /// The source of the first state of a new cluster.
    enum FirstState {
        case view(StateView)
        /// The node's own snapshot.
        case snapshot(Snapshot)
    }

    /// Returns the latest state that can be had without a change on disk, and the last entry whose effects it holds.
    ///
    /// A state machine in memory gets all entries, from the same applier as in a running node. A durable one gets none.
    /// Its snapshot might lack what `makeDurable` has not stored, and nothing may be stored: some entries may not be
    /// committed, and the old cluster may start again.
    func latestState(
        of machine: some StateMachine, at wallClock: Duration
    ) throws -> (state: FirstState, applied: LogIndex) {
        guard found.snapshot != nil || found.terms.base == .zero else {
            throw StorageError(.misuse, "the log begins after \(found.terms.base), and there is no snapshot")
        }
        if let mismatch = configuration?.membership.versions.mismatch(
            with: MachineRelease(of: machine).versions, of: "this node")
        {
            throw StorageError(.foreign, mismatch)
        }
        let outcome = Outcome()
        let applier = MachineApplier(
            machine: machine, applied: .zero, serialQueue: NoQueue(), isInline: true, storage: storage, group: .first,
            report: { outcome.take($0) })
        applier.recoverDurableState()
        try outcome.check()
        if applier.state.isDurable == true {
            let cluster = found.hardState?.cluster
            let isOwn = applier.state.cluster == cluster
            if let snapshot = found.snapshot, !isOwn || applier.state.applied < snapshot.last.index {
                return (.snapshot(snapshot), snapshot.last.index)
            }
            _ = applier.confirmState(in: cluster)
        } else {
            // A log that begins with its first entry needs no snapshot, which may be damaged.
            if let snapshot = found.snapshot, found.terms.base != .zero {
                try restore(snapshot, through: applier, outcome)
            }
            applier.submit(.apply(through: found.terms.last.index, entries: [], waiters: WaiterQueue()))
            applier.run()
            try outcome.check()
            applier.machine.beginNewCluster(at: wallClock)
        }
        try outcome.check()
        applier.submit(.view { outcome.take($0) })
        applier.run()
        guard let view = try outcome.view() else {
            throw StorageError(
                .misuse, "this state machine does not support snapshots, and a new cluster begins with one")
        }
        // The first entry is a configuration, which does not change the state.
        return (.view(view), max(view.applied, 1))
    }

    /// Opens and verifies the body of the node's snapshot, for a state that cannot be computed without it.
    func body(of snapshot: Snapshot) throws -> any SnapshotReader {
        do {
            guard let reader = try storage.snapshots?.open(snapshot.id, of: .first) else { throw snapshot.damaged }
            try snapshot.verify(reader)
            return reader
        } catch let error as StorageError {
            throw StorageError(
                error.code,
                "\(error); the log begins after entry \(found.terms.base), so the state cannot be rebuilt: put the "
                    + "snapshot file back, recover another survivor, or restore a backup")
        }
    }

    private func restore(_ snapshot: Snapshot, through applier: any Applier, _ outcome: Outcome) throws {
        applier.submit(.restore(snapshot) { outcome.take($0) })
        applier.run()
        try outcome.check()
        guard let restoration = outcome.restoration else { return }
        try SnapshotBody.readState(snapshot, from: try body(of: snapshot), isCancelled: { false }) {
            try restoration.restore($0, from: $1)
        }
        applier.submit(.restored(restoration) { $0.release() })
        applier.run()
    }
}

/// Collects the results of an applier that is run without a driver.
private final class Outcome: Sendable {
    private struct State {
        var failure: StorageError?
        var view: Result<StateView?, any Error> = .success(nil)
        var restoration: Restoration?
    }

    private let state = Mutex(State())

    func take(_ report: Mail) {
        switch report {
        case .entryMissing(let index):
            state.withLock { $0.failure = StorageError(.damaged, "log entry \(index) is missing") }
        case .input(.machineHalted(let halt)):
            let message = "the state machine cannot apply entry \(halt.index): \(halt.reason)"
            state.withLock { $0.failure = StorageError(.io, message) }
        case .failure(let failure): state.withLock { $0.failure = StorageError(.io, failure.reason) }
        default: break
        }
    }

    func take(_ view: Result<StateView?, any Error>) { state.withLock { $0.view = view } }

    func take(_ restoration: Restoration) { state.withLock { $0.restoration = restoration } }

    func check() throws {
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    func view() throws -> StateView? { try state.withLock { $0.view }.get() }

    var restoration: Restoration? { state.withLock { $0.restoration } }
}

/// A queue that runs nothing, for an applier whose caller runs it.
private struct NoQueue: SerialQueue {
    func schedule(_ job: any Job) {}
}
