@_documentation(visibility: internal) @_exported public import RaftCoding
@_exported public import RaftMembership

// `LogIndex` and `NodeID` are a part of the interface of state machines and nodes.

/// A deterministic state machine that a cluster replicates by applying committed commands (§2).
///
/// A state machine is plain synchronous code and needs no knowledge of Raft. Commands come one at a time. The same
/// commands in the same order must give the same outputs on every node, so do not use clocks, random numbers, the
/// order of a set or a dictionary, or `hashValue` and `Hasher`, whose results differ in every process.
///
/// ```swift
/// struct Counter: StateMachine, Codable {
///     private(set) var total = 0
///
///     mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
///         guard amount >= 0 else { throw CommandRefused("the amount \(amount) is negative") }
///         total += amount
///         return total
///     }
///     func answer(_ question: String) -> Int { total }
/// }
/// ```
///
/// Only ``apply(_:at:)`` has no default. The parent protocol ``StateMachineCodec`` has the name, the versions and the
/// encoding, for which `Codable` types need no code. <doc:/RaftCore/StateMachines> shows a larger state machine.
public protocol StateMachine: StateMachineCodec {
    // The first four types are those of the parent. They are repeated so that the compiler infers them from `apply` and
    // `answer`.

    /// The type of a change that clients propose.
    associatedtype Command
    /// The type of a command's result, which its proposer receives.
    associatedtype Output
    /// The type of a question that clients ask. `Never` for a state machine without queries.
    associatedtype Query = Never
    /// The type of the answer to a query.
    associatedtype Answer = Never
    /// The type that the closure of a read gets. Default: a copy of the state machine itself.
    associatedtype Reader = Self

    /// Applies the next committed command and returns its output.
    ///
    /// - Parameters:
    ///   - command: The command that was proposed.
    ///   - entry: The command's index, the log's time and the version in use. They are the same on every node.
    /// - Throws: `CommandRefused` to refuse the command: its proposer gets the reason, and the state machine continues.
    ///   A state machine in memory can instead declare a `Codable` error type, as in `throws(SeatError)`, whose values
    ///   are refusals too. Do not change the state before a refusal. On any other error the state machine halts before
    ///   this command, and the node keeps running without it (rules C7, C11).
    mutating func apply(_ command: Command, at entry: EntryPosition) throws -> Output

    /// Returns the answer to a query from the current state, without changing it.
    ///
    /// Runs on a copy of the state machine, on any thread, while the original may apply further commands. If the state
    /// is in a class, protect it or copy it before a change.
    ///
    /// - Throws: any error, to refuse the query. Only the caller of the query is affected. It gets the value of a
    ///   `CommandRefused` or of a declared error type, as for ``apply(_:at:)``.
    func answer(_ query: Query) throws -> Answer

    /// Passes the current state to `body`, for a read. Default: passes `self`.
    ///
    /// A ``StoredStateMachine`` passes something that shows its last commit until `body` returns (rule C13).
    func withReader<Value>(_ body: (Reader) throws -> Value) throws -> Value

    /// Returns whether the answer to a query may take more than about a millisecond. Default: false.
    ///
    /// A node answers such a query of a remote client on another thread, where it delays no commands and heartbeats.
    func isSlow(_ query: Query) -> Bool

    /// Tells the state machine of a committed entry that has no command to apply (rule C4). Default: does nothing.
    ///
    /// Each entry goes either to ``apply(_:at:)`` or to this method, never to both. This one gets no-ops, pulses,
    /// configurations and the entries that manage sessions, and also commands that are not run, such as the retry of
    /// an applied command, or one that an operator has skipped. Entries that a restored snapshot covers go to neither.
    ///
    /// Few state machines need it. A new version begins at a configuration, so this is the place to migrate a state
    /// before the next command.
    mutating func advance(to entry: EntryPosition)

    // MARK: Time

    /// The command that the leader proposes when the log's time has reached a deadline (rule K4). Default: nil.
    ///
    /// It is read after each batch of commands, so it must be fast. The command may come late, or twice: let
    /// ``apply(_:at:)`` decide from the entry's time what is due.
    var nextTimer: CommandTimer<Command>? { get }

    // MARK: Applying

    /// Whether applying a command takes only microseconds, so that it may run on the driver's queue. Default: false.
    ///
    /// True avoids a thread hop for the commands of remote clients; those of tasks need none (rule P13). Heartbeats
    /// then wait for the command that is being applied, so the slowest must take far less than an election timeout.
    var isInline: Bool { get }

    // MARK: Metrics

    /// The state machine's own metrics, including the values and problems that operators see. Default: none.
    ///
    /// Read between two commands, about once a second, so it must be fast. A state machine that has none in its initial
    /// state is not asked again.
    var metrics: [StateMachineMetric] { get }

    // MARK: Snapshots

    /// Returns a view of the current state, from which a snapshot is written (§7). Default: the encoding of a `Codable`
    /// state machine; nil for any other.
    ///
    /// No command is applied until it returns, so it must be fast: keep a large state in a copy-on-write structure. Nil
    /// means that this state machine has no snapshots; its log then grows without limit, slowly even when idle.
    func snapshot() throws -> (any SnapshotView)?

