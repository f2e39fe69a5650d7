import RaftMembership

/// The session part of a proposal. Only the driver knows the leader's time, so it creates the entry.
package enum SessionRequest: Hashable, Sendable {
    case call(SessionCall)
    case key(IdempotencyKey)
    case open(nonce: UInt64)
    case close(SessionID)
    case digest
    case scrub
    case retest
    indirect case library(LibraryChange)

    func draft(payload: [UInt8], at time: UInt64, _ options: EngineOptions) -> EntryDraft {
        let command: ControlCommand
        switch self {
        case .call(let call):
            return EntryDraft(
                .command, extensions: EntryExtensions(call: call, leaderTime: time).encode(), payload: payload)
        case .key(let key):
            let extensions = EntryExtensions(leaderTime: time, keyed: KeyedCall(key, options.options))
            return EntryDraft(.command, extensions: extensions.encode(), payload: payload)
        case .open(let nonce): command = .open(nonce: nonce, options.sessions)
        case .close(let session): command = .close(session)
        case .digest: command = .digest
        case .scrub: command = .scrub
        case .retest: command = .retest
        case .library(let change): command = .library(change)
        }
        return EntryDraft(.session, extensions: EntryExtensions(leaderTime: time).encode(), payload: command.encode())
    }
}
