/// A state machine that produces the parts of its streams itself, for example so that a reader misses no change.
///
/// Without this protocol, a stream is the answer to its query, now and after each batch of commands.
/// <doc:/RaftCore/Streams> has an example.
public protocol StreamingStateMachine: StateMachine {
    /// Returns an empty set of streams. Each node has one, which is not replicated and outlives snapshots.
    func makeStreamSet() -> any StreamSet<Self>
}

/// The identifier of a stream on its node. A node never reuses one.
public typealias StreamID = UInt64

/// The streams of a ``StreamingStateMachine`` on one node.
///
/// A set is a plain value, without a thread, a clock or a socket. The node schedules the streams, and asks only for
/// streams whose readers are ready. It makes one call at a time, between two batches of commands, which wait for it.
/// The set of a ``StoredStateMachine`` without copies runs on a reader's thread instead, and each call may see a later
/// commit.
public protocol StreamSet<Machine>: Sendable {
    associatedtype Machine: StateMachine

    /// Returns the next part of a stream. The first call for `id` opens the stream.
    ///
    /// Keep a part small, and continue with ``StreamTrigger/immediate``.
    /// - Parameters:
    ///   - cursor: The query of the reader at first, and then ``StreamPart/next`` of the last part.
    ///   - isIdle: Whether the stream's trigger has not occurred, and its reader only asks for progress.
    /// - Throws: any error, to fail the stream with a refusal.
    mutating func nextPart(
        of id: StreamID, at cursor: Machine.Query, in machine: Machine, isIdle: Bool
    ) throws -> StreamPart<Machine.Query, Machine.Answer>

    /// Returns the streams with ``StreamTrigger/wakeUp`` that are affected by the commands since the last call.
    /// Default: none.
    ///
    /// Called after each batch while streams are open, and before parts are produced. Return the streams in an order
    /// that does not depend on hashing, so that a simulation can be replayed.
    mutating func advance(to machine: Machine) -> [StreamID]

    /// Discards the state of a closed stream. Default: does nothing.
    mutating func close(_ id: StreamID)
}

extension StreamSet {
    public mutating func advance(to machine: Machine) -> [StreamID] { [] }
    public mutating func close(_ id: StreamID) {}
}

/// One step of a stream: an answer, the cursor to resume from, and the trigger for the next step.
public struct StreamPart<Query: Sendable, Answer: Sendable>: Sendable {
    /// The answer for the reader; nil if only the cursor moves.
    public var answer: Answer?
    /// The query that resumes the stream after this part, on any member. Nil finishes the stream.
    public var next: Query?
    /// The event after which the node asks for the next part.
    public var trigger: StreamTrigger

    public init(_ answer: Answer?, next: Query?, trigger: StreamTrigger = .nextBatch) {
        self.answer = answer
        self.next = next
        self.trigger = trigger
    }
}

/// The event after which a node asks for the next part of a stream, as soon as the reader is ready for it.
///
/// Later releases may add cases, so a `switch` needs a `default`.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum StreamTrigger: Hashable, Sendable {
    /// No event: the next part is ready.
    case immediate
    /// The next batch of commands, or an installed snapshot.
    case nextBatch
    /// A call of ``StreamSet/advance(to:)`` that returns the stream.
    case wakeUp
}

/// The default stream set, for a state machine that has none: it repeats each query after each batch.
private struct RepeatedQueries<Machine: StateMachine>: StreamSet {
    func nextPart(
        of id: StreamID, at cursor: Machine.Query, in machine: Machine, isIdle: Bool
    ) throws -> StreamPart<Machine.Query, Machine.Answer> {
        StreamPart(isIdle ? nil : try machine.answer(cursor), next: cursor)
    }
}

extension StateMachine {
    /// Returns an empty set of this state machine's own streams, or of the default ones.
    package func makeOwnOrDefaultStreamSet() -> any StreamSet<Self> {
        (self as? any StreamingStateMachine)?.makeErasedStreamSet() as? any StreamSet<Self> ?? RepeatedQueries()
    }
}

extension StreamingStateMachine {
    fileprivate func makeErasedStreamSet() -> any StreamSet { makeStreamSet() }
}

extension StreamPart {
    /// Returns this part with its answer and its cursor in the encoding of `machine`.
    package func encoded<Machine: StateMachine>(for machine: Machine.Type) throws -> StreamPart<[UInt8], [UInt8]>
    where Machine.Query == Query, Machine.Answer == Answer {
        var part = StreamPart<[UInt8], [UInt8]>(nil, next: nil, trigger: trigger)
        if let answer {
            var bytes: [UInt8] = []
            try Machine.encodeAnswer(answer, into: &bytes)
            part.answer = bytes
        }
        if let next {
            var bytes: [UInt8] = []
            try Machine.encodeQuery(next, into: &bytes)
            part.next = bytes
        }
        return part
    }
}
