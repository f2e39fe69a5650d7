package import RaftCore
package import RaftTracing

/// Reads a part of the events in a node's flight recorder.
package struct ReadRecording: OperatorCall {
    package struct Reply: Codable {
        /// The number of the next event to ask for; nil if there are no more.
        var next: UInt64?
        /// A `FlightRecording` with the events of this part.
        var recording: Base64Bytes
    }

    package static let name = "recording"
    package static let policy = CallPolicy(role: .operate)
    package var isAudited: Bool { false }

    /// The number of the first event that is wanted.
    var first: UInt64

    /// Returns the part from a node's tracer.
    package func read(from tracer: RaftTracer) throws(RaftError) -> Reply {
        guard let recorder = tracer.recorder else {
            throw RaftError(
                .notSupported,
                "this node has no flight recorder: set tracing.recorderEvents above 0, or give the tracer of an "
                    + "embedded node a recorder")
        }
        let part = recorder.read(from: first, maximumBytes: 1 << 16)
        return Reply(next: part.next, recording: Base64Bytes(part.header + part.slots))
    }
}

extension RaftClient {
    /// Returns the events of a node's flight recorder, as bytes of a `FlightRecording`. Events that are recorded
    /// meanwhile are included, but may replace older ones that were not yet read.
    /// - Throws: `RaftError`, with code `notSupported` if the node has no recorder.
    package func recording() async throws(RaftError) -> [UInt8] {
        var bytes: [UInt8] = []
        var next: UInt64? = 1
        while let first = next {
            let part = try await call(ReadRecording(first: first))
            // Every part repeats the header.
            bytes += part.recording.bytes.dropFirst(bytes.isEmpty ? 0 : FlightRecording.headerSize)
            // Limited, because a node may record faster than it is read.
            next = bytes.count < 1 << 28 ? part.next.flatMap { $0 > first ? $0 : nil } : nil
        }
        return bytes
    }
}
