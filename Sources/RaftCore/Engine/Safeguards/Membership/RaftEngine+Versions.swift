package import RaftMembership

/// The nodes that the transport has reached at their addresses. Followers record them too, because any of them may
/// become the leader that must replace a member or raise the versions.
struct KnownPeers: Hashable, Sendable {
    private static let maximumIncarnations = 256
    private static let maximumOutdatedNotices = 16

    /// The versions that this release knows, with which those of the peers are compared.
    let ownVersions: Versions
    /// The incarnation that was found last for each id.
    private(set) var incarnations: [Member] = []
    /// How often each of these nodes has been told, since it was found, that its incarnation is outdated (rule M11).
    private(set) var outdatedNotices: [NodeID: Int] = [:]
    /// The versions that connected nodes have reported in their current run.
    private(set) var versions: [NodeID: Versions] = [:]
    /// The peers whose data is older than this node remembers, until they persist entries again (rule M10). An id
    /// occurs once, and `PeerRuns` limits their number.
    private var rollbacks: [NodeID: Rollback] = [:]
    /// The time at which this node last found a peer that was rolled back to before the end of its own log.
    private(set) var lastShortLog = Instant.origin

    private struct Rollback: Hashable, Sendable {
        let incarnation: Incarnation
        let detected: Instant
        let shortLog: LogIndex?
        /// Whether it has belonged to a quorum of peers with a short log, which may have begun another history.
        var isUnverifiable: Bool
    }

    init(ownVersions: Versions) { self.ownVersions = ownVersions }

    mutating func recordVersions(_ known: Versions, of id: NodeID) { versions[id] = known }

    mutating func recordIncarnation(of peer: Member, in membership: Membership) {
        outdatedNotices[peer.id] = nil
        // Automatic ids are never reused, so former members would fill the list.
        if incarnations.count == Self.maximumIncarnations {
            incarnations.removeAll { membership.slot(of: $0.id) == nil }
        }
        if let at = incarnations.firstIndex(where: { $0.id == peer.id }) {
            incarnations[at] = peer
        } else if incarnations.count < Self.maximumIncarnations {
            incarnations.append(peer)
        }
    }

    /// Forgets the versions of a node that has disconnected, because it may return with another release.
    mutating func forgetVersions(of id: NodeID) { versions[id] = nil }

    /// Counts a notice. After the last one, the node is forgotten until it is found again.
    mutating func countOutdatedNotice(to peer: Member) {
        outdatedNotices[peer.id, default: 0] += 1
        guard outdatedNotices[peer.id] == Self.maximumOutdatedNotices else { return }
        outdatedNotices[peer.id] = nil
        incarnations.removeAll { $0 == peer }
    }

    /// Returns whether a peer was rolled back, and has not proven since that it persists entries.
    func isRolledBack(_ peer: Member) -> Bool { rollbacks[peer.id]?.incarnation == peer.incarnation }

    var hasRollbacks: Bool { !rollbacks.isEmpty }

    /// Returns the entry to which such a peer was rolled back; nil if this node had no later one, or does not know it.
    func shortLog(of peer: Member) -> LogIndex? { isRolledBack(peer) ? rollbacks[peer.id]?.shortLog : nil }

    /// Returns whether a peer may have other entries than this node with the same index and term.
    func isUnverifiable(_ peer: Member) -> Bool { isRolledBack(peer) && rollbacks[peer.id]?.isUnverifiable == true }

    mutating func markUnverifiable(_ peer: Member) { rollbacks[peer.id]?.isUnverifiable = true }

    mutating func recordRollback(of peer: Member, shortLog end: LogIndex?, at now: Instant) {
        let lowest = [end, shortLog(of: peer)].compactMap { $0 }.min()
        rollbacks[peer.id] = Rollback(
            incarnation: peer.incarnation, detected: now, shortLog: lowest, isUnverifiable: isUnverifiable(peer))
        if end != nil {
            lastShortLog = now
        }
    }

    /// Clears the record of a peer's rollback, unless its proof is so old that it may come from the run before the
    /// rollback.
    mutating func clearRollback(of peer: Member, detectedBefore proof: Instant) {
        guard isRolledBack(peer), let rollback = rollbacks[peer.id], rollback.detected < proof else { return }
        rollbacks[peer.id] = nil
    }
}

// The versions that the cluster uses: that of the state machine (rule C10), and the feature level of the log (rule
// L13). Each node reports its own when it connects, so every node knows which members hold the cluster back.
extension RaftEngine {
    /// The version of the state machine that commands may need now (rule C9).
    package var settledVersion: Int {
        role == .leader && leaderTransfer == nil ? membership.machineVersion : lastingVersion
    }

    /// The version of the state machine that every later leader uses too. A forwarded command may need only this one.
    var lastingVersion: Int {
        // The first configuration of a cluster is in every log, also before a node knows that it is committed.
        let settled = committed.membership.isEmpty ? configurations.all.first { !$0.membership.isEmpty } : committed
        return settled?.membership.machineVersion ?? 1
    }

