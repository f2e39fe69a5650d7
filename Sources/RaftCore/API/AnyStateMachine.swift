public import RaftTracing

/// A type-erased state machine whose commands and outputs are bytes. Daemons use it for the state machine that their
/// settings name.
@_documentation(visibility: internal)
public struct AnyStateMachine: StreamingStateMachine, StateMachineWrapper {
    private var machine: any StateMachine

    /// Wraps a state machine.
    public init(_ machine: some StateMachine) { self.machine = machine }

    package var release: StateMachineRelease { StateMachineRelease(of: machine) }

    package var wrappedStore: (any StoredStateMachine)? { machine.stored }

    package var wrappedErrors: DeclaredErrors { machine.declaredErrors }

    package func wrapping(_ copy: any StoredStateMachine) -> Self { Self(copy) }

    /// Passes the state machine to `body`, or its reader if that has the wanted type.
    func withUnwrapped<Wanted, Value>(as wanted: Wanted.Type, _ body: (Wanted) throws -> Value) throws -> Value {
        try machine.withState(as: wanted, body)
    }

    /// Returns the state machine with its own type.
    fileprivate func unwrapped<Machine: StateMachine>(as _: Machine.Type) throws(RaftError) -> Machine {
        if let machine = machine as? Machine { return machine }
        throw machine.mismatch(with: Machine.self)
    }

    public var isInline: Bool { machine.isInline }

    public var metrics: [StateMachineMetric] { machine.metrics }

    public mutating func apply(_ command: [UInt8], at entry: EntryPosition) throws -> [UInt8] {
        try command.withUnsafeBytes { try machine.apply(encoded: $0, at: entry) }
    }

    public mutating func _apply(
        encoded command: UnsafeRawBufferPointer, at entry: EntryPosition, receive: ([UInt8]) -> Void
    ) throws {
        receive(try machine.apply(encoded: command, at: entry))
    }

    public func _prefetch(encoded commands: UnsafeBufferPointer<UnsafeRawBufferPointer>) {
        machine._prefetch(encoded: commands)
    }

    /// Answers an encoded query.
    /// - Throws: `CommandRefused` for a query that cannot be decoded; or the error of the state machine.
    public func answer(_ query: [UInt8]) throws -> [UInt8] { try answer(query, unlessSlow: false) ?? [] }

    /// Answers an encoded query, or returns nil if `unlessSlow` is true and the query is slow.
    package func answer(_ query: [UInt8], unlessSlow: Bool) throws -> [UInt8]? {
        var answer: [UInt8] = []
        let isAnswered = try query.withUnsafeBytes {
            try machine._answer(encoded: $0, into: &answer, unlessSlow: unlessSlow)
        }
        return isAnswered ? answer : nil
    }

    public func makeStreamSet() -> any StreamSet<Self> { machine.makeEncodedStreamSet() }

    public mutating func advance(to entry: EntryPosition) { machine.advance(to: entry) }

    public var nextTimer: CommandTimer<[UInt8]>? { machine.encodedTimer }

    public func snapshot() throws -> (any SnapshotView)? { try machine.snapshot() }

    public mutating func restore(from source: SnapshotSource) throws { try machine.restore(from: source) }

    public mutating func beginNewCluster(timeSince1970 wallClock: Duration) throws {
        try machine.beginNewCluster(timeSince1970: wallClock)
    }

    public static func encodeCommand(_ command: [UInt8], into bytes: inout [UInt8]) { bytes.append(whole: command) }
    public static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    public static func encodeOutput(_ output: [UInt8], into bytes: inout [UInt8]) { bytes.append(whole: output) }
    public static func decodeOutput(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    public static func encodeQuery(_ query: [UInt8], into bytes: inout [UInt8]) { bytes.append(whole: query) }
    public static func decodeQuery(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    public static func encodeAnswer(_ answer: [UInt8], into bytes: inout [UInt8]) { bytes.append(whole: answer) }
    public static func decodeAnswer(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
}

extension AnyStateMachine: TracedStateMachine {
    public mutating func useTracer(_ tracer: RaftTracer) { machine.offerTracer(tracer) }
}

/// The streams of a wrapped state machine, with encoded cursors and answers.
private struct EncodedStreams<Wrapped: StateMachine>: StreamSet {
    var streams: any StreamSet<Wrapped>

    mutating func nextPart(
        of id: StreamID, at cursor: [UInt8], in machine: AnyStateMachine, isIdle: Bool
    ) throws -> StreamPart<[UInt8], [UInt8]> {
        try streams.nextPart(
            of: id, at: Wrapped.query(in: cursor), in: machine.unwrapped(as: Wrapped.self), isIdle: isIdle
        )
        .encoded(for: Wrapped.self)
    }

    mutating func advance(to machine: AnyStateMachine) -> [StreamID] {
        (try? machine.unwrapped(as: Wrapped.self)).map { streams.advance(to: $0) } ?? []
    }

    mutating func close(_ id: StreamID) { streams.close(id) }
}

extension StateMachine {
    fileprivate func withState<Wanted, Value>(as wanted: Wanted.Type, _ body: (Wanted) throws -> Value) throws -> Value
    {
        func pass(_ state: some Any) throws -> Value {
            guard let state = state as? Wanted else { throw mismatch(with: wanted) }
            return try body(state)
        }
        return Self.self != wanted && Reader.self == wanted ? try withReader { try pass($0) } : try pass(self)
    }

    fileprivate func mismatch(with wanted: Any.Type) -> RaftError {
        RaftError(.refused, "this node runs a \(Self.self), not a \(wanted)", outcome: .rejected)
    }

    fileprivate func makeEncodedStreamSet() -> any StreamSet<AnyStateMachine> {
        EncodedStreams<Self>(streams: makeOwnOrDefaultStreamSet())
    }

    /// Returns the query that a client has encoded.
    package static func query(in bytes: [UInt8]) throws(CommandRefused) -> Query {
        do { return try bytes.withUnsafeBytes { try decodeQuery($0) } } catch {
            throw CommandRefused(undecodableQuery: error, name: Self.name, version: Self.version)
        }
    }

    /// The next timer with its encoded command. One that cannot be encoded is empty, and is rejected when it is due.
    fileprivate var encodedTimer: CommandTimer<[UInt8]>? {
        // A closure for `map` would look up the types again, for each batch.
        guard let timer = nextTimer else { return nil }
        return CommandTimer(at: timer.deadline, (try? Self.encoded(timer.command)) ?? [])
    }

    /// Applies an encoded command and returns its encoded output.
    fileprivate mutating func apply(encoded command: UnsafeRawBufferPointer, at entry: EntryPosition) throws -> [UInt8]
    {
        var bytes: [UInt8] = []
        var failure: (any Error)?
        try _apply(encoded: command, at: entry) { output in
            do { try Self.encodeOutput(output, into: &bytes) } catch { failure = error }
        }
        // The command was applied, so an output that cannot be encoded must not stop the node.
        if let failure { throw CommandRefused(unencodableOutput: failure) }
        return bytes
    }
}

extension [UInt8] {
    /// Appends `bytes`. If this array is empty, it becomes `bytes` without a copy.
    fileprivate mutating func append(whole bytes: [UInt8]) {
        if isEmpty { self = bytes } else { append(contentsOf: bytes) }
    }
}
