import RaftMembership

/// The end of the log before a leader's term, in which it looks for a trial that may have crashed a leader (rule C21).
///
/// A trial leaves no entry until it has succeeded. So the evidence is a heavy command without a prepared one after it.
/// It is in the log, and so outlives the restart of a node that leads again.
struct EarlierTrials: Sendable {
    /// The time for which a new leader looks. It is limited, because the last leader may have had another fault.
    static let minutes: UInt64 = 5
    private static let limit = (entries: 4096, bytes: 16 << 20)

    let host: NodeHost
    let termStart: LogIndex
    /// The terms whose leaders are known to have transferred leadership, and so have not crashed.
    let transferredTerms: [Term]

    /// Throws if an earlier leader has not finished the trial of an equal command. Blocks for as long as the disk does.
    func requireFinished(_ payload: [UInt8], isEnlarged: Bool, of release: StateMachineRelease) throws(RaftError) {
        let fingerprint = payload.withUnsafeBytes(release.fingerprint)
        var index = termStart
        var bytes = 0
        while index > LogIndex(1), termStart - index < Self.limit.entries, bytes < Self.limit.bytes {
            index = index.previous
            guard let entry = try? host.storedEntries(in: index..<index.next, maxBytes: 1), !entry.isEmpty else {
                return
            }
            guard entry.kind(at: 0) == .command else { continue }
            let command = entry.withPayload(at: 0) { [UInt8]($0) }
            bytes += command.count
            guard command.withUnsafeBytes(release.fingerprint) == fingerprint else { continue }
            guard let traits = try? release.traits(of: command, atMost: .max), !traits.isPrepared else { return }
            // The larger budget has probably sufficed then, unless the present command has exceeded it.
            if traits.isEnlarged, !isEnlarged { return }
            guard !transferredTerms.contains(entry.term(at: 0)) else { continue }
            let message =
                "a leader was lost before it had tried out the same heavy command, at entry \(index), which may have "
                + "crashed it: check its log, and retry in \(Self.minutes) minutes if there was another cause"
            throw RaftError(.refused, message, outcome: .rejected)
        }
    }
}
