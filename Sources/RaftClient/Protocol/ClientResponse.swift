package import RaftCore
package import RaftMembership

/// A node's response to a request.
package struct ClientResponse: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// The answer to a query.
        case bytes([UInt8])
        /// The output of a command, and its index in the log. The index is 0 if the node does not report it.
        case output([UInt8], LogIndex)
        case error(RaftError)
        /// The JSON of the reply to an `OperatorCall`.
        case reply([UInt8])
        case session(OpenedSession)
        /// The log's time in nanoseconds.
        case time(UInt64)
        case streamPart(RemoteStreamPart)
    }

    package let kind: Kind

    package init(_ kind: Kind) { self.kind = kind }

    /// The output of a command, or the answer to a query.
    package var bytes: [UInt8]? {
        switch kind {
        case .bytes(let bytes), .output(let bytes, _): bytes
        default: nil
        }
    }

    /// The index of the command in the log, or nil if the node does not report it.
    package var index: LogIndex? {
        if case .output(_, let index) = kind, index > .zero { index } else { nil }
    }

    /// Decodes the reply to a call; nil if this is another response, or not valid.
    package func reply<Call: OperatorCall>(to _: Call.Type) -> Call.Reply? {
        if case .reply(let body) = kind { try? WireJSON.decode(Call.Reply.self, from: body) } else { nil }
    }

    /// The session that was opened.
    package var session: OpenedSession? {
        if case .session(let session) = kind { session } else { nil }
    }

    /// The log's time.
    package var time: Duration? {
        if case .time(let nanoseconds) = kind { .nanoseconds(nanoseconds) } else { nil }
    }

    package var streamPart: RemoteStreamPart? {
        if case .streamPart(let part) = kind { part } else { nil }
    }
}
