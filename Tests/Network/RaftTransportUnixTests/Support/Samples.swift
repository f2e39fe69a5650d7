import RaftMembership

@testable import RaftCore

/// Sample envelopes.
enum Samples {
    static func heartbeat(from: Member, to: Member, round: UInt64 = 1) -> Envelope {
        Envelope(
            from: from, to: to,
            message: .heartbeat(Heartbeat(term: 3, attempt: 1, previous: .zero, leaderCommit: .zero, round: round)))
    }

    static func query(from: Member, to: Member, nonce: UInt64 = 7) -> Envelope {
        Envelope(from: from, to: to, message: .formationQuery(FormationQuery(nonce: nonce)))
    }

    /// Returns a batch with one entry whose payload has `size` bytes.
    static func entries(from: Member, to: Member, sequence: UInt64, size: Int) -> Envelope {
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(.command, term: 3, payload: Array(repeating: 0xAB, count: size))
        return Envelope(
            from: from, to: to,
            message: .appendEntries(
                AppendEntries(
                    term: 3, attempt: 1, sequence: sequence, previous: .zero, leaderCommit: .zero,
                    entries: builder.finish())))
    }

    /// Returns the round of a heartbeat, or the sequence number of a batch.
    static func number(of envelope: Envelope) -> UInt64? {
        switch envelope.message {
        case .heartbeat(let message): message.round
        case .appendEntries(let message): message.sequence
        default: nil
        }
    }
}
