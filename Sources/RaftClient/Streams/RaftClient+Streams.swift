import NIOCore
public import RaftCore

extension RaftClient {
    /// Returns the encoded answers to an encoded query, now and after the changes that concern it.
    ///
    /// Any member serves the stream. If it fails, hangs or is cut off from the leader, the stream goes on at another
    /// member, from its cursor. It throws as a query does if no member takes it within ``RaftClientOptions/timeout``.
    ///
    /// The client holds at most one answer that the reader has not taken.
    /// - Parameter guarantee: how fresh the state of the first answer must be. Later answers never go back.
    public func stream(_ query: [UInt8], _ guarantee: ReadGuarantee = .linearizable) -> RaftStream<[UInt8]> {
        RaftStream { [self] in
            let id = makeID()
            withRouter { $0.streams.open(id, query: query, guarantee, router: $0) }
            return RaftStream.Source(
                next: {
                    await withCheckedContinuation { continuation in
                        let isOpen = self.withRouter { $0.streams.next(id) { continuation.resume(returning: $0) } }
                        if !isOpen { continuation.resume(returning: .failure(.clientClosed)) }
                    }
                },
                requestProgress: { self.withRouter { $0.streams.requestProgress(id) } },
                close: { self.withRouter { $0.streams.close(id) } })
        }
    }
}

extension RaftError {
    static let clientClosed = RaftError(.closed, "the client was closed")
}
