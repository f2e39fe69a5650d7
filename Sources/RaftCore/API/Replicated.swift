/// A replicated state machine, wherever it runs: your own ``Raft`` node, a daemon's node, or a cluster behind a client.
///
/// Write code that uses a state machine against this protocol, and it works in all three places. It need not know which
/// node leads.
///
/// Each call throws `cancelled` as soon as its task is cancelled. A command that was already submitted continues, and
/// its outcome is *unknown* (rule W13).
public protocol Replicated<Machine>: Sendable {
    associatedtype Machine: StateMachineCodec

    /// Proposes `command`, which every member then applies. Returns the output of the state machine.
    ///
    /// - Throws: `RaftError`. Its `outcome` says whether the command was rejected, or may still be applied (rule W1).
    func propose(_ command: Machine.Command) async throws(RaftError) -> Machine.Output

    /// Proposes `command` idempotently: if a command with the same key was already applied, returns its output or
    /// throws its refusal (rule W12).
    ///
    /// A retry is therefore safe through any member, and after a failover, for ``RaftOptions/idempotencyKeyTimeout``.
    ///
    /// - Parameters:
    ///   - command: The command. If attempts can differ, as in a timestamp, conform it to ``RetryComparable``.
    ///   - idempotencyKey: The name of the request, of 1 to 255 bytes; nil for none. All callers share one namespace.
    /// - Throws: `RaftError`: code `idempotencyKeyReused` if the key belongs to another command, `overloaded` if the
    ///   cluster holds too many keys, or an error of ``propose(_:)``.
    func propose(_ command: Machine.Command, idempotencyKey: String?) async throws(RaftError) -> Machine.Output

    /// Proposes several commands, which are applied in this order. Each has its own outcome. No command after a
    /// rejected one is applied.
    ///
    /// - Returns: an outcome for each command, in order.
    /// - Throws: `RaftError` if nothing was proposed, for example because a command cannot be encoded. If the task is
    ///   cancelled, `cancelled`, with the outcome *unknown* unless no command was submitted.
    func propose(batch commands: [Machine.Command]) async throws(RaftError) -> [Result<Machine.Output, RaftError>]

    /// Submits `command` without waiting for its outcome, so that one task can keep many commands in flight.
    ///
    /// Commands that are submitted one after the other are applied in that order. Each has its own outcome, as in
    /// ``propose(_:)``, and one that fails does not stop the later ones. The call waits while too many are in flight.
    /// Default: waits for the outcome of each command.
    ///
    /// - Throws: `RaftError` if the command was not submitted: it cannot be encoded, or the task is cancelled.
    func submit(_ command: Machine.Command) async throws(RaftError) -> PendingOutput<Machine.Output>

    /// Returns the state machine's answer to `query`, from a state that is as fresh as `guarantee` requires.
    func query(_ query: Machine.Query, _ guarantee: ReadGuarantee) async throws(RaftError) -> Machine.Answer

    /// Returns a stream of answers to `query`: the current one, and another after each relevant change. See
    /// <doc:/RaftCore/Streams>.
    ///
    /// - Parameter guarantee: how fresh the state of the first answer must be. Later answers are never older than
    ///   earlier ones.
    func stream(_ query: Machine.Query, _ guarantee: ReadGuarantee) -> RaftStream<Machine.Answer>

    /// Returns an estimate of the log's time, to show the time that is left until a deadline (rule K3).
    ///
    /// Do not use it to decide whether something is due. Only the state machine does that, from the time of an entry.
    func logTime() async throws(RaftError) -> Duration
}

extension Replicated {
    public func submit(_ command: Machine.Command) async throws(RaftError) -> PendingOutput<Machine.Output> {
        try RaftError.checkCancellation()
        _ = try Machine.payload(of: command)
        do {
            let output = try await propose(command)
            return PendingOutput { output }
        } catch {
            return PendingOutput { () throws(RaftError) in throw error }
        }
    }