    /// Replaces the state with that of a snapshot.
    ///
    /// Runs on a copy of the state machine, while the original continues.
    /// - Throws: any error if the snapshot cannot be read. The state machine then halts before it, and the node keeps
    ///   running without it (rule C11).
    mutating func restore(from source: SnapshotSource) throws

    /// Tells the state machine that a new cluster begins with its state, after a restore or a recovery (rule Q1).
    /// Default: does nothing.
    ///
    /// Later commands of the old cluster may be lost, although clients have seen their results. Change here what must
    /// not repeat, such as numbers that the state machine issues. It is called once, on one host, and every member gets
    /// the result as its first snapshot. A ``StoredStateMachine`` gets it within a transaction.
    /// - Parameter wallClock: The time since 1970 on that host.
    /// - Throws: any error; the restore or recovery then fails with it.
    mutating func beginNewCluster(timeSince1970 wallClock: Duration) throws

    // MARK: Declared errors

    // The state machine's own `apply` and `answer` also satisfy the two requirements below, from which the compiler
    // infers the types in their `throws`. Nothing calls them. The requirements above stay untyped, because generic code
    // could otherwise no longer write `catch SeatError.taken` around them. Overloads must differ in more than their
    // errors, so these have result types of their own.

    /// The error type that `apply` declares: `any Error` for a plain `throws`, and `Never` for none.
    associatedtype _ApplyError: Error = any Error
    /// The error type that `answer` declares.
    associatedtype _AnswerError: Error = any Error
    /// The result type of `apply`, which is `Output`.
    associatedtype _ApplyResult = Output
    /// The result type of `answer`, which is `Answer`.
    associatedtype _AnswerResult = Answer

    /// The method `apply`, with its declared error type.
    @_documentation(visibility: internal) @_disfavoredOverload
    mutating func apply(_ command: Command, at entry: EntryPosition) throws(_ApplyError) -> _ApplyResult

    /// The method `answer`, with its declared error type.
    @_documentation(visibility: internal) @_disfavoredOverload
    func answer(_ query: Query) throws(_AnswerError) -> _AnswerResult

    // MARK: Hooks for speed

    // The framework calls these with the bytes of commands and queries. Their defaults are compiled together with the
    // state machine, where all types are known, which makes them fast. The underscore hides them from documentation and
    // from code completion, because a state machine is complete without them.

    /// Decodes a command, and returns its traits.
    ///
    /// Called for each encoded command before it is proposed (rule C9). Implement it to avoid the cost of decoding. It
    /// must agree with ``StateMachineCodec/decodeCommand(_:)`` and ``StateMachineCodec/traits(of:)``.
    static func _traits(ofEncoded command: UnsafeRawBufferPointer) throws -> CommandTraits

    /// Decodes a command, applies it, and passes its output to `receive`.
    ///
    /// Called for each command of the log. Implement it to apply a command without copying it. It must have the effect
    /// of ``apply(_:at:)``, and `command` is valid only until it returns.
    /// - Throws: ``UndecodableCommand``, or the error of ``apply(_:at:)``.
    mutating func _apply(
        encoded command: UnsafeRawBufferPointer, at entry: EntryPosition, receive: (Output) -> Void
    ) throws

    /// Lets the state machine prefetch data for the commands that probably come next. Default: does nothing.
    ///
    /// Applying a command to a large state in memory is mostly waiting for that memory. Here a state machine can load
    /// it for many commands at once. This is only a hint, and must have no effect on results: nodes get different
    /// calls, and a command may not be valid, or may never be applied. `commands` is valid only until it returns.
    func _prefetch(encoded commands: UnsafeBufferPointer<UnsafeRawBufferPointer>)

    /// Decodes a query, and appends the encoded answer to `answer`.
    ///
    /// Called for each query of a remote client. It must give the answer of ``answer(_:)``.
    /// - Returns: False, without an answer, if `unlessSlow` is true and the query is slow.
    func _answer(encoded query: UnsafeRawBufferPointer, into answer: inout [UInt8], unlessSlow: Bool) throws -> Bool

    /// The deadline of ``nextTimer``. It is read after each batch.
    var _nextDeadline: Duration? { get }
}

extension StateMachine {
    @inlinable public var nextTimer: CommandTimer<Command>? { nil }
    @inlinable public var _nextDeadline: Duration? { nextTimer?.deadline }
    public mutating func advance(to entry: EntryPosition) {}
    public func isSlow(_ query: Query) -> Bool { false }
    public var isInline: Bool { false }
    public func _prefetch(encoded commands: UnsafeBufferPointer<UnsafeRawBufferPointer>) {}
    public var metrics: [StateMachineMetric] { [] }

