import RaftMembership
import RaftTracing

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

// Handles changes of sessions that the log has made.
extension Driver {
    func sessionOpened(_ session: SessionID) {
        tracer.debug(
            .sessionOpened, "client session \(session) is open", fields: [.index(session.index.rawValue)])
    }

    func sessionsExpired(_ count: Int, at index: LogIndex) {
        tracer.info(
            .sessionExpired, "\(count) client sessions expired at entry \(index)",
            fields: [.count(count), .index(index.rawValue)])
    }
}