    /// Returns the state machine's answer to `query`. It reflects every previously acknowledged command.
    public func query(_ query: Machine.Query) async throws(RaftError) -> Machine.Answer {
        try await self.query(query, .linearizable)
    }

    /// Returns a stream of answers to `query`: the current one, and another after each relevant change.
    ///
    /// The first answer reflects every command that was acknowledged before it was awaited.
    public func stream(_ query: Machine.Query) -> RaftStream<Machine.Answer> { stream(query, .linearizable) }
}

extension Replicated<AnyStateMachine> {
    /// Returns a typed view of this cluster, with the commands and queries of `type`.
    /// - Parameter type: The state machine that the cluster runs, or a codec with the same types and encoding.
    public func machine<Typed: StateMachineCodec>(_ type: Typed.Type) -> some Replicated<Typed> {
        TypedMachine<Typed, Self>(bytes: self)
    }
}

extension Raft<AnyStateMachine> {
    /// Returns this node with the state machine `type`, which must be the type that it runs, or its `Reader`.
    package func node<Typed: StateMachine>(_ type: Typed.Type) -> any RaftNode<Typed> {
        TypedMachine<Typed, Raft>(bytes: self)
    }
}

/// Translates between a state machine's types and the bytes of a client or a daemon's node.
private struct TypedMachine<Machine: StateMachineCodec, Bytes: Replicated<AnyStateMachine>>: Replicated {
    let bytes: Bytes

    func propose(_ command: Machine.Command) async throws(RaftError) -> Machine.Output {
        try Self.output(in: try await bytes.propose(try Machine.payload(of: command)))
    }

    func propose(_ command: Machine.Command, idempotencyKey: String?) async throws(RaftError) -> Machine.Output {
        try Self.output(in: try await bytes.propose(try Machine.payload(of: command), idempotencyKey: idempotencyKey))
    }

    func propose(batch commands: [Machine.Command]) async throws(RaftError) -> [Result<Machine.Output, RaftError>] {
        var payloads: [[UInt8]] = []
        for command in commands { payloads.append(try Machine.payload(of: command)) }
        var outcomes = try await bytes.propose(batch: payloads)
        // Each output is freed once it is decoded, so that the batch is not in memory twice.
        // Generic closures for `map` would take three times as long as the decoding.
        var results: [Result<Machine.Output, RaftError>] = []
        results.reserveCapacity(outcomes.count)
        for position in outcomes.indices {
            do throws(RaftError) {
                results.append(.success(try Self.output(in: exchange(&outcomes[position], with: .success([])).get())))
            } catch {
                results.append(.failure(error))
            }
        }
        return results
    }

    func submit(_ command: Machine.Command) async throws(RaftError) -> PendingOutput<Machine.Output> {
        let pending = try await bytes.submit(try Machine.payload(of: command))
        return PendingOutput { () throws(RaftError) in try Self.output(in: try await pending.value) }
    }

    func query(_ query: Machine.Query, _ guarantee: ReadGuarantee) async throws(RaftError) -> Machine.Answer {
        try Self.answer(in: try await bytes.query(try Self.encoded(query), guarantee)).get()
    }

    func stream(_ query: Machine.Query, _ guarantee: ReadGuarantee) -> RaftStream<Machine.Answer> {
        do { return bytes.stream(try Self.encoded(query), guarantee).mapAnswers { Self.answer(in: $0) } } catch {
            return RaftStream(failingWith: error)
        }
    }

    func logTime() async throws(RaftError) -> Duration { try await bytes.logTime() }

    private static func encoded(_ query: Machine.Query) throws(RaftError) -> [UInt8] {
        var encoded: [UInt8] = []
        do { try Machine.encodeQuery(query, into: &encoded) } catch {
            throw RaftError(.refused, "the query cannot be encoded: \(error)", outcome: .rejected)
        }
        return encoded
    }

