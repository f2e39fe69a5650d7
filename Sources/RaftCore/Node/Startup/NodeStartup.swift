package import RaftMembership
package import RaftTracing

/// The inputs for starting a node: its identity, its options, and the functions that open its storage.
package struct NodeStartup: Sendable {
    let node: NodeID
    let clusterName: String
    let options: EngineOptions
    package var tracer = RaftTracer.silent
    /// The progress counters, which count from the first step of opening the storage on.
    package var liveness = LivenessCounters()
    /// The versions of this program, with the name of its state machine.
    var versions = Versions.first
    /// The type and the version of the state machine, as text.
    var machineType = ""
    /// The state machine, if it keeps its state on disk. It is opened with the storage.
    package var stored: (any StoredStateMachine)?

    /// Creates the inputs for a start.
    /// - Parameter clusterName: The operator's name for the cluster.
    package init(node: NodeID, clusterName: String, options: RaftOptions) {
        self.node = node
        self.clusterName = clusterName
        self.options = EngineOptions(options)
    }

    /// An open storage and its recovered data.
    package struct Opened: Sendable {
        package var storage: any LogStorage
        var hardState: HardState
        package var recovered: RecoveredLog
        var guards: StateMachineGuards
        var store: StateStore?
        /// The highest version to which an on-disk state can be changed; nil for an in-memory state.
        var usableVersion: Int?
        var peers: PeerStore?
    }

    /// Opens the storage on its own queue, so that the caller's thread does not wait for a disk.
    func open(
        _ provider: StorageProvider, in environment: any RuntimeEnvironment, on serialQueue: any SerialQueue
    ) async throws -> Opened {
        try await withCheckedThrowingContinuation { continuation in
            serialQueue.schedule(
                ClosureJob { continuation.resume(with: Result { try open(provider, in: environment) }) })
        }
    }

    /// Checks that the recovered parts match. Each can be readable although something is missing (rule D3).
    private static func checkConsistency(_ recovered: RecoveredLog) throws {
        let last = recovered.corruption?.last ?? recovered.terms.last
        func corrupt(_ what: String) -> StorageError {
            StorageError(.corrupt, "\(what); \(StorageError.adviceOnCorruption)")
        }
        guard let hardState = recovered.hardState else {
            guard last == .zero, recovered.corruption == nil else {
                throw corrupt("the log ends at \(last), but there is no hard state")
            }
            return
        }
        guard hardState.term >= last.term else {
            throw corrupt("the log ends at \(last), but the hard state is of term \(hardState.term)")
        }
        guard hardState.commitHint <= max(last.index, recovered.corruption?.lastIndex ?? .zero) else {
            throw corrupt("entries to \(hardState.commitHint) were committed, but the log ends at \(last)")
        }
    }

    /// Returns the recovered data, without its snapshot if the body is corrupt or unreadable. The leader then sends
    /// another one (rule D3).
    /// - Parameters:
    ///   - stored: The last entry of an on-disk state. A snapshot up to there is not needed, and not read.
    ///   - corruption: The corruption of that state, which may hide its last entry.
    static func checkSnapshot(
        of recovered: RecoveredLog, in storage: any LogStorage, stored: LogIndex = .zero, corruption: String? = nil,
        _ progressed: () -> Void
    ) throws -> RecoveredLog {
        guard let snapshot = recovered.snapshot, let store = storage.snapshots, snapshot.last.index > stored else {
            return recovered
        }
        guard !snapshot.isInState else {
            if let corruption { return recovered.losing(snapshot, "the state is corrupt: \(corruption)") }
            let found = stored == .zero ? "is empty" : "ends at entry \(stored)"
            return recovered.losing(
                snapshot, "the database of the state machine \(found), but it had entry \(snapshot.last.index)")
        }
        do {
            try SnapshotBody.verify(snapshot, from: try store.open(snapshot.id), progressed: progressed)
            return recovered
        } catch let error as StorageError where [.corrupt, .missing, .io].contains(error.code) {
            return recovered.losing(snapshot, error.message)
        }
    }

    /// Throws if entries are corrupt and this node is the only voter, so that it cannot get them from another node. An
    /// unreadable entry may be a configuration that added other nodes; then this cannot be decided, and the function
    /// does not throw.
    static func checkForOtherMembers(_ recovered: RecoveredLog, _ node: NodeID) throws {
        guard recovered.corruption != nil, !recovered.mayHideConfiguration,
            let logged = (recovered.configurations + recovered.detached).last ?? recovered.snapshot?.configuration,
            logged.membership.voters == [node], !logged.membership.isJoint
        else { return }
        throw StorageError(
            .corrupt,
            "\(recovered.fault ?? "the log is corrupt"), and this node is the only voter, so no other node has the "
                + "data: the command recover shows what can be salvaged; or restore a backup"
        )
    }

    /// Continues with a new incarnation on a node that has lost data. It has no vote until a configuration contains it
    /// in place of the former one (rule M10). Its log belongs to this cluster, but entries may be missing at its end.
    private func beginNewIncarnation(
        after amnesia: Amnesia, _ recovered: RecoveredLog, _ environment: any RuntimeEnvironment
    ) throws -> HardState {
        let mark = amnesia.mark
        let logged = (recovered.configurations + recovered.detached).last ?? recovered.snapshot?.configuration
        // Without a cluster there is none to return to, and the data of another cluster must not be changed.
        guard let cluster = mark.cluster, recovered.hardState?.cluster ?? cluster == cluster else {
            throw amnesia.error
        }
        guard logged?.membership.voters != [mark.member.id] else {
            throw StorageError(
                .amnesiac,
                "\(amnesia.error.message); in this old data, the node is the only voter: if the cluster has a leader "
                    + "without it, move the data away and keep the mark, so that the node rejoins; otherwise, to "
                    + "continue with the data that it has, run the command "
                    + "recover --survivor \(mark.member.id) --confirm \(cluster) --accept amnesia")
        }
        let former = max(mark.member.incarnation, recovered.hardState?.member.incarnation ?? .unknown)
        var hardState = recovered.hardState ?? HardState(member: mark.member)
        hardState.beginNewIncarnation(as: former.next(random: environment.random()))
        hardState.cluster = mark.cluster
        hardState.term = max(hardState.term, mark.term)
        tracer.error(
            .nodeAmnesiac,
            "\(amnesia.error.message); it waits, as incarnation \(hardState.member.incarnation), until a majority of "
                + "its cluster accepts it as a learner",
            fields: [.reason(amnesia.error.message)])
        return hardState
    }

    /// Reports, at each start, whether a new incarnation still waits to be accepted by its cluster.
    private func reportPendingAdmission(_ recovered: RecoveredLog) {
        let logged = recovered.configurations.last ?? recovered.snapshot?.configuration
        guard let rejoinAdvice = recovered.rejoinAdvice, let hard = recovered.hardState, let cluster = hard.cluster,
            logged?.membership.slot(of: hard.member) == nil
        else { return }
        let reason = "this node lost the data that it had in cluster \(cluster)"
        tracer.error(
            .nodeAmnesiac,
            "\(reason), and waits until a majority of that cluster accepts it as a learner; \(rejoinAdvice)",
            fields: [.reason(reason)])
    }

    static func close(_ opened: Opened, on serialQueue: any SerialQueue) async {
        await withCheckedContinuation { continuation in
            serialQueue.schedule(
                ClosureJob {
                    opened.store?.close()
                    opened.storage.close()
                    continuation.resume()
                })
        }
    }

    /// Returns the provider's storage, combined with its mark if it has one.
    private func makeStorage(_ provider: StorageProvider) throws -> any LogStorage {
        var context = StorageContext(
            node: node, clusterName: clusterName, tracer: tracer.scoped(to: "storage"),
            progressed: { [liveness] in liveness.recovered() })
        context.isStateOnDisk = stored != nil
        if stored != nil { context.stateReserve = options.diskReserve }
        let storage = try provider.open(context)
        guard let mark = provider.mark else { return storage }
        return MarkedStorage(storage, mark: mark, node: node, tracer: tracer)
    }

    /// Opens the counter of crashes in the state machine, and reports the last one.
    private func openCrashCounter(in storage: any LogStorage) -> CrashCounter {
        guard let crashes = storage.openCrashCounter() else { return CrashCounter() }
        if let crash = crashes.lastCrash {
            tracer.warning(
                .machineCrashed,
                "the process crashed while the state machine \(crash), or was killed for lack of memory: this was "
                    + "crash \(crashes.count) at that entry, and after \(CrashCounter.limit) the state machine halts",
                fields: [.index(crash.index.rawValue), .count(Int(crashes.count))])
        }
        return crashes
    }

    /// Returns the check for an in-memory state. An on-disk state needs none, because it replays only what a crash
    /// lost.
    private func openReplayCheck(
        in storage: any LogStorage, after recovered: RecoveredLog, crashes: CrashCounter,
        environment: any RuntimeEnvironment
    ) -> ReplayCheck? {
        guard stored == nil, let file = storage.place?.checkpoint else { return nil }
        guard options.verifiesReplay else {
            file.remove()
            return nil
        }
        return ReplayCheck(
            file, of: machineType, after: recovered, isNewProgram: crashes.isNewProgram, in: environment, tracer: tracer
        )
    }

    /// Returns the highest version that an on-disk state can use, and reports if the program knows a later one.
    private func usableVersion(of store: StateStore) -> Int {
        let usable = store.usableVersion()
        guard usable < versions.machine else { return usable }
        let reason = store.problems.map { "\($0.message); \($0.advice)" }.joined(separator: "; ")
        tracer.error(
            .upgradeBlocked, "this node cannot use version \(usable + 1) of the state machine: \(reason)",
            fields: [.reason(reason)])
        return usable
    }

    /// Opens the storage, checks it and counts the start. Blocks for as long as the disk does.
    package func open(_ provider: StorageProvider, in environment: any RuntimeEnvironment) throws -> Opened {
        let storage = try makeStorage(provider)
        liveness.includeProgress(of: stored)
        var store: StateStore?
        do {
            var recovered = try storage.recover()
            // The data of another state machine is rejected first, because opening a state on disk creates files.
            let logged = recovered.configurations.last ?? recovered.snapshot?.configuration
            if let mismatch = logged?.membership.versions.mismatch(with: versions, of: "this node") {
                throw StorageError(.foreign, mismatch)
            }
            // Such a snapshot would count as lost, and the node would replace an intact state (rule C15).
            if stored == nil, recovered.snapshot?.isInState == true {
                throw StorageError(
                    .foreign,
                    "this node keeps its state on disk, but its state machine is now one in memory: start it with "
                        + "the state machine that wrote the data")
            }
            (stored as? any SpaceAwareStateMachine)?.useDiskReserve(options.diskReserve)
            store = try stored.map(StateStore.init(opening:))
            let peers = storage.makePeerFile().map { PeerStore($0, after: recovered.hardState) }
            // It could be elected by the voters that have another history (rule M10).
            guard peers?.recovered.outcome != .keptEntries else {
                throw StorageError(
                    .amnesiac,
                    "this node has stopped beside voters whose data was rolled back, and has entries that they lack, "
                        + NodeFailure.adviceOnOutvoted(data: storage.place?.path ?? "its data"))
            }
            let isAbandoned = store != nil && peers?.recovered.outcome == .abandonedState
            if isAbandoned { store?.disregard() }
            let applied = try store?.position(for: recovered) ?? .zero
            recovered = try Self.checkSnapshot(
                of: recovered, in: storage, stored: applied.index, corruption: store?.corruption
            ) {
                liveness.recovered()
            }
            // The log cannot be applied to a database that only counts as empty.
            if isAbandoned, recovered.snapshot == nil, recovered.corruption?.lostSnapshot ?? .zero == .zero {
                recovered = recovered.awaitingSnapshot(
                    through: max(recovered.lostSnapshot, 1), "the state has entries that this node has dropped")
            }
            try Self.checkConsistency(recovered)
            let isConfirmed = try recovered.confirm(stateAt: applied)
            // An empty state matches any log, unless that begins after a snapshot which is lost.
            if !isConfirmed || recovered.corruption?.lostSnapshot ?? .zero > .zero { store?.isUnconfirmed = true }
            try Self.checkForOtherMembers(recovered, node)
            if recovered.lostSnapshot > .zero, recovered.corruption == nil {
                let reason = "the snapshot at entry \(recovered.lostSnapshot) is missing or corrupt"
                tracer.warning(
                    .snapshotFailed, "\(reason); the log has all entries, so nothing is lost: check the disk",
                    fields: [.reason(reason)])
            }
            var hardState: HardState
            if let amnesia = recovered.amnesia {
                hardState = try beginNewIncarnation(after: amnesia, recovered, environment)
                (storage as? MarkedStorage)?.suspend()
            } else if let known = recovered.hardState {
                guard known.member.id == node else {
                    throw StorageError(
                        .foreign,
                        "the data belongs to node \(known.member.id), not to node \(node): start it as that "
                            + "node, or give this one a directory of its own")
                }
                hardState = known
                reportPendingAdmission(recovered)
            } else {
                // The data does not show an earlier incarnation. If the cluster knows one, it says so later (rule
                // M11). The new one must be durable before any other node learns of it.
                let incarnation = Incarnation.unknown.next(random: environment.random())
                hardState = HardState(member: Member(id: node, incarnation: incarnation))
            }
            hardState.startCounter += 1
            // Only committed entries are applied, so the state may know of more than the hint (rule C14).
            if isConfirmed { hardState.commitHint = max(hardState.commitHint, applied.index) }
            // The promise must be durable before it is given (rule R6).
            hardState.largestPromise = max(hardState.largestPromise, options.promise)
            try storage.commit([
                // Corrupt entries that a snapshot covers are removed together with the others.
                StorageBatch(purgeThrough: recovered.dropped, hardState: hardState)
            ])
            let crashes = openCrashCounter(in: storage)
            let replayCheck = openReplayCheck(in: storage, after: recovered, crashes: crashes, environment: environment)
            return Opened(
                storage: storage, hardState: hardState, recovered: recovered,
                guards: StateMachineGuards(crashes: crashes, replayCheck: replayCheck), store: store,
                usableVersion: store.map(usableVersion(of:)), peers: peers)
        } catch {
            store?.close()
            storage.close()
            throw error
        }
    }
}

extension HardState {
    /// Starts a new incarnation, which has not voted yet.
    mutating func beginNewIncarnation(as incarnation: Incarnation) {
        member.incarnation = incarnation
        startCounter = 0
        votedFor = nil
    }
}

/// A closure as a job for a queue.
final class ClosureJob: Job {
    private let body: @Sendable () -> Void
    init(_ body: @escaping @Sendable () -> Void) { self.body = body }
    func run() { body() }
}
