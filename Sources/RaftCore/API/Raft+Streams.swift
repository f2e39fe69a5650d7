extension Raft {
    // MARK: Streams

    /// Returns a stream of answers to `query`: the current one, and another after each relevant change.
    ///
    /// You can call this on any member. While the member has no leader, the stream waits: watch ``leadership`` to
    /// notice that.
    ///
    /// The stream throws on opening as ``query(_:_:)`` does. Later it throws `refused` if the state machine does, and
    /// `halted`, `removed` or `stopped` if this node applies no more commands.
    /// - Parameter guarantee: how fresh the state of the first answer must be.
    public func stream(
        _ query: Machine.Query, _ guarantee: ReadGuarantee = .linearizable
    ) -> RaftStream<Machine.Answer> {
        RaftStream { [self] in RaftStream.Source(openStream(query, guarantee, waitsForFormation: true)) }
    }

    /// Callback variant of ``stream(_:_:)``.
    /// - Parameter hasCapacity: Returns whether the reader can take an answer now: see `OpenStream`.
    package func openStream(
        _ query: Machine.Query, _ guarantee: ReadGuarantee = .linearizable,
        waitsForFormation: Bool = false, hasCapacity: @escaping @Sendable () -> Bool = { true }
    ) -> NodeStream<Machine> {
        begin(
            NodeStream<Machine>(query, in: driver.applyQueue.streams, hasCapacity: hasCapacity), guarantee,
            waitsForFormation: waitsForFormation)
    }

    public func observe<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value?
    ) -> RaftStream<Value> {
        RaftStream { [self] in
            RaftStream.Source(begin(OpenStream(observing: body, in: driver.applyQueue.streams), guarantee))
        }
    }

    /// Begins a stream as soon as the state is recent enough.
    private func begin<Cursor, Answer>(
        _ stream: OpenStream<Machine, Cursor, Answer>, _ guarantee: ReadGuarantee, waitsForFormation: Bool = true
    ) -> OpenStream<Machine, Cursor, Answer> {
        read(
            guarantee,
            completion: { [self] result in
                guard case .failure(let rejection) = result else { return stream.begin() }
                guard waitsForFormation, rejection.code == .notFormed else { return stream.end(rejection) }
                Task {
                    do throws(RaftError) {
                        try await waitForFormation(after: rejection)
                        _ = begin(stream, guarantee)
                    } catch {
                        stream.end(error)
                    }
                }
            })
        return stream
    }
}