    private static func answer(in bytes: [UInt8]) -> Result<Machine.Answer, RaftError> {
        Result { try bytes.withUnsafeBytes { try Machine.decodeAnswer($0) } }
            .mapError { RaftError(.refused, "the answer cannot be decoded for \(Machine.name): \($0)") }
    }

    private static func output(in bytes: [UInt8]) throws(RaftError) -> Machine.Output {
        do { return try bytes.withUnsafeBytes { try Machine.decodeOutput($0) } } catch {
            throw RaftError(
                .outputLost,
                "the command was applied, but its output cannot be decoded for \(Machine.name): \(error)")
        }
    }
}

extension TypedMachine: RaftNode where Machine: StateMachine, Bytes == Raft<AnyStateMachine> {
    func propose(_ command: Machine.Command, ifTermIs term: Term) async throws(RaftError) -> Machine.Output {
        try Self.output(in: try await bytes.propose(try Machine.payload(of: command), ifTermIs: term))
    }

    func acquireWriteLock(_ options: WriteLockOptions) async throws(RaftError) -> WriteLock<Machine> {
        let lock = try await bytes.acquireWriteLock(options)
        return lock.converted { command, count in
            do throws(RaftError) {
                let output = try await lock.propose(try Machine.payload(of: command), writtenBytes: count)
                return .success(try Self.output(in: output))
            } catch {
                return .failure(error)
            }
        }
    }

    func read<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> Value {
        try await bytes.read(guarantee) { try $0.withUnwrapped(as: Machine.self) { try $0.withReader(body) } }
    }

    func observe<Value: Sendable>(
        _ guarantee: ReadGuarantee, _ body: @escaping @Sendable (Machine.Reader) throws -> Value?
    ) -> RaftStream<Value> {
        bytes.observe(guarantee) { try $0.withUnwrapped(as: Machine.self) { try $0.withReader(body) } }
    }

    var outputs: RaftOutputs<Machine.Output> { bytes.outputs.converted { try Self.output(in: $0) } }

    func readWithOutputs<Value: Sendable>(
        _ body: @escaping @Sendable (Machine.Reader) throws -> Value
    ) async throws -> (value: Value, outputs: RaftOutputs<Machine.Output>) {
        let (value, outputs) = try await bytes.readWithOutputs(checking: { machine, check in
            try machine.withUnwrapped(as: Machine.self) { try $0.withReader(after: check, body) }
        })
        return (value, outputs.converted { try Self.output(in: $0) })
    }

    var leadership: AsyncStream<RaftLeadership> { bytes.leadership }

    func logTime() async throws(RaftError) -> Duration { try await bytes.logTime() }

    func status() async -> RaftStatus { await bytes.status() }

    func transferLeadership(to target: NodeID?) async throws(RaftError) -> NodeID {
        try await bytes.transferLeadership(to: target)
    }

    func backup(_ guarantee: ReadGuarantee) async throws(RaftError) -> RaftBackup {
        try await bytes.backup(guarantee)
    }
}

extension StateMachineCodec {
    /// Throws if this program cannot decode a command that it has encoded, which would halt every member (rule C9).
    @inlinable
    package static func requireDecodable(_ payload: [UInt8]) throws(RaftError) {
        do { _ = try payload.withUnsafeBytes(decodeCommand) } catch { throw .undecodableCommand(error) }
    }

    /// Returns the encoded command, as it is proposed.
    @inlinable
    package static func payload(of command: Command) throws(RaftError) -> [UInt8] {
        do { return try encoded(command) } catch { throw .unencodableCommand(error) }
    }
}

extension RaftError {
    @usableFromInline
    static func unencodableCommand(_ error: any Error) -> RaftError {
        RaftError(.refused, "the command cannot be encoded: \(error)", outcome: .rejected)
    }

    @usableFromInline
    static func undecodableCommand(_ error: any Error) -> RaftError {
        let message =
            "the command cannot be decoded from its own encoding: it \(error); a property such as "
            + "`let id = UUID()` is written but never read, so declare it with `var`"
        return RaftError(.refused, message, outcome: .rejected)
    }
}
