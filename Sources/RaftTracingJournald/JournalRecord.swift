internal import RaftTracing

/// An event in the format of journald: items of the form `NAME=value` in one buffer.
///
/// The journal stores any bytes. But `journalctl` shows a line break as a further line, and hides a message with other
/// control characters as “blob data”. So values are escaped, and a peer can neither forge nor hide a record.
struct JournalRecord: Sendable {
    private(set) var bytes: [UInt8] = []
    /// The end of each item in ``bytes``.
    private(set) var ends: [Int] = []

    init(_ event: TraceEvent, identifier: String) {
        bytes.reserveCapacity(512)
        ends.reserveCapacity(event.fields.count + 9)
        append("MESSAGE", event.message)
        if Self.isID(event.kind.messageID) { append("MESSAGE_ID", event.kind.messageID) }
        append("PRIORITY", String(event.level.syslogPriority))
        append("SYSLOG_IDENTIFIER", identifier)
        append("CODE_FILE", event.file)
        append("CODE_LINE", String(event.line))
        append("CODE_FUNC", event.function)
        append("RAFT_EVENT", event.kind.name)
        // The journal adds the time of arrival, which is later if the record waited in the queue.
        append("RAFT_TIME", Timestamp(nanoseconds: event.time).description)
        for field in event.fields { append(JournalFieldName.name(for: field.key), field.value.description) }
    }

    private mutating func append(_ name: String, _ value: String) {
        bytes.append(contentsOf: name.utf8)
        bytes.append(UInt8(ascii: "="))
        EscapedText.append(value, .text, to: &bytes)
        ends.append(bytes.count)
    }

    /// Returns whether the text is a valid `MESSAGE_ID`. The journal cannot find messages with an invalid id.
    private static func isID(_ text: String) -> Bool {
        text.utf8.count == 32 && text.utf8.allSatisfy { (0x30...0x39).contains($0) || (0x61...0x66).contains($0) }
    }
}
