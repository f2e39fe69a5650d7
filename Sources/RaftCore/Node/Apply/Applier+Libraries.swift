import RaftMembership

/// A scan of the log for the entry at which the cluster switches to this node's library.
///
/// It runs while the state machine is halted because the cluster used another library. The state machine cannot apply
/// the entries before the switch, so it needs a snapshot that covers them.
struct LibrarySearch {
    /// The first entry that was not looked at.
    private(set) var next: LogIndex
    private var use: LibraryUse?
    /// The entry from which on the library is admitted; nil if it is not at the last one.
    private(set) var found: LogIndex?

    init(from next: LogIndex, _ use: LibraryUse?) {
        self.next = next
        self.use = use
    }

    mutating func pass(_ batch: EntryBatch, with own: String, fingerprint: UInt64?) {
        for position in 0..<batch.count {
            if batch.kind(at: position) == .session, case .library(let change) = batch.controlCommand(at: position) {
                use = (try? change.applied(to: use, at: next)) ?? use
            }
            found = use?.admits(own, fingerprint: fingerprint) == true ? found ?? next : nil
            next = next.next
        }
    }
}

// One library applies each entry of an on-disk state (rule C17). A state machine works only while its own library is
// the one in use or the next one, and each change ends a batch. So no command pays for a check.
extension Applier {
    /// Applies an entry that changes the library.
    /// - Throws: `FailedCommand` if it puts another library or build in use than this node's; `EndOfBatch` after a
    ///   change.
    func changeLibrary(_ change: LibraryChange, at index: LogIndex, _ proposal: Proposal?) throws {
        let before = state.sessions.library
        let after: LibraryUse?
        do { after = try change.applied(to: before, at: index) } catch {
            state.applied = index
            return failAfterCommit(proposal, error)
        }
        if let after, after.used != before?.used, let reason = obstacle(toLibrary: after.used) {
            throw FailedCommand(reason: reason, proposal: nil, cause: .library)
        }
        if let reason = after.flatMap(obstacle(toBuildIn:)) {
            throw FailedCommand(reason: reason, proposal: nil, cause: .library)
        }
        state.applied = index
        if let proposal = proposal as? TypedProposal<Void> { succeedAfterCommit(proposal, (), at: index) }
        guard after != before else { return }
        state.sessions.library = after
        try requireCommit(for: .libraryChanged)
    }

    /// Syncs the commit of such an entry. After a power cut, the next library could not apply the entries before it.
    func finishLibraryChange() throws {
        do { try stored?.syncIfSpaceAllows() } catch { throw NodeFailure.notSynced(error) }
        showLibrary()
    }

    func showLibrary() {
        if state.ownLibrary != nil { report(.libraryChanged(state.sessions.library)) }
    }

    /// The reason why this node's library cannot continue from the current state; nil if it can.
    var libraryObstacle: String? {
        guard let use = state.sessions.library, let own = state.ownLibrary,
            !use.admits(own, fingerprint: release.libraryFingerprint)
        else { return nil }
        return obstacle(toLibrary: use.used) ?? obstacle(toBuildIn: use)
    }

    private func obstacle(toBuildIn use: LibraryUse) -> String? {
        guard let own = state.ownLibrary, use.excludesBuild(of: own, with: release.libraryFingerprint) else {
            return nil
        }
        return "the cluster uses another build of \(own) there, whose results differ from those of this node's"
    }

    private func obstacle(toLibrary needed: String) -> String? {
        guard let own = state.ownLibrary, own != needed else { return nil }
        return "the cluster uses \(needed) there, and this node has \(own)"
    }

    // MARK: During a switch

    /// Applies entries like `applyEntries`, but refuses their commands. So both libraries get the same results.
    func applyDuringSwitch(_ batch: EntryBatch, _ waiters: inout WaiterQueue, from used: String, to next: String) throws
    {
        let refusal = CommandRefused(SwitchingLibrary(library: next))
        for position in 0..<batch.count {
            liveness.countStep()
            _ = try passGuard(at: batch.firstIndex + position)
            if batch.kind(at: position) == .command, try refuse(position, of: batch, &waiters, with: refusal) {
                continue
            }
            // A later version of the state machine may migrate the state, which is work of the library in use.
            if batch.kind(at: position) == .configuration, let reason = obstacle(toLibrary: used),
                let payload = batch.withPayload(at: position, { try? MembershipCodec.decode($0) }),
                payload.membership.machineVersion > state.version
            {
                throw FailedCommand(reason: reason, proposal: nil, cause: .library)
            }
            try batch.withUnsafeBytes { _ in try applyExtended(position, of: batch, &waiters) }
        }
    }

    /// Refuses a command. Returns false instead if its session has an answer for it, such as that of a first attempt.
    /// - Parameter isFinal: Whether a new idempotency key keeps the refusal. If not, a later retry is applied.
    func refuse(
        _ position: Int, of batch: EntryBatch, _ waiters: inout WaiterQueue, with refusal: CommandRefused,
        isFinal: Bool = false
    ) throws -> Bool {
        let index = batch.firstIndex + position
        let extensions = batch.hasExtensions(at: position) ? batch.extensions(at: position) : nil
        if let time = extensions?.leaderTime { advanceTime(to: time, at: index) }
        if let key = extensions?.keyed?.key, state.sessions.keys.contains(key) { return false }
        var call: CommandInSession?
        if let forwarded = extensions?.forwarded {
            // A refused command opens the session of its run too, which then shuts out an earlier one (M10, W6).
            if let own = state.ownRun, forwarded.run.provesRollback(of: own) {
                reportRollback(provenBy: forwarded.run)
            }
            guard state.sessions.members.begin(forwarded) == .execute else { return false }
            call = .member(forwarded)
        } else if let own = extensions?.call {
            guard state.sessions.begin(own) == .execute else { return false }
            call = .client(own)
        }
        if isFinal, let keyed = extensions?.keyed {
            let fingerprint = batch.withPayload(at: position, release.fingerprint)
            call = .keyed(keyed, fingerprint: fingerprint, forwarded: extensions?.forwarded)
        }
        var proposal = removeProposal(position, of: batch, &waiters)
        if let forwarded = extensions?.forwarded { proposal = removeForwarded(forwarded.serial, of: forwarded.run) }
        advance(to: index)
        try endWithoutOutput(refusal, at: position, of: batch, proposal, of: call)
        return true
    }

    // MARK: After a halt

    /// Looks through the entries that a state machine with another library has not applied, and reports whether a
    /// snapshot would let it continue.
    func searchForOwnLibrary() {
        guard var search = state.librarySearch, let own = state.ownLibrary else { return }
        let before = search.found
        let end = state.orderedThrough.next
        // Entries that cannot be read were replaced by a snapshot, which is restored next.
        while search.next < end, let batch = try? storage.entries(in: search.next..<end, maxBytes: 1 << 20),
            !batch.isEmpty
        {
            search.pass(batch, with: own, fingerprint: release.libraryFingerprint)
            liveness.countStep()
        }
        state.librarySearch = search
        if search.found != before { report(.input(.snapshotNeeded(through: search.found))) }
    }
}
