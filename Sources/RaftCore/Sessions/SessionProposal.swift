import RaftMembership

/// The session part of a proposal. Only the driver knows the leader's time, so it creates the entry.
package enum SessionRequest: Hashable, Sendable {
    case call(SessionCall)
    case open(nonce: UInt64)
    case close(SessionID)

    func draft(payload: [UInt8], at time: UInt64, _ limits: SessionLimits) -> EntryDraft {
        switch self {
        case .call(let call):
            EntryDraft(
                .command, extensions: EntryExtensions(call: call, leaderTime: time).encode(), payload: payload)
        case .open(let nonce):
            EntryDraft(
                .session, extensions: EntryExtensions(leaderTime: time).encode(),
                payload: SessionCommand.open(nonce: nonce, limits).encode())
        case .close(let session):
            EntryDraft(
                .session, extensions: EntryExtensions(leaderTime: time).encode(),
                payload: SessionCommand.close(session).encode())
        }
    }
}
