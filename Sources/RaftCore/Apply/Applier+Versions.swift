import RaftMembership

// The version of the machine that the cluster uses (rule C10). The log decides it, so it is the same on every node.
extension MachineApplier {
    /// Carries out what the configuration at `position` changes: the version in use, and the members with sessions.
    /// - Throws: `FailedCommand` if this release does not know the version.
    func configure(_ position: Int, of batch: EntryBatch) throws {
        guard let payload = batch.withPayload(at: position, { try? MembershipCodec.decode($0) }) else { return }
        try useVersion(of: payload.membership)
        state.cluster = payload.cluster
        state.sessions.members.end(except: payload.membership)
        state.record = nil
    }

    /// Uses the version of this configuration from now on.
    /// - Throws: `FailedCommand` if this release does not know the version. The machine then halts (rule C11).
    func useVersion(of membership: Membership) throws(FailedCommand) {
        if let obstacle = release.obstacle(to: membership) { throw FailedCommand(reason: obstacle, proposal: nil) }
        state.version = membership.machineVersion
    }
}
