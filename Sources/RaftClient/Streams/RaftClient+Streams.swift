import NIOCore
public import RaftCore

extension RaftClient {
    /// Streams the encoded results of an encoded query: the current result, then one after changes that affect it.
    ///
    /// Any member serves the stream. If it fails, hangs or is partitioned from the leader, the stream resumes on
    /// another member, from its cursor. It throws as a query does if no member accepts it within
    /// ``RaftClientOptions/timeout``.
    ///
    /// The client buffers at most one unread result.
    /// - Parameter guarantee: How fresh the state of the first result must be. Later results never go back in time.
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