    /// Returns the members that do not know this version of the state machine, or are not connected.
    package func members(without version: Int) -> [NodeID] {
        membership.members.map(\.member.id).filter { (versions(of: $0)?.machine ?? 0) < version }
    }

    /// The members that keep the cluster from using the highest versions that a member knows.
    package var outdatedMembers: [NodeID] {
        let ids = membership.members.map(\.member.id)
        var highest = membership.versions
        for known in ids.compactMap(versions(of:)) {
            highest.raise(to: known)
        }
        guard highest != membership.versions else { return [] }
        return ids.filter { versions(of: $0)?.includes(highest) != true }
    }

    /// Returns whether this node has found a member in its current run at the member's own address.
    func hasReached(_ id: NodeID) -> Bool { knownPeers.versions[id] != nil }

    /// Returns the versions that a node knows in its current run; nil if it has not reported them.
    private func versions(of id: NodeID) -> Versions? { id == member.id ? knownVersions : knownPeers.versions[id] }

    /// Returns the reason why a node that knows only these versions cannot be added; nil if it can.
    func obstacle(toAdding id: NodeID, with known: Versions) -> String? {
        let used = membership.versions
        if let mismatch = used.mismatch(with: known, of: "node \(id)") { return mismatch }
        if known.features < used.features {
            return "the cluster uses feature level \(used.features) of the log, and node \(id) knows only level "
                + "\(known.features): upgrade it first"
        }
        guard known.machine < used.machine else { return nil }
        return "the cluster uses version \(used.machine) of the state machine, and node \(id) knows only version "
            + "\(known.machine): upgrade it first"
    }

    /// Raises the versions in use to the highest that every member knows. The configuration changes in nothing else.
    mutating func raiseVersions() {
        guard !options.holdsVersion, configurations.isSettled, leaderTransfer == nil, !hasDepartures else { return }
        guard versionObstacle == nil else { return }
        var next = membership
        next.versions = commonVersions
        if next.versions != membership.versions {
            append(next)
        }
    }

    /// Returns the reason why an operator cannot raise the versions by these changes now; nil if there is none.
    func obstacle(toRaisingVersionsBy changes: [MembershipChange]) -> String? {
        guard changes == [.raiseVersion] else { return "the version cannot be raised together with another change" }
        if let versionObstacle { return versionObstacle }
        if hasDepartures { return "a removed member has not learned of its removal yet: retry" }
        let lacking = membership.members.indices.filter { slot in
            let id = membership.members[slot].member.id
            if outdatedMembers.contains(id) { return true }
            return slot != ownSlot && !(isResponsive(slot) && hasReached(id))
        }
        guard !lacking.isEmpty else { return nil }
        let nodes = lacking.map { "\(membership.members[$0].member.id)" }.joined(separator: ", ")
        return "the version cannot be raised until these nodes are upgraded and connected: \(nodes)"
    }

    /// The reason why the library keeps this leader from raising the versions now; nil if there is none (rule C17).
    private var versionObstacle: String? {
        if let obstacle = condition.versionObstacle { return obstacle }
        // The condition shows a switch only once it is applied, and an entry of an earlier term may begin one too.
        let isKnown = appliedIndex.next >= termStart && appliedIndex >= leadership.lastLibraryChange
        return isKnown || !condition.hasLibrary ? nil : "the leader's log may have a switch of the library: retry"
    }

    /// Remembers the entries of this leader that it must apply before it raises the versions.
    @inline(never)
    mutating func recordLibraryChanges(in batch: EntryBatch) {
        for position in 0..<batch.count where batch.kind(at: position) == .session {
            if case .library = batch.controlCommand(at: position) {
                leadership.lastLibraryChange = batch.firstIndex + position
            }
        }
    }

    /// The later version of the state machine that this leader could put in use; nil if there is none.
    package var availableVersion: Int? {
        guard role == .leader, options.holdsVersion else { return nil }
        let version = commonVersions.machine
        return version > membership.machineVersion ? version : nil
    }

    /// The later feature level that this leader could put in use; nil if there is none.
    package var availableFeatures: Int? {
        guard role == .leader, options.holdsVersion else { return nil }
        let level = commonVersions.features
        return level > membership.versions.features ? level : nil
    }

    /// Whether a removed member must still learn of its removal. It can have an old release, and still applies entries.
    private var hasDepartures: Bool { progress.count != membership.members.count }

    /// The highest versions that this leader finds in all members, or those in use, which never fall.
    var commonVersions: Versions {
        var common = knownVersions
        for (slot, record) in membership.members.enumerated() where record.member != member {
            common.lower(to: isResponsive(slot) ? versions(of: record.member.id) ?? .first : .first)
        }
        var next = membership.versions
        next.raise(to: common)
        return next
    }
}
