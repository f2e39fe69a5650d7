import RaftMembership
package import RaftTracing

/// Writes little-endian bytes into memory that the caller lends, which saves an allocation for each message. Must not
/// outlive that memory.
@usableFromInline  // so that its generic function can be specialised in other modules
package struct RawByteWriter {
    @usableFromInline let memory: UnsafeMutableRawBufferPointer
    /// The number of bytes written.
    @inlinable package var count: Int { position }
    @usableFromInline var position: Int

    @inlinable package init(_ memory: UnsafeMutableRawBufferPointer) {
        self.memory = memory
        position = 0
    }

    /// Writes an integer. Traps if the memory is full: the caller must have calculated the size.
    @inlinable package mutating func write<Value: FixedWidthInteger>(_ value: Value) {
        let size = MemoryLayout<Value>.size
        precondition(size <= memory.count - position, "the memory for a message is too small")
        memory.storeBytes(of: value.littleEndian, toByteOffset: position, as: Value.self)
        position += size
    }

    /// Writes raw bytes. Traps if the memory is full.
    package mutating func write(_ raw: UnsafeRawBufferPointer) {
        precondition(raw.count <= memory.count - position, "the memory for a message is too small")
        UnsafeMutableRawBufferPointer(rebasing: memory[position...]).copyMemory(from: raw)
        position += raw.count
    }

    package mutating func write(_ raw: [UInt8]) { raw.withUnsafeBytes { write($0) } }

    /// Writes a length in 32 bits, then the bytes. More than 4 GiB are a programmer error.
    mutating func writeBlock(_ raw: [UInt8]) {
        write(UInt32(raw.count))
        write(raw)
    }

    mutating func write(_ id: LogID) {
        write(id.term.rawValue)
        write(id.index.rawValue)
    }

    /// Writes versions as `ByteWriter` does.
    mutating func write(_ versions: Versions) {
        write(UInt32(clamping: versions.features))
        write(UInt32(clamping: versions.machine))
    }

    /// Writes a flag as 0 or 1 in one byte.
    mutating func write(_ flag: Bool) { write(UInt8(flag ? 1 : 0)) }

    /// Writes flags into one byte, from bit 0 on.
    mutating func writeFlags(
        _ first: Bool, _ second: Bool, third: Bool = false, fourth: Bool = false, fifth: Bool = false
    ) {
        let low: UInt8 = (first ? 1 : 0) | (second ? 2 : 0)
        write(low | (third ? 4 : 0) | (fourth ? 8 : 0) | (fifth ? 16 : 0))
    }

    /// Writes a trace context in 25 bytes.
    package mutating func write(_ trace: TraceContext) {
        write(trace.traceHigh)
        write(trace.traceLow)
        write(trace.span)
        write(trace.isSampled)
    }
}
