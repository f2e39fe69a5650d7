package import RaftMembership

/// Disaster recovery: converts the data of one stopped node into a new cluster with this node as its only member
/// (rule Q1). Use it after permanent quorum loss, or to restore a backup. `RaftRecovery` is its public interface.
///
/// The new cluster has a new identity and the node a new incarnation, so that members of the old cluster do not talk to
/// it. The new log begins with a snapshot. An on-disk state is not changed: the next start installs that snapshot over
/// it (rule C13). Position, configuration, identity and log change in one commit. After a crash the data belongs either
/// to the old cluster or to the new one, and both can start.
///
/// If the storage offers a preview, it is opened only when the work begins, so a rejected call writes nothing. It stays
/// open until `close`. Calls block as long as the disk and the state machine do. Make one call at a time.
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
    /// The verified data of the node, up to the first corrupt entry if there is one.
    package let found: RecoveredLog
    /// The difference between the data and the node's mark (rule M10); nil if there is none.
    package let amnesia: StorageError?
    /// The parts of a corrupt state on disk that `recover` has left out, or would have to (rule C18).
    package private(set) var losses: [String] = []
    private let provider: StorageProvider
    private let context: StorageContext
    /// The storage; nil while `found` comes from a preview.
    private var opened: (any LogStorage)?
    /// Whether the commit of the new cluster was attempted.
    private var hasBegun = false
    /// The latest incarnation in the mark.
    private let marked: Incarnation

    /// Reads and verifies the data of a stopped node.
    /// - Throws: `StorageError`: `locked` while a node uses it, `foreign`, `corrupt`, `tooNew`, `io`.
    package init(of provider: StorageProvider, node: NodeID, cluster name: String) throws {
        self.node = node
        self.provider = provider
        var context = StorageContext(node: node, clusterName: name)
        context.isSalvaging = true
        self.context = context
        if let preview = try provider.preview?(context) {
            found = preview.log
            (amnesia, marked) = try Self.amnesia(found, of: node, provider.mark, data: preview.path)
            return
        }
        let storage = try provider.open(context)
        opened = storage
        do {
            found = try storage.recover()
            (amnesia, marked) = try Self.amnesia(found, of: node, provider.mark, data: storage.place?.path)
        } catch {
            storage.close()
            throw error
        }
    }

    /// Returns the storage, and opens it on first use.
    @discardableResult
    private func storage() throws -> any LogStorage {
        if let opened { return opened }
        let storage = try provider.open(context)
        do {
            let now = try storage.recover()
            guard now.hardState == found.hardState, now.terms.last == found.terms.last else {
                throw StorageError(.locked, "the data of node \(node) has changed meanwhile: stop it, and repeat this")
            }
        } catch {
            storage.close()
            throw error
        }
        opened = storage
        return storage
    }

    private static func amnesia(
        _ found: RecoveredLog, of node: NodeID, _ store: (any MarkStore)?, data: String?
    ) throws -> (StorageError?, Incarnation) {
        do {
            guard let store, let mark = try store.read() else { return (nil, .unknown) }
            let rejection = mark.rejection(of: found, of: node, location: store.location, data: data)
            if let rejection, rejection.code != .amnesiac { throw rejection }
            // A node that never had a cluster has neither voted nor stored an entry.
            return (mark.cluster == nil ? nil : rejection, mark.member.incarnation)
        } catch let error as StorageError where error.code == .corrupt {
            // A corrupt mark proves nothing.
            return (nil, .unknown)
        }
    }

    package func close() { opened?.close() }

    /// Whether the storage is open, and so locked, and has the data of neither an old nor a new cluster.
    package var holdsEmptyStorage: Bool { opened != nil && !hasBegun && (try? requireNoHistory()) != nil }

    /// The last configuration in the data, committed or not.
    package var configuration: LoggedMembership? { found.configurations.last ?? found.snapshot?.configuration }

    // MARK: The ways

    /// Starts a new cluster with everything that this node has. That includes uncommitted entries, because some of them
    /// may have been acknowledged.
    /// - Parameters:
    ///   - machine: The state machine in its initial state. All entries are applied to it, or to a copy of its state
    ///     on disk.
    ///   - acceptingCorruption: Whether to continue if entries are corrupt or commits are lost. Only the entries before
    ///     the first such place are then used. An on-disk state is used without its corrupt parts.
    /// - Returns: The first snapshot of the new cluster.
    /// - Throws: `StorageError`. Nothing was changed then, unless the message says so.
    @discardableResult
    package func recover(
        _ machine: some StateMachine, as beginning: Beginning, acceptingCorruption: Bool = false
    ) throws -> Snapshot {
        guard let hard = found.hardState, hard.cluster != nil, var before = configuration?.membership, !before.isEmpty
        else {
            throw StorageError(
                .misuse, "node \(node) never belonged to a cluster: there is nothing to recover; form a cluster")
        }
        if let corruption = found.corruption, !acceptingCorruption {
            throw StorageError(.corrupt, found.fault ?? "entries from \(corruption.firstIndex) on are corrupt")
        }
        if let reason = found.lostCommits, !acceptingCorruption { throw StorageError(.corrupt, reason) }
        if let mismatch = before.versions.mismatch(with: StateMachineRelease(of: machine).versions, of: "this node") {
            throw StorageError(.foreign, mismatch)
        }
        let storage = try storage()
        let start = try startingPoint(for: machine.stored, acceptingCorruption: acceptingCorruption)
        // The new position is also after the corrupt entries, so that all of them are removed. The node's own term does
        // not count: the new cluster knows no votes, and a wrong message may have raised the term to the highest
        // possible one (rule V15).
        let end = LogID(
            term: max(found.terms.last.term, found.corruption?.lastTerm ?? .zero, start?.last.term ?? .zero),
            index: max(found.terms.last.index, found.corruption?.lastIndex ?? .zero, start?.last.index ?? .zero))
        if let start, start.last.index > found.terms.last.index {
            before.versions = start.configuration.membership.versions
        }
        let snapshot = try first(after: end, before, as: beginning, isRestore: false)
        return try WorkingCopy.use(machine, log: storage) { work in
            if let start { try work.restore(start, from: try body(of: start)) }
            // The survivor's state counts as it is, even if it has run an entry that was skipped later.
            try work.skip(before.audit.skips.decided.filter { $0 > start?.last.index ?? .zero })
            try work.apply(through: found.terms.last.index)
            return try begin(snapshot, with: try work.view(beginningAt: beginning))
        }
    }

    /// Starts a new cluster with the state of a backup. The node must not have any history. It serves nothing until it
    /// has been bootstrapped (rule M12).
    /// - Parameters:
    ///   - backup: The description of the backup's snapshot.
    ///   - body: The bytes of the snapshot.
    ///   - machine: The state machine in its initial state. It is restored from the backup, so that an unreadable
    ///     backup is rejected here.
    ///   - end: The last known entry of the old cluster, if that is after the backup. No index up to it is used again.
    ///   - crashes: Records the entry that is being applied.
    ///   - advance: Applies entries to the state of the backup.
    /// - Returns: The first snapshot of the new cluster.
    /// - Throws: `StorageError`. Nothing was changed then, unless the message says so.
    @discardableResult
    package func restore(
        _ backup: Snapshot, from body: any SnapshotReader, into machine: some StateMachine, as beginning: Beginning,
        after end: LogID = .zero, crashes: CrashCounter? = nil, advance: (WorkingCopy) throws -> Void = { _ in }
    ) throws -> Snapshot {
        try requireNoHistory()
        if let obstacle = StateMachineRelease(of: machine).obstacle(to: backup.configuration.membership) {
            throw StorageError(.tooNew, obstacle)
        }
        // A state machine on disk writes temporary files, which need the directory and its lock.
        try storage()
        let end = LogID(term: max(end.term, backup.last.term), index: max(end.index, backup.last.index))
        return try WorkingCopy.use(machine, crashes: crashes) { work in
            try work.restore(backup, from: body)
            try advance(work)
            // The entries may have raised the version, in which the state must be written (rule C10).
            let snapshot = try first(after: end, work.membership, as: beginning, isRestore: true)
            return try begin(snapshot, with: try work.view(beginningAt: beginning))
        }
    }

    /// Starts a new cluster with the state that `make` returns, as `restore` does with a backup.
    package func importState(
        of machine: some StateMachine, as beginning: Beginning, make: () throws -> any SnapshotView
    ) throws -> Snapshot {
        try requireNoHistory()
        try storage()
        var before = LoggedMembership.none.membership
        before.versions = StateMachineRelease(of: machine).versions
        let snapshot = try first(after: .zero, before, as: beginning, isRestore: true)
        return try begin(snapshot, with: StateView(machine: try make(), sessions: SessionTable(), applied: .zero))
    }

    /// Opens the record of the work during which the last attempt in this directory has terminated (rule C12).
    /// - Throws: `StorageError` if the directory belongs to a node.
    package func openCrashCounter() throws -> CrashCounter? {
        try requireNoHistory()
        let crashes = try storage().openCrashCounter()
        // An operator decides on each attempt, so their number has no limit.
        crashes?.allowAnotherAttempt()
        return crashes
    }

    /// Throws if the storage has the data of a cluster.
    package func requireNoHistory() throws {
        let old = found.hardState?.cluster
        guard old == nil, found.terms.last == .zero, found.snapshot == nil, found.corruption == nil,
            found.lostCommits == nil
        else {
            let cluster = old.map { " of cluster \($0)" } ?? ""
            throw StorageError(
                .foreign, "node \(node) has data\(cluster): restore or replay into an empty directory only")
        }
    }

    // MARK: The beginning

    /// Returns the first snapshot of a cluster with only this node. Its configuration has its own position, in a new
    /// term after all old entries.
    private func first(
        after end: LogID, _ before: Membership, as beginning: Beginning, isRestore: Bool
    ) throws -> Snapshot {
        let position = LogID(term: end.term.next, index: end.index.next)
        let highest = max(
            before.highestIncarnations.first { $0.id == node }?.incarnation ?? .unknown,
            found.hardState?.member.incarnation ?? .unknown, marked)
        // The cluster's identity is random and unique.
        let incarnation = highest.next(random: beginning.cluster.low)
        guard position.term.rawValue < maximumWireValue, position.index.rawValue < maximumWireValue,
            incarnation > highest
        else {
            throw StorageError(.corrupt, "the term, the index or the incarnation has reached its maximum at \(end)")
        }
        let known = before.members.first { $0.member.id == node }?.addresses ?? []
        let addresses = beginning.addresses.isEmpty ? known : beginning.addresses
        guard !addresses.isEmpty else {
            throw StorageError(
                .misuse, "node \(node) has no address: set the address at which other members will reach it")
        }
        // A restored node adds its peers with the incarnations that they have, which may be lower than those in the
        // backup. The old ones are rejected by their cluster identity, so only the ids are retained (rule N3).
        let formerIDs = before.highestIncarnations.map { Member(id: $0.id, incarnation: .unknown) }
        var membership = try Membership(
            members: [Membership.Record(member: Member(id: node, incarnation: incarnation), addresses: addresses)],
            voters: [node], highestIncarnations: isRestore ? formerIDs : before.highestIncarnations,
            versions: before.versions)
        if isRestore { membership.pendingRestore = before.roles(without: node) }
        return Snapshot(
            last: position, cluster: beginning.cluster,
            configuration: LoggedMembership(id: position, membership: membership))
    }

    /// Writes the snapshot's body, which is invalid until a commit names it; then makes one commit, and then updates
    /// the mark. Until that commit the old mark describes data that lacks something (rule M10). Afterwards the data has
    /// a later incarnation than the mark.
    private func begin(_ snapshot: Snapshot, with view: StateView) throws -> Snapshot {
        let whole = try write(view.machine, view.sessions, as: snapshot)
        let last = whole.last
        let hard = HardState(
            cluster: whole.cluster, member: whole.configuration.membership.members[0].member,
            startCounter: found.hardState?.startCounter ?? 0, term: last.term, commitHint: last.index)
        let batch = StorageBatch(snapshot: whole, purgeThrough: last, hardState: hard)
        hasBegun = true
        try storage().commit([batch])
        do {
            try provider.mark?.write(NodeMark(hard, last: last))
        } catch {
            throw StorageError(
                .io, "cluster \(whole.cluster) was created, but the node's mark could not be written: \(error)")
        }
        return whole
    }

    /// Writes a body that no commit names yet.
    private func write(_ view: any SnapshotView, _ sessions: SessionTable, as snapshot: Snapshot) throws -> Snapshot {
        guard let writer = try storage().snapshots?.create() else {
            throw StorageError(.misuse, "this storage does not support snapshots, and a new cluster begins with one")
        }
        do {
            return try SnapshotBody.write(view, record: sessions.encode(), as: snapshot, to: writer)
        } catch {
            writer.discard()
            throw error
        }
    }

    // MARK: The old state

    /// Returns the snapshot after which the log is applied; nil to apply it from its first entry. For an on-disk state,
    /// that is a snapshot of it, which the next commit or start removes.
    private func startingPoint(for stored: (any StoredStateMachine)?, acceptingCorruption: Bool) throws -> Snapshot? {
        var lacking = "the state machine's database ends earlier"
        if let stored, let cluster = found.hardState?.cluster, var logged = configuration {
            let store = try StateStore(opening: stored)
            defer { store.close() }
            let last = try store.position(for: found)
            if let term = found.terms.term(at: last.index), term != last.term, last > .zero {
                throw StorageError.otherLog(last, found: LogID(term: term, index: last.index))
            }
            if last > .zero, last.index >= found.terms.base.index {
                let state = store.takeState()
                logged.membership.versions.machine = state.version
                let position = Snapshot(last: last, cluster: cluster, configuration: logged)
                do {
                    if let corruption = stored.health.corruption { throw StorageError(.corrupt, corruption) }
                    if let view = try stored.snapshot() { return try write(view, state.sessions, as: position) }
                } catch  where stored.health.corruption != nil {
                    // Nothing is lost if the log can rebuild the state.
                    let hasStart = found.terms.base == .zero || found.snapshot?.isInState == false
                    if !hasStart || found.terms.last.index < last.index {
                        store.close()
                        guard let salvaged = try (stored as? any StateSalvager)?.salvagedState() else { throw error }
                        losses = salvaged.losses
                        guard acceptingCorruption || losses.isEmpty else { throw error }
                        return try write(salvaged.view, state.sessions, as: position)
                    }
                }
            }
            if let corruption = stored.health.corruption { lacking = "the state is corrupt (\(corruption))" }
        }
        // A log that begins with its first entry needs no snapshot, which may be corrupt.
        guard found.terms.base != .zero else { return nil }
        guard let snapshot = found.snapshot, !snapshot.isInState else {
            if found.snapshot == nil { lacking = "there is no snapshot" }
            throw StorageError(
                .misuse,
                "the log begins after \(found.terms.base), and \(lacking): recover another survivor, or restore a "
                    + "backup"
            )
        }
        return snapshot
    }

    /// Opens and verifies the body of the node's snapshot, for a state that cannot be computed without it.
    private func body(of snapshot: Snapshot) throws -> any SnapshotReader {
        do {
            guard let reader = try storage().snapshots?.open(snapshot.id) else { throw snapshot.corrupt }
            try snapshot.verify(reader)
            return reader
        } catch let error as StorageError {
            throw StorageError(
                error.code,
                "\(error); the log begins after entry \(found.terms.base), so the state cannot be rebuilt: put the "
                    + "snapshot file back, recover another survivor, or restore a backup")
        }
    }
}
