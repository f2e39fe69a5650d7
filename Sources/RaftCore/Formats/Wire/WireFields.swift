package import RaftTracing

// The fields that several of Raft's formats share.

/// The number of the Raft group, for which messages, records and file names reserve a field. A node runs only one
/// group.
@inlinable package var groupNumber: UInt32 { 1 }

extension ByteReader {
    /// Reads the number of the Raft group, and rejects that of any other group.
    package mutating func readGroupNumber() throws(WireError) {
        guard try read() == groupNumber else { throw .outOfBounds(offset - 4) }
    }

    /// Reads a number that is used in sums later. Values from 2⁶² on are rejected (V15).
    package mutating func readBounded() throws(WireError) -> UInt64 {
        let value: UInt64 = try read()
        guard value < 1 << 62 else { throw .outOfBounds(offset - 8) }
        return value
    }

    /// Reads up to four flags from one byte, from bit 0 on. The bits above `count` must be zero.
    package mutating func readFlags(count: Int) throws(WireError) -> (Bool, Bool, Bool, Bool) {
        let flags: UInt8 = try read()
        guard flags >> count == 0 else { throw .outOfBounds(offset - 1) }
        return (flags & 1 == 1, flags & 2 == 2, flags & 4 == 4, flags & 8 == 8)
    }

    /// Reads five flags from one byte, and throws if another bit is set.
    mutating func readFiveFlags() throws(WireError) -> (Bool, Bool, Bool, Bool, Bool) {
        let flags: UInt8 = try read()
        guard flags >> 5 == 0 else { throw .outOfBounds(offset - 1) }
        return (flags & 1 == 1, flags & 2 == 2, flags & 4 == 4, flags & 8 == 8, flags & 16 == 16)
    }

    /// Reads a trace context that `ByteWriter.write(_:)` wrote. Ignores flags that this release does not know.
    package mutating func readTrace() throws(WireError) -> TraceContext {
        let high: UInt64 = try read()
        let low: UInt64 = try read()
        let span: UInt64 = try read()
        let flags: UInt8 = try read()
        let trace = TraceContext(traceHigh: high, traceLow: low, span: span, isSampled: flags & 1 == 1)
        guard let trace else { throw .outOfBounds(offset - 25) }
        return trace
    }
}

extension WireError {
    package static func unknownKind(_ kind: UInt8) -> WireError {
        WireError(description: "has the unknown kind \(kind)")
    }
    package static func badEntry(_ why: StorageError) -> WireError {
        WireError(description: "has an invalid entry: \(why)")
    }
}