    public mutating func beginNewCluster(timeSince1970 wallClock: Duration) {}
    public func snapshot() throws -> (any SnapshotView)? { nil }
    public mutating func restore(from source: SnapshotSource) throws {
        throw StorageError(.misuse, "a \(Self.self) cannot be restored, because it does not support snapshots")
    }

    @inlinable
    public static func _traits(ofEncoded command: UnsafeRawBufferPointer) throws -> CommandTraits {
        traits(of: try decodeCommand(command))
    }

    @inlinable
    public mutating func _apply(
        encoded command: UnsafeRawBufferPointer, at entry: EntryPosition, receive: (Output) -> Void
    ) throws {
        let decoded: Command
        do { decoded = try Self.decodeCommand(command) } catch { throw UndecodableCommand(error) }
        receive(try apply(decoded, at: entry))
    }

    @inlinable
    public func _answer(encoded query: UnsafeRawBufferPointer, into answer: inout [UInt8], unlessSlow: Bool) throws
        -> Bool
    {
        let decoded: Query
        do { decoded = try Self.decodeQuery(query) } catch {
            throw CommandRefused(undecodableQuery: error, name: Self.name, version: Self.version)
        }
        if unlessSlow, isSlow(decoded) { return false }
        try Self.encodeAnswer(self.answer(decoded), into: &answer)
        return true
    }
}

extension StateMachine where Reader == Self {
    @inlinable
    public func withReader<Value>(_ body: (Self) throws -> Value) throws -> Value { try body(self) }
}

extension StateMachine where Query == Never {
    public func answer(_ query: Never) -> Answer {}

    public func _answer(encoded query: UnsafeRawBufferPointer, into answer: inout [UInt8], unlessSlow: Bool) throws
        -> Bool
    {
        throw CommandRefused("a \(Self.self) answers no queries")
    }
}

extension StateMachine where Self: Codable {
    public func snapshot() throws -> (any SnapshotView)? { CodableView(machine: self) }
    public mutating func restore(from source: SnapshotSource) throws { self = try source.decode() }
}

/// The error for a command in the log that this release of the state machine cannot decode (rule C7).
public struct UndecodableCommand: Error, CustomStringConvertible {
    /// The reason why the state machine halts.
    public let description: String

    /// Wraps the error of ``StateMachineCodec/decodeCommand(_:)``.
    public init(_ error: any Error) {
        description =
            (error as? BinaryCodingError)?.reasonToHalt(at: "the command")
            ?? "the command cannot be decoded, perhaps because a newer release has written it: \(error)"
    }
}

extension BinaryCodingError {
    /// Returns why this release cannot read stored data, with the remedies.
    func reasonToHalt(at subject: String) -> String {
        "\(subject) cannot be decoded: it \(self)" + (remedy.map { " (\($0))" } ?? "")
    }
}

/// The position of an entry in the log, with the log's time and the version of the state machine there. It is the same
/// on every node.
public struct EntryPosition: Hashable, Sendable {
    /// The index of the entry.
    public let index: LogIndex
    /// The version of the state machine that the cluster uses for this entry. It decides what a command does (rule
    /// C10).
    public let version: Int
    /// The secret from which the entry's random values follow (rule C23). Each leader renews it.
    ///
    /// It is nil in a `TestCluster`, and for entries from before a cluster's upgrade from release 0.1.0 was complete.
    /// Their values follow from ``index`` alone, and so are predictable.
    public let randomKey: RandomKey?
    private let nanoseconds: UInt64

    /// The log's time when the leader appended the entry (rule K3).
    ///
    /// It begins at zero, is monotonic, and never runs faster than real time, apart from clock drift. It pauses while
    /// the cluster accepts no commands.
    public var time: Duration { .nanoseconds(Int64(clamping: nanoseconds)) }

    /// Creates a position for tests of a state machine.
    public init(index: LogIndex, time: Duration = .zero, version: Int = 1, randomKey: RandomKey? = nil) {
        let nanoseconds = UInt64(clamping: time.attoseconds / 1_000_000_000)
        self.init(index: index, nanoseconds: nanoseconds, version: version, randomKey: randomKey)
    }

    init(index: LogIndex, nanoseconds: UInt64, version: Int, randomKey: RandomKey?) {
        self.index = index
        self.nanoseconds = nanoseconds
        self.version = version
        self.randomKey = randomKey
    }
}

/// A command that becomes due at a deadline in the log's time (rule K4).
public struct CommandTimer<Command: Sendable>: Sendable {
    /// The ``EntryPosition/time`` from which the command is proposed.
    public var deadline: Duration
    /// The command that the leader proposes.
    public var command: Command

    public init(at deadline: Duration, _ command: Command) {
        self.deadline = deadline
        self.command = command
    }
}

extension CommandTimer {
    /// The deadline in nanoseconds, rounded up so that the command's entry is not before it.
    package var nanoseconds: UInt64 { deadline.nanosecondsRoundedUp }
}

extension Duration {
    var nanosecondsRoundedUp: UInt64 {
        UInt64(clamping: (min(self, .seconds(Int64.max)).attoseconds + 999_999_999) / 1_000_000_000)
    }
}
