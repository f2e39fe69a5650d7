/// An event as one line of text or JSON, with at most ``limit`` bytes including the newline.
///
/// Control characters are escaped, so that a peer can neither forge a record nor control a terminal.
struct TraceLine {
    /// The number of bytes that a pipe accepts in one piece (`PIPE_BUF`), so that lines of several processes do not
    /// mix.
    static let limit = 4096

    private(set) var bytes: [UInt8] = []

    /// Whether the event has a source location. Recorded events have none.
    private let hasLocation: Bool

    init(_ event: TraceEvent, _ format: TraceFormat, hasLocation: Bool = true) {
        self.hasLocation = hasLocation
        bytes.reserveCapacity(512)
        switch format.kind {
        case .text:
            appendText(event)
            truncate()
        case .json:
            appendJSON(event, longest: .max)
            if bytes.count >= Self.limit {
                // A truncated object would not be valid JSON. Long strings are shortened instead, and if that is not
                // enough, the fields are omitted.
                bytes.removeAll(keepingCapacity: true)
                appendJSON(event, longest: 256)
            }
            if bytes.count >= Self.limit {
                var bare = event
                bare.fields = []
                bytes.removeAll(keepingCapacity: true)
                appendJSON(bare, longest: 256)
            }
        }
        bytes.append(UInt8(ascii: "\n"))
    }

    // MARK: Text

    private mutating func appendText(_ event: TraceEvent) {
        append(Timestamp(nanoseconds: event.time).description)
        append(" ")
        append(event.level.name.uppercased())
        append(" ")
        // The name can come from a corrupt recording.
        appendEscaped(event.kind.name, .text)
        // A recorded event has no message if it was below the sink's level.
        if hasLocation || !event.message.isEmpty {
            append(" ")
            appendEscaped(event.message, .text)
        }
        for field in event.fields {
            append(" ")
            appendEscaped(field.key.hasPrefix("raft.") ? String(field.key.dropFirst(5)) : field.key, .text)
            append("=")
            guard case .string(let value) = field.value else {
                append(field.value.description)
                continue
            }
            let isPlain = !value.isEmpty && !value.utf8.contains { $0 == 0x20 || $0 == 0x22 || $0 == 0x3D }
            if !isPlain { append("\"") }
            appendEscaped(value, isPlain ? .text : .quoted)
            if !isPlain { append("\"") }
        }
    }

    /// Truncates a line that is too long, without splitting a character.
    private mutating func truncate() {
        let mark = "…"
        guard bytes.count >= Self.limit else { return }
        var end = Self.limit - 1 - mark.utf8.count
        while end > 0, bytes[end] & 0xC0 == 0x80 { end -= 1 }
        bytes.removeSubrange(end...)
        append(mark)
    }

    // MARK: JSON

    private mutating func appendJSON(_ event: TraceEvent, longest: Int) {
        append("{\"time\":\"")
        append(Timestamp(nanoseconds: event.time).description)
        append("\",\"level\":\"")
        append(event.level.name)
        append("\"")
        appendMember("event", .string(event.kind.name), longest: longest)
        appendMember("message", .string(event.message), longest: longest)
        for field in event.fields { appendMember(field.key, field.value, longest: longest) }
        guard hasLocation else { return append("}") }
        appendMember("file", .string(event.file), longest: longest)
        appendMember("line", .uint(UInt64(event.line)), longest: longest)
        appendMember("function", .string(event.function), longest: longest)
        append("}")
    }

    private mutating func appendMember(_ key: String, _ value: TraceValue, longest: Int) {
        append(",\"")
        appendEscaped(Self.shortened(key, to: longest), .json)
        append("\":")
        guard case .string(let text) = value else {
            append(value.description)
            return
        }
        append("\"")
        appendEscaped(Self.shortened(text, to: longest), .json)
        append("\"")
    }

    private static func shortened(_ text: String, to longest: Int) -> String {
        guard text.utf8.count > longest else { return text }
        return String(decoding: text.utf8.prefix(longest), as: UTF8.self) + "…"
    }

    // MARK: Characters

    private mutating func append(_ text: String) {
        bytes.append(contentsOf: text.utf8)
    }

    private mutating func appendEscaped(_ text: String, _ place: EscapedText.Place) {
        EscapedText.append(text, place, to: &bytes)
    }
}
