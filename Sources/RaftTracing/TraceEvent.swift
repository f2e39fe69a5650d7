/// An event that a sink receives.
public struct TraceEvent: Sendable {
    public var level: TraceLevel
    public var kind: EventKind
    /// A human-readable sentence. It can contain text from peers and users, as the fields can, so a sink must escape
    /// both, for example with ``EscapedText/line(_:)``.
    public var message: String
    /// The fields: first those of the tracer, then those of the event. Each key occurs once.
    public var fields: [TraceField]
    /// The time of the event, in nanoseconds since 1970-01-01T00:00:00Z.
    public var time: UInt64
    /// The `#fileID` of the call that recorded the event.
    public var file: String
    public var line: UInt
    public var function: String

    public init(
        level: TraceLevel,
        kind: EventKind,
        message: String,
        fields: [TraceField] = [],
        time: UInt64,
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        self.level = level
        self.kind = kind
        self.message = message
        self.fields = fields
        self.time = time
        self.file = file
        self.line = line
        self.function = function
    }
}
