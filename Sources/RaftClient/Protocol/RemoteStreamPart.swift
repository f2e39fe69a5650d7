import RaftCore

/// A part of a stream, as a node sends it to a client.
package struct RemoteStreamPart: Hashable, Sendable {
    /// The number that the node has given to the stream. It is valid on one connection.
    package var stream: UInt64
    /// The encoded answer; nil if only the cursor moves.
    package var answer: [UInt8]?
    /// The encoded query that continues the stream after this part, on any member. Nil after the last part.
    package var next: [UInt8]?

    package init(stream: UInt64, answer: [UInt8]?, next: [UInt8]?) {
        self.stream = stream
        self.answer = answer
        self.next = next
    }

    /// The number of bytes in the part's frame, never too small.
    package var estimatedSize: Int { 32 + (answer?.count ?? 0) + (next?.count ?? 0) }

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: estimatedSize)
        writer.write(stream)
        writer.write(UInt8(next == nil ? 0 : 1))
        if let next {
            writer.write(UInt32(clamping: next.count))
            writer.write(next)
        }
        writer.write(UInt8(answer == nil ? 0 : 1))
        if let answer { writer.write(answer) }
        return writer.bytes
    }

    static func decode(_ reader: inout ByteReader) throws(WireError) -> RemoteStreamPart {
        var part = RemoteStreamPart(stream: try reader.read(), answer: nil, next: nil)
        if try reader.readBool() {
            let count = Int(try reader.read(UInt32.self))
            part.next = [UInt8](try reader.readRaw(count))
        }
        if try reader.readBool() { part.answer = [UInt8](try reader.readRaw(reader.remaining)) }
        return part
    }
}
