/// The events of a ``FlightRecorder``, read from a file or from a running node.
///
/// The format is a header of 128 bytes and then slots in any order (see `FlightSlot`).
package struct FlightRecording: Sendable {
    /// A recorded event.
    package struct Event: Sendable {
        /// The number of the event. The first event of a recorder has the number 1.
        package var number: UInt64
        /// The time in nanoseconds since 1970.
        package var time: UInt64
        package var level: TraceLevel
        /// The name of the event's kind, such as `raft.role.changed`.
        package var kind: String
        package var module: String
        package var fields: [TraceField]
        /// The message. It is empty if the event was below the sink's level.
        package var message: String
        /// Whether the event was too long and a part of it is missing.
        package var isTruncated: Bool

        /// The value of the field with this key, such as `raft.term`.
        package subscript(key: String) -> TraceValue? { fields.first { $0.key == key }?.value }
    }

    /// The number of bytes before the first slot.
    package static let headerSize = Header.size

    /// The name of the node's cluster.
    package let cluster: String
    /// The node's id.
    package let node: UInt64
    /// The id of the process that recorded the events.
    package let process: UInt32
    /// The time at which the recording started, in nanoseconds since 1970.
    package let started: UInt64
    /// The events, oldest first.
    package let events: [Event]
    /// The number of slots that are corrupt, or that were being written when the process exited.
    package let unreadable: Int

    /// Reads a recording.
    ///
    /// - Throws: `FlightRecordingError` if the bytes do not start with the header of a recording.
    package init(_ bytes: [UInt8]) throws(FlightRecordingError) {
        let header = try Header(bytes)
        cluster = header.cluster
        node = header.node
        process = header.process
        started = header.started
        var events: [Event] = []
        var unreadable = 0
        var offset = Header.size
        while offset + FlightSlot.size <= bytes.count {
            let slot = bytes[offset..<offset + FlightSlot.size]
            offset += FlightSlot.size
            // An unused slot.
            if slot.allSatisfy({ $0 == 0 }) { continue }
            if let event = Event.decode(slot) { events.append(event) } else { unreadable += 1 }
        }
        self.events = events.sorted { $0.number < $1.number }
        self.unreadable = unreadable + (offset < bytes.count ? 1 : 0)
    }
}
