// The event functions, one for each level. They are inlined into the caller and surrounded by compilation conditions,
// so that calls below the compiled level leave nothing in the program: no call, no closure and no string. The
// conditions are package traits. For example, the trait `MaxTraceLevelInfo` removes all calls of `trace` and `debug`.
extension RaftTracer {
    /// The lowest level that is compiled into the program, or nil if no level is.
    package static var compiledLevel: TraceLevel? {
        #if MaxTraceLevelNone
        nil
        #elseif MaxTraceLevelCritical
        .critical
        #elseif MaxTraceLevelError
        .error
        #elseif MaxTraceLevelWarning
        .warning
        #elseif MaxTraceLevelNotice
        .notice
        #elseif MaxTraceLevelInfo
        .info
        #elseif MaxTraceLevelDebug
        .debug
        #else
        .trace
        #endif
    }

    /// Returns whether events of this level are compiled into the program.
    ///
    /// The compiler knows the result, so that it also removes code that only these events need.
    @inlinable
    public static func isCompiledIn(_ level: TraceLevel) -> Bool {
        #if MaxTraceLevelNone
        false
        #elseif MaxTraceLevelCritical
        level >= .critical
        #elseif MaxTraceLevelError
        level >= .error
        #elseif MaxTraceLevelWarning
        level >= .warning
        #elseif MaxTraceLevelNotice
        level >= .notice
        #elseif MaxTraceLevelInfo
        level >= .info
        #elseif MaxTraceLevelDebug
        level >= .debug
        #else
        true
        #endif
    }

    /// Records an event of the level ``TraceLevel/trace``.
    @inlinable
    @_disfavoredOverload
    public func trace(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelDebug || MaxTraceLevelInfo || MaxTraceLevelNotice || MaxTraceLevelWarning
            || MaxTraceLevelError || MaxTraceLevelCritical || MaxTraceLevelNone)
        if isEnabled(.trace) {
            record(
                kind, level: .trace, message: isSinkEnabled(.trace) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    #if os(Linux)
    /// Records a step of a write without an allocation for its fields. On macOS, `InlineArray` would need version 26.
    @inlinable
    package func trace<let count: Int>(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> InlineArray<count, TraceField>,
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelDebug || MaxTraceLevelInfo || MaxTraceLevelNotice || MaxTraceLevelWarning
            || MaxTraceLevelError || MaxTraceLevelCritical || MaxTraceLevelNone)
        if isEnabled(.trace) {
            record(
                kind, level: .trace, message: isSinkEnabled(.trace) ? message() : nil, fields: fields().span,
                file: file,
                line: line, function: function)
        }
        #endif
    }
    #endif

    /// Records an event of the level ``TraceLevel/debug``.
    @inlinable
    public func debug(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelInfo || MaxTraceLevelNotice || MaxTraceLevelWarning || MaxTraceLevelError
            || MaxTraceLevelCritical || MaxTraceLevelNone)
        if isEnabled(.debug) {
            record(
                kind, level: .debug, message: isSinkEnabled(.debug) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    /// Records an event of the level ``TraceLevel/info``.
    @inlinable
    public func info(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelNotice || MaxTraceLevelWarning || MaxTraceLevelError || MaxTraceLevelCritical
            || MaxTraceLevelNone)
        if isEnabled(.info) {
            record(
                kind, level: .info, message: isSinkEnabled(.info) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    /// Records an event of the level ``TraceLevel/notice``.
    @inlinable
    public func notice(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelWarning || MaxTraceLevelError || MaxTraceLevelCritical || MaxTraceLevelNone)
        if isEnabled(.notice) {
            record(
                kind, level: .notice, message: isSinkEnabled(.notice) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    /// Records an event of the level ``TraceLevel/warning``.
    @inlinable
    public func warning(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelError || MaxTraceLevelCritical || MaxTraceLevelNone)
        if isEnabled(.warning) {
            record(
                kind, level: .warning, message: isSinkEnabled(.warning) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    /// Records an event of the level ``TraceLevel/error``.
    @inlinable
    public func error(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelCritical || MaxTraceLevelNone)
        if isEnabled(.error) {
            record(
                kind, level: .error, message: isSinkEnabled(.error) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    /// Records an event of the level ``TraceLevel/critical``.
    @inlinable
    public func critical(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        #if !(MaxTraceLevelNone)
        if isEnabled(.critical) {
            record(
                kind, level: .critical, message: isSinkEnabled(.critical) ? message() : nil, fields: fields(),
                file: file,
                line: line, function: function)
        }
        #endif
    }

    /// Records an event with the level of its kind.
    ///
    /// Use this only if the kind is not known at compile time. The call cannot be compiled out.
    @inlinable
    public func event(
        _ kind: EventKind,
        _ message: @autoclosure () -> String,
        fields: @autoclosure () -> [TraceField] = [],
        file: String = #fileID,
        line: UInt = #line,
        function: String = #function
    ) {
        let level = kind.level
        guard RaftTracer.isCompiledIn(level), isEnabled(level) else { return }
        record(
            kind, level: level, message: isSinkEnabled(level) ? message() : nil, fields: fields(), file: file,
            line: line, function: function)
    }
}
