/// One step of a stream: an answer, the cursor to go on from, and the change that the stream waits for.
///
/// ``StateMachine/stream(_:after:)`` returns it. <doc:/RaftCore/Streams> has an example.
public struct StreamPart<Query: Sendable, Answer: Sendable>: Sendable {
    /// The answer for the reader; nil if only the cursor moves.
    public var answer: Answer?
    /// The query that continues the stream after this part, on any member. Nil ends the stream.
    public var next: Query?
    /// The change after which the node asks `next`.
    public var wait: StreamWait

    public init(_ answer: Answer?, next: Query?, waitingFor wait: StreamWait = .anyCommand) {
        self.answer = answer
        self.next = next
        self.wait = wait
    }
}

/// The change that a stream waits for. Keys sort as unsigned bytes; their meaning is up to the state machine.
public struct StreamWait: Hashable, Sendable {
    enum Kind: Hashable {
        case nothing
        case anyCommand
        case key([UInt8])
        case keys(KeyInterval)
    }

    let kind: Kind

    /// No wait: the next part is ready at once.
    public static let nothing = StreamWait(kind: .nothing)

    /// A wait for the next command that is not refused.
    public static let anyCommand = StreamWait(kind: .anyCommand)

    /// Returns a wait for a command that changes `key`.
    public static func key(_ key: [UInt8]) -> StreamWait { StreamWait(kind: .key(key)) }

    /// Returns a wait for a command that changes a key from `start` on that is below `end`. Nil stands for no end.
    public static func keys(from start: [UInt8], to end: [UInt8]?) -> StreamWait {
        StreamWait(kind: .keys(KeyInterval(start: start, end: end)))
    }
}

/// The node's knowledge about the commands that were applied since the last part of a stream.
///
/// A cursor does not move while its stream waits. With this knowledge a state machine can move it past the commands
/// that did not concern the stream, even if it has dropped their history.
public enum StreamWakeUp: Hashable, Sendable {
    /// The node promises nothing: the stream has just begun on it, did not wait, or reads a state on disk.
    case unknown
    /// A command concerned the stream, or a snapshot has replaced the state. No command concerned it up to this
    /// ``StateMachine/streamPosition``.
    case changed(after: Int64)
    /// No command concerned the stream. The node asks for progress only.
    case idle
}

extension StateMachine {
    public func stream(_ cursor: Query, after wakeUp: StreamWakeUp) throws -> StreamPart<Query, Answer> {
        StreamPart(wakeUp == .idle ? nil : try answer(cursor), next: cursor)
    }

    public var streamPosition: Int64 { 0 }

    public func changedKeys(after position: Int64) -> [[UInt8]]? { nil }
}

extension StreamPart {
    /// Returns this part with its answer and its cursor in the encoding of `machine`.
    package func encoded<Machine: StateMachine>(for machine: Machine.Type) throws -> StreamPart<[UInt8], [UInt8]>
    where Machine.Query == Query, Machine.Answer == Answer {
        var part = StreamPart<[UInt8], [UInt8]>(nil, next: nil, waitingFor: wait)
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
